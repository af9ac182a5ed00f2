package builtins

import (
	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgtime"
	"github.com/atolldb/atoll/node/sql/types"
)

func datetimeFuncs(r *registry) {
	dateArith(r)
	timeArith(r)
	intervalFuncs(r)
	dateCasts(r)
	nowFuncs(r)
	zoneFuncs(r)
	makeFuncs(r)
	truncFuncs(r)
	partFuncs(r)
	periodFuncs(r)
}

func ts(v int64, err error) (types.Datum, error) { return types.NewTimestamp(v), err }

func date(v int32, err error) (types.Datum, error) { return types.NewDate(v), err }

func iv(v pgtime.Interval, err error) (types.Datum, error) {
	if err != nil {
		return types.Null, err
	}
	return types.NewInterval(v), nil
}

func dateArith(r *registry) {
	plus := func(d, n int64) (types.Datum, error) {
		if !pgtime.DateFinite(d) {
			return types.NewDate(int32(d)), nil
		}
		return date(pgtime.CheckDate(d + n))
	}
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) { return plus(a[0].Int(), a[1].Int()) }, "date_pli")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) { return plus(a[1].Int(), a[0].Int()) }, "integer_pl_date(int4,date)")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) { return plus(a[0].Int(), -a[1].Int()) }, "date_mii")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		if !pgtime.DateFinite(a[0].Int()) || !pgtime.DateFinite(a[1].Int()) {
			return types.Null, pgerror.New(pgerrcode.DatetimeFieldOverflow, "cannot subtract infinite dates")
		}
		return types.NewInt(a[0].Int() - a[1].Int()), nil
	}, "date_mi")
	dateInterval := func(d int64, v pgtime.Interval) (types.Datum, error) {
		t, err := pgtime.DateToTimestamp(d)
		if err != nil {
			return types.Null, err
		}
		return ts(pgtime.TimestampPlus(t, v))
	}
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return dateInterval(a[0].Int(), a[1].Interval())
	}, "date_pl_interval")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return dateInterval(a[1].Int(), a[0].Interval())
	}, "interval_pl_date(interval,date)")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		v, err := pgtime.NegInterval(a[1].Interval())
		if err != nil {
			return types.Null, err
		}
		return dateInterval(a[0].Int(), v)
	}, "date_mi_interval")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return types.NewBool(pgtime.DateFinite(a[0].Int())), nil
	}, "date_finite")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return types.NewBool(pgtime.TimestampFinite(a[0].Int())), nil
	}, "timestamp_finite")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) { return types.NewBool(true), nil }, "interval_finite")
	dateTime := func(d, t int64) (types.Datum, error) {
		v, err := pgtime.DateToTimestamp(d)
		if err != nil || !pgtime.TimestampFinite(v) {
			return ts(v, err)
		}
		return ts(pgtime.CheckTimestamp(v + t))
	}
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) { return dateTime(a[0].Int(), a[1].Int()) }, "datetime_timestamp")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) { return dateTime(a[1].Int(), a[0].Int()) }, "timedate_pl(time,date)")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		local, err := dateTime(a[0].Int(), a[1].Int())
		if err != nil {
			return types.Null, err
		}
		return ts(pgtime.CheckTimestamp(pgtime.LocalToUTC(local.Int(), ctx.location())))
	}, "timestamptz(date,time)")
	dateTimeTZ := func(d, t int64) (types.Datum, error) {
		us, east := pgtime.UnpackTimeTZ(t)
		return dateTime(d, us-int64(east)*pgtime.MicrosPerSecond)
	}
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) { return dateTimeTZ(a[0].Int(), a[1].Int()) }, "datetimetz_timestamptz")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) { return dateTimeTZ(a[1].Int(), a[0].Int()) }, "timetzdate_pl(timetz,date)")
}

func timeArith(r *registry) {
	for _, tz := range []bool{false, true} {
		add := func(ctx *EvalContext, t int64, v pgtime.Interval) (types.Datum, error) {
			if tz {
				return ts(pgtime.TimestampTZPlus(t, v, ctx.location()))
			}
			return ts(pgtime.TimestampPlus(t, v))
		}
		name := "timestamp"
		if tz {
			name = "timestamptz"
		}
		r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
			return add(ctx, a[0].Int(), a[1].Interval())
		}, name+"_pl_interval")
		r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
			return add(ctx, a[1].Int(), a[0].Interval())
		},
			"interval_pl_"+name+"(interval,"+name+")")
		r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
			v, err := pgtime.NegInterval(a[1].Interval())
			if err != nil {
				return types.Null, err
			}
			return add(ctx, a[0].Int(), v)
		}, name+"_mi_interval")
	}
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return iv(pgtime.TimestampMinus(a[0].Int(), a[1].Int()))
	}, "timestamp_mi")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return iv(pgtime.TimestampAge(a[0].Int(), a[1].Int()))
	}, "timestamp_age")
	local := func(ctx *EvalContext, t int64) int64 { return pgtime.UTCToLocal(t, ctx.location()) }
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		return iv(pgtime.TimestampTZAge(a[0].Int(), a[1].Int(), ctx.location()))
	}, "timestamptz_age")
	today := func(ctx *EvalContext) int64 {
		l := local(ctx, pgtime.TimestampFromTime(ctx.txnTime()))
		return l - pgtime.TimeOfDay(l)
	}
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		return iv(pgtime.TimestampAge(today(ctx), a[0].Int()))
	}, "age(timestamp)")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		return iv(pgtime.TimestampTZAge(pgtime.LocalToUTC(today(ctx), ctx.location()), a[0].Int(), ctx.location()))
	}, "age(timestamptz)")
	wrap := func(us int64) types.Datum { return types.NewTime(pgtime.TimeOfDay(us)) }
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return wrap(a[0].Int() + a[1].Interval().Micros), nil
	}, "time_pl_interval")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return wrap(a[1].Int() + a[0].Interval().Micros), nil
	}, "interval_pl_time(interval,time)")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return wrap(a[0].Int() - a[1].Interval().Micros), nil
	}, "time_mi_interval")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return types.NewInterval(pgtime.Interval{Micros: a[0].Int() - a[1].Int()}), nil
	}, "time_mi_time")
	tzShift := func(v int64, us int64) types.Datum {
		t, east := pgtime.UnpackTimeTZ(v)
		return types.NewTime(pgtime.PackTimeTZ(pgtime.TimeOfDay(t+us), east))
	}
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return tzShift(a[0].Int(), a[1].Interval().Micros), nil
	}, "timetz_pl_interval")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return tzShift(a[0].Int(), -a[1].Interval().Micros), nil
	}, "timetz_mi_interval")
}

func intervalFuncs(r *registry) {
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return iv(pgtime.NegInterval(a[0].Interval()))
	}, "interval_um")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return iv(pgtime.AddIntervals(a[0].Interval(), a[1].Interval()))
	}, "interval_pl")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		v, err := pgtime.NegInterval(a[1].Interval())
		if err != nil {
			return types.Null, err
		}
		return iv(pgtime.AddIntervals(a[0].Interval(), v))
	}, "interval_mi")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return iv(pgtime.ScaleInterval(a[0].Interval(), a[1].Float(), 0))
	}, "interval_mul")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return iv(pgtime.ScaleInterval(a[1].Interval(), a[0].Float(), 0))
	}, "mul_d_interval")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		if a[1].Float() == 0 {
			return types.Null, errDivisionByZero()
		}
		return iv(pgtime.ScaleInterval(a[0].Interval(), 0, a[1].Float()))
	}, "interval_div")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return iv(pgtime.JustifyHours(a[0].Interval()))
	}, "interval_justify_hours")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return iv(pgtime.JustifyDays(a[0].Interval()))
	}, "interval_justify_days")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return iv(pgtime.JustifyInterval(a[0].Interval()))
	}, "interval_justify_interval")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return iv(pgtime.ApplyIntervalTypmod(a[0].Interval(), int32(a[1].Int())))
	}, "interval_scale")
}

func dateCasts(r *registry) {
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return ts(pgtime.DateToTimestamp(a[0].Int()))
	}, "date_timestamp")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		t, err := pgtime.DateToTimestamp(a[0].Int())
		if err != nil {
			return types.Null, err
		}
		return ts(pgtime.CheckTimestamp(pgtime.LocalToUTC(t, ctx.location())))
	}, "date_timestamptz")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return types.NewDate(int32(pgtime.TimestampToDate(a[0].Int()))), nil
	}, "timestamp_date")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		return types.NewDate(int32(pgtime.TimestampToDate(pgtime.UTCToLocal(a[0].Int(), ctx.location())))), nil
	}, "timestamptz_date")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		return ts(pgtime.CheckTimestamp(pgtime.LocalToUTC(a[0].Int(), ctx.location())))
	}, "timestamp_timestamptz")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		return ts(pgtime.CheckTimestamp(pgtime.UTCToLocal(a[0].Int(), ctx.location())))
	}, "timestamptz_timestamp")
	timeOf := func(t int64) (types.Datum, error) {
		if !pgtime.TimestampFinite(t) {
			return types.Null, nil
		}
		return types.NewTime(pgtime.TimeOfDay(t)), nil
	}
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) { return timeOf(a[0].Int()) }, "timestamp_time")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		return timeOf(pgtime.UTCToLocal(a[0].Int(), ctx.location()))
	}, "timestamptz_time")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		if !pgtime.TimestampFinite(a[0].Int()) {
			return types.Null, nil
		}
		c := pgtime.CivilTimestampTZ(a[0].Int(), ctx.location())
		return types.NewTime(pgtime.PackTimeTZ(pgtime.TimeOfDay(pgtime.UTCToLocal(a[0].Int(), ctx.location())), c.Offset)), nil
	}, "timestamptz_timetz")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return types.NewInterval(pgtime.Interval{Micros: a[0].Int()}), nil
	}, "time_interval")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return types.NewTime(pgtime.TimeOfDay(a[0].Interval().Micros)), nil
	}, "interval_time")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		us, _ := pgtime.UnpackTimeTZ(a[0].Int())
		return types.NewTime(us), nil
	}, "timetz_time")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		c := pgtime.CivilTimestampTZ(pgtime.TimestampFromTime(ctx.txnTime()), ctx.location())
		return types.NewTime(pgtime.PackTimeTZ(a[0].Int(), c.Offset)), nil
	}, "time_timetz")
	for name, oid := range map[string]types.OID{"timestamp_scale": types.OIDTimestamp, "timestamptz_scale": types.OIDTimestampTZ,
		"time_scale": types.OIDTime, "timetz_scale": types.OIDTimeTZ} {
		r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
			return types.ApplyTypmod(oid, int32(a[1].Int()), true, a[0])
		}, name)
	}
}

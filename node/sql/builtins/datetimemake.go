package builtins

import (
	"math"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/atolldb/atoll/node/sql/pgerror"
	"github.com/atolldb/atoll/node/sql/pgtime"
	"github.com/atolldb/atoll/node/sql/types"
)

func nowFuncs(r *registry) {
	r.fn(func(ctx *EvalContext, _ []types.Datum) (types.Datum, error) {
		return types.NewTimestamp(pgtime.TimestampFromTime(ctx.txnTime())), nil
	}, "now")
	r.fn(func(ctx *EvalContext, _ []types.Datum) (types.Datum, error) {
		return types.NewTimestamp(pgtime.TimestampFromTime(ctx.statementTime())), nil
	}, "statement_timestamp")
	r.fn(func(_ *EvalContext, _ []types.Datum) (types.Datum, error) {
		return types.NewTimestamp(pgtime.TimestampFromTime(time.Now())), nil
	}, "clock_timestamp")
	r.fn(func(ctx *EvalContext, _ []types.Datum) (types.Datum, error) {
		return types.NewString(time.Now().In(ctx.location()).Format("Mon Jan 02 15:04:05.000000 2006 MST")), nil
	}, "timeofday")
}

// zoneFuncs are AT TIME ZONE.
func zoneFuncs(r *registry) {
	zone := func(d types.Datum) (pgtime.Zone, error) {
		if d.Kind() == types.KindInterval {
			v := d.Interval()
			if v.Months != 0 || v.Days != 0 {
				return pgtime.Zone{}, pgerror.New(pgerrcode.InvalidParameterValue, "interval time zone \"%s\" must not include months or days",
					types.Text(types.OIDInterval, d, nil))
			}
			return pgtime.Zone{Location: time.FixedZone("", int(v.Micros/pgtime.MicrosPerSecond))}, nil
		}
		return pgtime.LoadZone(d.Str())
	}
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		z, err := zone(a[0])
		if err != nil {
			return types.Null, err
		}
		return ts(pgtime.CheckTimestamp(z.ToUTC(a[1].Int())))
	}, "timestamp_zone", "timestamp_izone")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		z, err := zone(a[0])
		if err != nil {
			return types.Null, err
		}
		return ts(pgtime.CheckTimestamp(z.ToLocal(a[1].Int())))
	}, "timestamptz_zone", "timestamptz_izone")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		z, err := zone(a[0])
		if err != nil {
			return types.Null, err
		}
		us, east := pgtime.UnpackTimeTZ(a[1].Int())
		off := z.Offset(pgtime.TimestampFromTime(ctx.txnTime()))
		return types.NewTime(pgtime.PackTimeTZ(pgtime.TimeOfDay(us+int64(off-east)*pgtime.MicrosPerSecond), off)), nil
	}, "timetz_zone", "timetz_izone")
}

func makeFuncs(r *registry) {
	civil := func(a []types.Datum) (int64, error) { return pgtime.MakeDate(a[0].Int(), a[1].Int(), a[2].Int()) }
	clock := func(a []types.Datum) (int64, error) { return pgtime.MakeTime(a[0].Int(), a[1].Int(), a[2].Float()) }
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		d, err := civil(a)
		return types.NewDate(int32(d)), err
	}, "make_date")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		t, err := clock(a)
		return types.NewTime(t), err
	}, "make_time")
	stamp := func(a []types.Datum) (int64, error) {
		d, err := civil(a)
		if err != nil {
			return 0, err
		}
		t, err := clock(a[3:])
		if err != nil {
			return 0, err
		}
		return pgtime.CheckTimestamp(d*pgtime.MicrosPerDay + t)
	}
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) { return ts(stamp(a)) }, "make_timestamp")
	r.fn(func(ctx *EvalContext, a []types.Datum) (types.Datum, error) {
		t, err := stamp(a)
		if err != nil {
			return types.Null, err
		}
		z := pgtime.Zone{Location: ctx.location()}
		if len(a) > 6 {
			if z, err = pgtime.ParseZone(a[6].Str()); err != nil {
				return types.Null, err
			}
		}
		return ts(pgtime.CheckTimestamp(z.ToUTC(t)))
	}, "make_timestamptz", "make_timestamptz_at_timezone")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		return iv(pgtime.MakeInterval(a[0].Int(), a[1].Int(), a[2].Int(), a[3].Int(), a[4].Int(), a[5].Int(), a[6].Float()))
	}, "make_interval")
	r.fn(func(_ *EvalContext, a []types.Datum) (types.Datum, error) {
		f := a[0].Float()
		switch {
		case math.IsNaN(f):
			return types.Null, pgerror.New(pgerrcode.DatetimeFieldOverflow, "timestamp cannot be NaN")
		case math.IsInf(f, 1):
			return types.NewTimestamp(pgtime.TimestampInfinity), nil
		case math.IsInf(f, -1):
			return types.NewTimestamp(pgtime.TimestampNegInfinity), nil
		}
		us := math.RoundToEven((f - pgtime.EpochUnixSeconds) * 1e6)
		if us < -9.3e18 || us > 9.2233e18 || !pgtime.TimestampInRange(int64(us)) {
			return types.Null, pgerror.New(pgerrcode.DatetimeFieldOverflow, "timestamp out of range: \"%s\"", types.Text(types.OIDFloat8, a[0], nil))
		}
		return types.NewTimestamp(int64(us)), nil
	}, "float8_timestamptz")
}

package builtins

import (
	"math"

	"github.com/atolldb/atoll/node/sql/types"
)

// regression is the state of the statistics of pairs (y, x): their sums, and the sums of the products of their deviations.
type regression struct {
	n, sx, sy, sxx, syy, sxy float64
	result                   func(*regression) (v float64, defined bool)
}

func regressionAggregates(r *registry) {
	for name, result := range map[string]func(*regression) (float64, bool){
		"regr_sxx":   func(s *regression) (float64, bool) { return s.sxx, true },
		"regr_syy":   func(s *regression) (float64, bool) { return s.syy, true },
		"regr_sxy":   func(s *regression) (float64, bool) { return s.sxy, true },
		"regr_avgx":  func(s *regression) (float64, bool) { return s.sx / s.n, true },
		"regr_avgy":  func(s *regression) (float64, bool) { return s.sy / s.n, true },
		"covar_pop":  func(s *regression) (float64, bool) { return s.sxy / s.n, true },
		"covar_samp": func(s *regression) (float64, bool) { return s.sxy / (s.n - 1), s.n > 1 },
		"regr_slope": func(s *regression) (float64, bool) { return s.sxy / s.sxx, s.sxx != 0 },
		"regr_intercept": func(s *regression) (float64, bool) {
			return (s.sy - s.sx*s.sxy/s.sxx) / s.n, s.sxx != 0
		},
		"corr": func(s *regression) (float64, bool) {
			return s.sxy / math.Sqrt(s.sxx*s.syy), s.sxx != 0 && s.syy != 0
		},
		"regr_r2": func(s *regression) (float64, bool) {
			if s.syy == 0 {
				return 1, s.sxx != 0
			}
			return s.sxy * s.sxy / (s.sxx * s.syy), s.sxx != 0
		},
	} {
		r.aggregate(simple(func() Accumulator { return &regression{result: result} }), name+"(float8,float8)")
	}
	r.aggregate(simple(func() Accumulator { return &countAcc{} }), "regr_count(float8,float8)")
}

// Add follows PostgreSQL's order of operations, which decides the last digits.
func (s *regression) Add(_ *EvalContext, args []types.Datum) error {
	y, x := args[0].Float(), args[1].Float()
	finiteX, finiteY := !math.IsInf(x, 0) && !math.IsInf(s.sx, 0), !math.IsInf(y, 0) && !math.IsInf(s.sy, 0)
	s.n, s.sx, s.sy = s.n+1, s.sx+x, s.sy+y
	dx, dy, scale := x*0, y*0, 1.0 // 0, or NaN for what is not finite
	if n := s.n; n > 1 {
		dx, dy, scale = float64(x*n)-s.sx, float64(y*n)-s.sy, 1/(n*(n-1))
	}
	for _, sum := range [...]struct {
		to     *float64
		term   float64
		finite bool
	}{{&s.sxx, dx * dx * scale, finiteX}, {&s.syy, dy * dy * scale, finiteY}, {&s.sxy, dx * dy * scale, finiteX && finiteY}} {
		if *sum.to += sum.term; math.IsInf(*sum.to, 0) {
			if sum.finite {
				return errFloat("overflow")
			}
			*sum.to = math.NaN()
		}
	}
	return nil
}

func (s *regression) Result(*EvalContext) (types.Datum, error) {
	if v, defined := s.result(s); defined && s.n > 0 {
		return types.NewFloat(v), nil
	}
	return types.Null, nil
}

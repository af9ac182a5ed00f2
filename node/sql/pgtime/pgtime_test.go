package pgtime

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// PostgreSQL's own answers are in ../types/testdata/text.txt and ../builtins/testdata/calls.txt.
// The tests here check properties over whole ranges of values.

func TestCalendarAgreesWithGo(t *testing.T) {
	for days := minDate; days < 3_000_000; days += 97 {
		want := time.Date(2000, 1, 1+int(days), 0, 0, 0, 0, time.UTC)
		y, m, d := CivilFromDays(days)
		isoYear, isoWeek := ISOWeek(days)
		wantYear, wantWeek := want.ISOWeek()
		require.Equal(t,
			[6]int{want.Year(), int(want.Month()), want.Day(), int(want.Weekday()), wantYear, wantWeek},
			[6]int{int(y), int(m), int(d), int(Weekday(days)), int(isoYear), int(isoWeek)})
		require.Equal(t, days, DaysFromCivil(y, m, d))
	}
}

func TestTimestampsReadBack(t *testing.T) {
	for _, name := range []string{"UTC", "America/New_York", "Asia/Kathmandu", "Australia/Lord_Howe"} {
		z, err := LoadZone(name)
		require.NoError(t, err)
		const step = 1234*MicrosPerDay + 5*MicrosPerHour + 678_901
		for ts := minTimestamp + MicrosPerDay; ts < -minTimestamp; ts += step {
			text := string(DateStyle{}.AppendTimestampTZ(nil, ts, z.Location))
			back, err := ParseTimestampTZ(text, -1, Env{})
			require.NoError(t, err)
			require.Equal(t, ts, back, text)
		}
	}
}

func TestClockChanges(t *testing.T) {
	z, err := LoadZone("America/New_York")
	require.NoError(t, err)
	for _, c := range []struct {
		from string
		add  Interval
		want string
	}{
		{"2024-03-10 02:30", Interval{}, "2024-03-10 03:30:00-04"}, // skipped
		{"2024-11-03 01:30", Interval{}, "2024-11-03 01:30:00-05"}, // repeated
		{"2024-03-09 12:00", Interval{Days: 1}, "2024-03-10 12:00:00-04"},
		{"2024-03-09 12:00", Interval{Micros: MicrosPerDay}, "2024-03-10 13:00:00-04"},
		{"2024-01-31 12:00", Interval{Months: 1}, "2024-02-29 12:00:00-05"},
	} {
		ts, err := ParseTimestampTZ(c.from, -1, Env{Location: z.Location})
		require.NoError(t, err)
		ts, err = TimestampTZPlus(ts, c.add, z.Location)
		require.NoError(t, err)
		require.Equal(t, c.want, string(DateStyle{}.AppendTimestampTZ(nil, ts, z.Location)), "%s + %v", c.from, c.add)
	}
}

func TestIntervalsReadBack(t *testing.T) {
	for _, months := range []int32{0, 1, -1, 14, -14} {
		for _, days := range []int32{0, 1, -45} {
			for _, us := range []int64{0, 1, -1, 25*MicrosPerHour + 500_000, -61 * MicrosPerSecond} {
				for _, style := range []IntervalStyle{"", intervalISO, intervalVerbose, intervalStandard} {
					v := Interval{Months: months, Days: days, Micros: us}
					text := string(style.Append(nil, v))
					back, err := ParseInterval(text, -1, style)
					require.NoError(t, err)
					require.Equal(t, v, back, text)

					stored := string(IntervalStyle("").Append(nil, v))
					back, err = ParseInterval(stored, -1, style)
					require.NoError(t, err)
					require.Equal(t, v, back, "%s in style %s", stored, style)
				}
			}
		}
	}
}

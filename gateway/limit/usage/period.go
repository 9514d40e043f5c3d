package usage

import "time"

// Period is a day or a month in UTC. Its lowest bit is set for a month, and the others count the days or months since 1970.
type Period uint32

const secondsPerDay = 24 * 60 * 60

// PeriodAt returns the month or the day that contains a time.
func PeriodAt(at time.Time, monthly bool) Period {
	if !monthly {
		return Period(at.Unix()/secondsPerDay) << 1
	}
	year, month, _ := at.UTC().Date()
	return Period((year-1970)*12+int(month)-1)<<1 | 1
}

// IsMonth reports whether the period is a month.
func (p Period) IsMonth() bool { return p&1 == 1 }

// Next returns the following period of the same kind.
func (p Period) Next() Period { return p + 2 }

// Previous returns the preceding period of the same kind.
func (p Period) Previous() Period { return p - 2 }

// Start returns the time at which the period begins.
func (p Period) Start() time.Time {
	if p.IsMonth() {
		return time.Date(1970, time.Month(p>>1+1), 1, 0, 0, 0, 0, time.UTC)
	}
	return time.Unix(int64(p>>1)*secondsPerDay, 0).UTC()
}

// End returns the time at which the next period begins.
func (p Period) End() time.Time { return p.Next().Start() }

// Unit returns "month" or "day".
func (p Period) Unit() string {
	if p.IsMonth() {
		return "month"
	}
	return "day"
}

// String returns a text such as 2026-12 or 2026-12-31.
func (p Period) String() string {
	if p.IsMonth() {
		return p.Start().Format("2006-01")
	}
	return p.Start().Format(time.DateOnly)
}

// isNear reports whether the period contains a time, or is next to the one that does.
func (p Period) isNear(at time.Time) bool {
	current := PeriodAt(at, p.IsMonth())
	return p >= current.Previous() && p <= current.Next()
}

package stats

import (
	"cmp"
	"maps"
	"slices"
)

// Reasons contains rates of requests by an error code or another short text. It is immutable.
type Reasons map[string]uint64

func reasonsBetween(before, now map[string]uint64, rate func(from, to uint64) uint64) Reasons {
	r := Reasons{}
	for reason, n := range now {
		if n > before[reason] {
			r[reason] = rate(before[reason], n)
		}
	}
	return r
}

func (r Reasons) plus(other Reasons) Reasons {
	if len(other) == 0 {
		return r
	}
	sum := maps.Clone(other)
	for reason, rate := range r {
		sum[reason] += rate
	}
	return sum
}

func (r Reasons) sum(codes []string) (rate uint64) {
	for _, code := range codes {
		rate += r[code]
	}
	return rate
}

// commonest returns up to n reasons, the most common first.
func (r Reasons) commonest(n int) []string {
	all := slices.SortedFunc(maps.Keys(r), func(a, b string) int { return cmp.Or(cmp.Compare(r[b], r[a]), cmp.Compare(a, b)) })
	return all[:min(n, len(all))]
}

// trimmed returns only the most common reason.
func (r Reasons) trimmed() Reasons {
	if len(r) <= 1 {
		return r
	}
	reason := r.commonest(1)[0]
	return Reasons{reason: r[reason]}
}

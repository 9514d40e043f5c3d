package requirement

import (
	"cmp"

	"grapevine/gateway/exchange"
)

// Failure is a rule that a request doesn't meet. It is for operators, and not for the client.
type Failure struct {
	*Rule
	why string
}

func (f *Failure) Error() string {
	if f.Enforced() {
		return "requirement " + f.ID + ": " + f.why
	}
	return "requirement " + f.ID + " would refuse it: " + f.why
}

var observed exchange.Slot[*Failure]

// Observed returns a rule in the mode observe that would have rejected a request, or nil.
func Observed(x *exchange.Exchange) *Failure { return observed.Get(x) }

// Check returns an enforced rule that a request of a route doesn't meet, or nil. Except in a dry run, it passes all unmet
// rules to count.
func (s *Set) Check(x *exchange.Exchange, route *Route, d Delivery, count func(*Rule)) (refusal *Failure) {
	s.Select(x, d, func(r *Rule) {
		why := r.unmet(x, route)
		if why == "" {
			r.explainMet(x)
			return
		}
		f := &Failure{r, why}
		if x.DryRun != nil {
			x.DryRun.Note(f.Error())
		} else {
			count(r)
		}
		if r.Enforced() {
			refusal = cmp.Or(refusal, f)
		} else if !d.Aside {
			observed.Set(x, f)
		}
	})
	return refusal
}

func (r *Rule) explainMet(x *exchange.Exchange) {
	switch {
	case x.DryRun == nil:
	case r.IPAllowList != nil && !x.Request.Client.IsValid():
		x.DryRun.Note("requirement " + r.ID + " depends on the client's address")
	default:
		x.DryRun.Note("requirement " + r.ID + " is met")
	}
}

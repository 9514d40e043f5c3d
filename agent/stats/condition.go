package stats

import (
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway"
)

// Values of RouteTraffic.Condition, the worst first. They are only for people: any client can leave, or send a wrong key.
const (
	Failing  = "failing"
	Degraded = "degraded"
	Refusing = "refusing"
	Slow     = "slow"
	Healthy  = "healthy"
)

// The shares of a route's requests from which it has a problem. Clients leave and send wrong keys all the time, so these
// must be common. An error or a limit that is reached matters earlier.
const (
	mostRequests   = 0.5
	commonRequests = 0.3
	someRequests   = 0.05
	// minRequests is how many requests must show a problem.
	minRequests = 3
)

// The reasons of refusals for lack of capacity, and of those that an operator wants. All others are the client's doing.
var (
	overloads = []string{"overloaded", "queue_full", "queue_timeout", "too_many_connections"}
	intended  = []string{"maintenance", "client_blocked", gateway.FixedResponse}
)

func (o Outcomes) overloaded() uint64 { return o.RefusedFor.sum(overloads) }

// unanswered returns the rate of the requests that a working backend would have answered.
func (o Outcomes) unanswered() uint64 { return o.Abandoned + o.Failed + o.overloaded() }

// allowed returns the rate of the requests that no rule has refused. The others tell nothing about the backend.
func (o Outcomes) allowed() uint64 {
	byRules := o.Refused - min(o.Refused, o.overloaded())
	return o.Requests - min(o.Requests, byRules)
}

// reaches reports whether a rate is at least a share of another one, and stands for enough requests.
func (o Outcomes) reaches(rate uint64, share float64, of uint64) bool {
	return float64(rate) >= share*float64(of) && o.share(rate)*float64(o.Count) > minRequests-0.5
}

// servesAny reports whether at least one request was served.
func (o Outcomes) servesAny() bool {
	return (1-o.share(o.Refused+o.Abandoned+o.Failed))*float64(o.Count) > 0.5
}

// condition judges the requests of a route. why is empty if it is healthy.
func (o Outcomes) condition() (condition, why string) {
	allowed, overQuota := o.allowed(), o.RefusedFor["quota_exceeded"]
	ofClients := o.Requests - allowed - min(o.Requests-allowed, o.RefusedFor.sum(intended))
	switch {
	case o.reaches(o.unanswered(), mostRequests, allowed):
		return Failing, o.describeUnanswered()
	case o.reaches(o.Failed, someRequests, allowed), o.reaches(o.Abandoned, commonRequests, allowed):
		return Degraded, o.describeUnanswered()
	case o.reaches(o.overloaded(), someRequests, allowed):
		return Refusing, o.describeUnanswered()
	case o.Stalled >= minRequests:
		return Slow, fmt.Sprintf("%d requests wait for the backend, which has answered none for more than %s", o.Stalled, minStall)
	case o.reaches(o.Slow, commonRequests, allowed):
		return Slow, o.describe(Reasons{"wait long for the backend": o.Slow}, allowed)
	case o.reaches(overQuota, someRequests, allowed+overQuota), o.reaches(ofClients, commonRequests, o.Requests):
		return Refusing, o.describe(o.refusals(func(code string) bool { return !slices.Contains(intended, code) }), o.Requests)
	}
	return Healthy, ""
}

// refusals returns the phrases for the codes that keep accepts.
func (o Outcomes) refusals(keep func(code string) bool) Reasons {
	phrases := Reasons{}
	for code, rate := range o.RefusedFor {
		if keep(code) {
			phrases["are refused with "+code] = rate
		}
	}
	return phrases
}

func (o Outcomes) describeUnanswered() string {
	phrases := o.refusals(func(code string) bool { return slices.Contains(overloads, code) })
	phrases["are abandoned by clients before an answer"] = o.Abandoned
	for reason, rate := range o.FailedWith {
		phrases["fail with "+reason] = rate
	}
	return o.describe(phrases, o.allowed())
}

// describe lists the most common phrases with their shares of a rate, which is the rate of all requests or of the allowed requests.
func (o Outcomes) describe(phrases Reasons, of uint64) string {
	var parts []string
	for _, phrase := range phrases.commonest(3) {
		percent := min(100, 100*float64(phrases[phrase])/float64(max(1, of)))
		if percent >= 1 || parts == nil {
			parts = append(parts, fmt.Sprintf("%.0f%% %s", percent, phrase))
		}
	}
	whole := "% of the requests"
	if o.share(of) < 0.99 {
		whole = "% of the allowed requests"
	}
	return strings.Replace(strings.Join(parts, ", "), "%", whole, 1)
}

package stats

import (
	"fmt"
	"strings"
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

// isOverload reports whether requests are refused because of a backend or the gateway, and not because of their callers.
func isOverload(code string) bool {
	return code == "overloaded" || code == "queue_full" || code == "queue_timeout" || code == "too_many_connections"
}

// refusalShare returns the share from which refusals with a code are a problem.
func refusalShare(code string) float64 {
	switch {
	case code == "maintenance" || code == "client_blocked": // an operator wants them
		return 2
	case code == "quota_exceeded" || isOverload(code):
		return someRequests
	}
	return commonRequests
}

// unanswered returns the rate of the requests that a working backend would have answered.
func (o Outcomes) unanswered() uint64 {
	if isOverload(o.RefusedFor) {
		return o.Abandoned + o.Failed + o.Refused
	}
	return o.Abandoned + o.Failed
}

// servesAny reports whether at least one request was served.
func (o Outcomes) servesAny() bool {
	return (1-o.share(o.Refused+o.Abandoned+o.Failed))*float64(o.Count) > 0.5
}

// condition judges the requests of a route. why is empty if it is healthy.
func (o Outcomes) condition() (condition, why string) {
	reaches := func(rate uint64, share float64) bool {
		return o.share(rate) >= share && o.share(rate)*float64(o.Count) > minRequests-0.5
	}
	switch {
	case reaches(o.unanswered(), mostRequests):
		return Failing, o.describe()
	case reaches(o.Failed, someRequests), reaches(o.Abandoned, commonRequests):
		return Degraded, o.describe()
	case reaches(o.Refused, refusalShare(o.RefusedFor)):
		return Refusing, o.describe()
	case reaches(o.Slow, commonRequests):
		return Slow, fmt.Sprintf("%.0f%% of the requests wait long for the backend", 100*o.share(o.Slow))
	}
	return Healthy, ""
}

// describe lists the shares of the requests that were not served.
func (o Outcomes) describe() string {
	var parts []string
	add := func(rate uint64, what string) {
		if o.share(rate) >= 0.01 {
			parts = append(parts, fmt.Sprintf("%.0f%% %s", 100*o.share(rate), what))
		}
	}
	add(o.Failed, "fail with "+o.FailedWith)
	add(o.Abandoned, "are abandoned by clients before an answer")
	add(o.Refused, "are refused with "+o.RefusedFor)
	return strings.Replace(strings.Join(parts, ", "), "%", "% of the requests", 1)
}

package upstream

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/breaker"
)

// ForwardBreaker describes a cluster's circuit breaker on one node.
type ForwardBreaker struct {
	State     string `json:"state" doc:"closed, open or half-open"`
	Successes int    `json:"successes" doc:"successful requests in its window, or successful probes while it is half-open"`
	Failures  int    `json:"failures" doc:"failed requests or probes in the same period"`
	OpenForMs int64  `json:"openForMs,omitempty" doc:"milliseconds until it is half-open"`

	OpenElsewhere int  `json:"openElsewhere,omitempty" doc:"number of other nodes whose own failures have opened their breakers"`
	Hinted        bool `json:"hinted,omitempty" doc:"they are enough for this breaker to open after three failures in a row"`
	OpenedEarly   bool `json:"openedEarly,omitempty" doc:"it has opened only because of these hints"`

	OpensWhen string `json:"opensWhen,omitempty" doc:"the condition that opens it, as a text for people"`
	Counted   string `json:"counted,omitempty" doc:"what counts as a failure, as a text for people"`
	Why       string `json:"why,omitempty" doc:"unless it is closed: how many calls had failed and succeeded when it opened, with a remedy if most had succeeded"`
}

// explain describes the circuit breaker. It returns nil for a cluster without one.
func (g *clusterBreaker) explain() *ForwardBreaker {
	if g == nil {
		return nil
	}
	f := &ForwardBreaker{State: g.State().String(), OpensWhen: g.opensWhen(), Counted: g.counted(), Why: g.whyOpen()}
	f.Successes, f.Failures = g.Counts()
	if !g.Tripped() {
		dismissed, _ := g.ledger.review()
		f.Failures = max(f.Failures-dismissed, 0)
	}
	f.OpenElsewhere, f.Hinted = g.Hints()
	if g.extra != nil && f.Successes > 0 {
		f.Hinted = false
	}
	f.OpenedEarly = g.OpenedEarly()
	if f.State == breaker.Open.String() {
		f.OpenForMs = g.Wait().Milliseconds()
	}
	return f
}

func (g *clusterBreaker) opensWhen() string {
	p := g.Policy()
	window := spec.Duration(p.Window)
	if g.extra != nil {
		return fmt.Sprintf("all of %d or more calls fail within %s", p.Minimum, window)
	}
	if p.Threshold < 1 {
		return fmt.Sprintf("%.6g%% of %d or more calls fail within %s", 100*p.Threshold, p.Minimum, window)
	}
	failures := int(p.Threshold)
	return fmt.Sprintf("%d of %d or more calls fail within %s, however many succeed", failures, max(p.Minimum, failures), window)
}

func (g *clusterBreaker) counted() string {
	settings := g.cluster.Planned.Policy.Resilience.CircuitBreaker
	var statuses []string
	for _, status := range settings.Failures() {
		statuses = append(statuses, strconv.Itoa(int(status)))
	}
	statuses = append(statuses, settings.FailureGRPCStatus...)
	text := "connection errors, timeouts and status " + strings.Join(statuses, ", ")
	if !g.failing.Has(http.StatusInternalServerError) {
		text += "; a response with 500 counts as a success unless failureStatus lists it"
	}
	return text
}

// whyOpen returns "" for a closed breaker.
func (g *clusterBreaker) whyOpen() string {
	successes, failures := g.OpenedBy()
	if failures == 0 {
		return ""
	}
	policy := g.Policy()
	why := fmt.Sprintf("%d of its calls failed and %d succeeded within %s", failures, successes, spec.Duration(policy.Window))
	if g.OpenedEarly() {
		why += ", while it was open on other nodes"
	}
	needsHalf := policy.Threshold >= 0.5 && policy.Threshold < 1
	if successes > failures && !needsHalf {
		why += "; to open it only in an outage, set its failureThreshold to 0.9"
	}
	return why
}

package exchange

import "time"

// Outcome is how a request has ended. See docs/design/layout.md#outcomes.
type Outcome uint8

// A request has the first of the last three outcomes that applies, and is otherwise served.
const (
	// OutcomeServed: a backend or the gateway has answered.
	OutcomeServed Outcome = iota
	// OutcomeRefused: a rule or a limit of the gateway has rejected the request.
	OutcomeRefused
	// OutcomeAbandoned: the client has left before the answer.
	OutcomeAbandoned
	// OutcomeFailed: no backend could be reached, or the answer is an error of the server, is late or breaks off.
	OutcomeFailed

	// Outcomes is the number of outcomes.
	Outcomes = iota
)

var outcomeNames = [Outcomes]string{"served", "refused", "abandoned", "failed"}

// String returns the outcome's name in metrics.
func (o Outcome) String() string { return outcomeNames[o] }

// Outcome returns how a finished exchange has ended. err is the error that was passed to Finish.
func (x *Exchange) Outcome(err error) Outcome {
	status := x.Response.Status
	switch {
	case x.Reason != "" && isRefusal(x.Reason, status), x.Fixed && x.Reason == "" && status >= 500:
		return OutcomeRefused
	case status == 0:
		return OutcomeAbandoned
	case status >= 500 || x.FailureReason(err) == ResponseBroken:
		return OutcomeFailed
	case status < 300 && x.Reason != "" && x.Reason != reasonClientGone: // the gateway has cut off the response
		return OutcomeFailed
	}
	return OutcomeServed
}

const reasonClientGone = "client_gone"

// isRefusal reports whether an error of the gateway is the result of a rule or a limit. A test in package errcode lists the
// result for each code with a status from 500 on.
func isRefusal(code string, status int) bool {
	switch code {
	case "maintenance", "client_blocked", "overloaded", "queue_full", "queue_timeout", "too_many_connections", "too_many_callers", "body_too_large",
		"method_not_supported", "coding_not_supported", "method_too_long", "version_not_supported", ReasonHTTP1Required:
		return true
	case "no_route", "no_endpoint", "file_not_found", "precondition_failed", "range_not_satisfiable", reasonClientGone, ResponseBroken:
		return false
	}
	return status >= 300 && status < 500
}

// Billable reports whether the request counts for quotas: an attempt has reached the route's backend, or the gateway has
// answered without an error of its own.
func (x *Exchange) Billable() bool {
	return x.Reached || (x.Response.Status != 0 && x.Reason == "")
}

// MarkReached records that an upstream has a connection to the destination, and sends the request on it. It must not run at
// the same time as another use of the exchange.
func (x *Exchange) MarkReached() {
	if x.Reached {
		return
	}
	x.Reached = true
	if x.OnReached != nil {
		x.OnReached(x)
	}
}

// Forwarding is what the attempts of an exchange have resulted in, apart from the response. Its fields mean the same as in Exchange.
type Forwarding struct {
	Attempts         int
	Reached, Slow    bool
	Destination      string
	Upstream, Queued time.Duration
}

// Forwarding returns the results of the attempts so far.
func (x *Exchange) Forwarding() Forwarding {
	return Forwarding{x.Attempts, x.Reached, x.Slow, x.Destination, x.Upstream, x.Queued}
}

// SetForwarding takes the results of another exchange, which was forwarded on behalf of x. Reached stays set.
func (x *Exchange) SetForwarding(f Forwarding) {
	x.Attempts = f.Attempts
	x.Destination = f.Destination
	x.Upstream = f.Upstream
	x.Queued = f.Queued
	x.Slow = f.Slow
	if f.Reached {
		x.MarkReached()
	}
}

package upstream

import (
	"errors"
	"time"

	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
)

// The deadline of a gRPC call shortens all time limits, and replaces those that nobody has configured. The forwarded
// grpc-timeout is at least the time left. So the service's deadline is never before the gateway's, and the time of a failure
// tells whether the deadline has caused it.

// errDeadline is the error of an attempt that ended at its call's deadline. It is no failure of the destination, because
// otherwise any client could open a circuit breaker. See silenceOf for ejections.
var errDeadline = errors.New("the call's deadline has passed")

// setDeadline adapts the time limits to a call that has the given time left.
func (w *Policy) setDeadline(left time.Duration) {
	total, idle := w.total, w.bounds.Idle
	if w.longest > 0 {
		total = w.longest
	}
	if w.defaultIdle { // the first message may take as long if the service sends the head before it
		idle = max(idle, w.longest)
	}
	w.setTotal(min(total, left))
	w.bounds.Idle, w.bounds.Connect = min(idle, left), min(w.bounds.Connect, left)
}

// atDeadline replaces the error of an attempt with errDeadline if the client still waits, and its deadline has come.
func atDeadline(x *exchange.Exchange, err error) error {
	if phase := failure.PhaseOf(err); phase == exchange.PhaseClientGone || phase == exchange.PhaseAborted || !x.PastDeadline() {
		return err
	}
	return &exchange.AttemptError{Phase: exchange.PhaseTimeout, Destination: x.Destination, Err: errDeadline}
}

func failDeadline(x *exchange.Exchange) {
	x.Fail(exchange.Problem{Status: 504, Code: exchange.DeadlineExceeded, Detail: "The call's deadline has passed."})
}

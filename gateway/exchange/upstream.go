package exchange

import (
	"errors"
	"fmt"
)

// ErrTimeout is the error of an attempt that exceeded one of its Bounds.
var ErrTimeout = errors.New("timed out")

// Refused is implemented by errors that describe an invalid message. The invalid message is the destination's response
// or, if the error's phase is PhaseRequestBody, the client's request. All other errors concern the connection.
type Refused interface {
	error
	// Reason returns a stable identifier in snake case.
	Reason() string
}

// Phase is the progress of an attempt when it failed. It determines whether the request may be sent again.
type Phase int

// The phases of an attempt, in order.
const (
	// PhaseConnect: there was no connection, so no byte of the request was sent.
	PhaseConnect Phase = iota
	// PhaseExchange: the request was sent at least partly, or may have been.
	PhaseExchange
	// PhaseTimeout: the response's head did not arrive in time.
	PhaseTimeout
	// PhaseRequestBody: reading the client's body failed.
	PhaseRequestBody
	// PhaseClientGone: the client left during the attempt.
	PhaseClientGone
	// PhaseAborted: the gateway ended the exchange while its client was still connected.
	PhaseAborted

	// Phases is the number of phases.
	Phases = iota
)

var phaseNames = [...]string{"connect", "exchange", "timeout", "request_body", "client_gone", "recalled"}

// String returns the phase's name in logs and metrics.
func (p Phase) String() string { return phaseNames[p] }

// AttemptError is a failed attempt at a destination.
type AttemptError struct {
	Phase       Phase
	Destination string
	Err         error
	// Answered means that a part of a response has arrived.
	Answered bool
}

func (e *AttemptError) Error() string {
	return fmt.Sprintf("%s: %s: %v", e.Destination, e.Phase, e.Err)
}

func (e *AttemptError) Unwrap() error { return e.Err }

// IsIdempotent reports whether a method is idempotent (RFC 9110 §9.2.2).
func IsIdempotent(method string) bool {
	switch method {
	case "GET", "HEAD", "OPTIONS", "PUT", "DELETE", "TRACE":
		return true
	}
	return false
}

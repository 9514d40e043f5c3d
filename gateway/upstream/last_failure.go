package upstream

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"sync/atomic"
	"time"

	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/overload/shortage"
	"grapevine/internal/base/clock"
	"grapevine/internal/base/escape"
)

// LastFailure describes the last attempt at an address that received no response.
type LastFailure struct {
	At     time.Time `json:"at" doc:"when it failed"`
	Status int       `json:"status" doc:"status of the response to a request that fails in this way"`
	Code   string    `json:"code" doc:"error code of that response"`
	Cause  string    `json:"cause" doc:"the error"`
	InARow int       `json:"inARow" doc:"number of failed attempts since the last successful one, including connection attempts of health checks; 0: a later attempt has succeeded"`
}

// attempts records how the latest attempts at an address have ended. It doesn't affect the choice of destinations.
type attempts struct {
	inARow  atomic.Int32
	shortAt atomic.Int32                  // when a dial last lacked a descriptor, in seconds of clock.Elapsed, rounded up
	last    atomic.Pointer[failedAttempt] // nil before the first failure

	respondedAt atomic.Int64 // the clock.Elapsed of the last response, to within a second; 0 before the first one
}

type failedAttempt struct {
	at      time.Time
	err     error
	timeout time.Duration // of the attempt
	request uint64        // the hash of the request's method and path, from hashOf
}

var seed = maphash.MakeSeed()

// hashOf identifies a request's method and path without keeping the path, which may contain credentials. Operators
// rarely repeat the host and the query when they ask about a request.
func hashOf(r *exchange.Request) uint64 {
	path, _, _ := bytes.Cut(r.Target, []byte("?"))
	return maphash.String(seed, r.Method) ^ maphash.Bytes(seed, path)
}

// sent records the result of a request. now is the clock.Elapsed of its end. Failures that the client or a shortage has caused are
// ignored.
func (a *attempts) sent(r *exchange.Request, now, timeout time.Duration, err error) {
	switch {
	case err == nil:
		if a.inARow.Load() != 0 {
			a.inARow.Store(0)
		}
		// A write for each request would make the cores compete for this cache line.
		if last := a.respondedAt.Load(); last == 0 || now-time.Duration(last) >= time.Second {
			a.respondedAt.Store(int64(now))
		}
	case isOwnShortage(err):
	case isDestinationFailure(err) || failure.PhaseOf(err) == exchange.PhaseConnect && !errors.Is(err, errDeadline):
		a.failed(&failedAttempt{time.Now(), err, timeout, hashOf(r)})
	}
}

// dialed records the result of a health check's connection attempt.
func (a *attempts) dialed(err error) {
	switch last := a.last.Load(); {
	case err == nil && last != nil && last.unconnected():
		a.inARow.Store(0)
	case err == nil, errors.Is(err, context.Canceled), shortage.Is(err):
	case errors.Is(err, context.DeadlineExceeded):
		a.failed(&failedAttempt{at: time.Now(), err: &exchange.AttemptError{Phase: exchange.PhaseConnect, Err: exchange.ErrTimeout}})
	default:
		a.failed(&failedAttempt{at: time.Now(), err: &exchange.AttemptError{Phase: exchange.PhaseConnect, Err: err}})
	}
}

func (a *attempts) failed(f *failedAttempt) {
	a.last.Store(f)
	a.inARow.Add(1)
}

// sinceResponse returns the age of the last response, or 0 if there was none.
func (a *attempts) sinceResponse() time.Duration {
	last := a.respondedAt.Load()
	if last == 0 {
		return 0
	}
	return max(time.Millisecond, clock.Elapsed()-time.Duration(last))
}

// report returns nil if no attempt has failed.
func (a *attempts) report() *LastFailure {
	f := a.last.Load()
	if f == nil {
		return nil
	}
	return f.describe(int(a.inARow.Load()))
}

func (f *failedAttempt) unconnected() bool { return failure.PhaseOf(f.err) == exchange.PhaseConnect }

func (f *failedAttempt) describe(inARow int) *LastFailure {
	var x exchange.Exchange
	failAttempt(&x, f.err)
	cause := x.Cause.Error()
	if failure.PhaseOf(f.err) == exchange.PhaseTimeout {
		cause = fmt.Sprintf("no response within %s", f.timeout.Round(time.Millisecond))
	}
	return &LastFailure{At: f.at, Status: x.Response.Status, Code: x.Reason, Cause: escape.CutWords(cause, 300), InARow: inARow}
}

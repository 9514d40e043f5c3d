package http2

import (
	"context"
	"errors"
	"net/http"
	"sync"

	"grapevine/gateway/exchange"
	"grapevine/gateway/overload/inflight"
)

var errCanceled = errors.New("the exchange has ended")

// call is a stream to a destination. It is also the response's body. Its owner is the goroutine of the exchange.
type call struct {
	callState
	changed sync.Cond // wakes the owner
	canSend sync.Cond // wakes upload
	cancel  func()    // method value of leave, created once

	fieldMemory   [32]exchange.Field
	trailerMemory [4]exchange.Field
	page          [streamPage]byte // memory for the names and values of the response's fields
}

// callState is guarded by c.mu, except for what only the owner uses.
type callState struct {
	c      *clientConn
	id     uint32
	write  uint64 // the number of the connection's write that contains the head
	reused bool   // the connection has had a response before
	alone  bool   // no other call begins on the connection before the response, see largeField
	x      *exchange.Exchange
	bounds exchange.Bounds
	// deadline ends a gRPC call that is still active. It is noTimeout for other requests.
	deadline int64
	// unwatch stops watching for the end of the exchange. It returns false if leave is called.
	unwatch func() bool

	// The call is reused when the stream is closed, and none of these three is set.
	owned     bool // end was not called yet
	uploading bool // upload is running
	watched   bool // leave may be called

	closed bool  // the stream is not in c.calls
	err    error // why the stream was closed before the end of the response
	due    int64 // when the owner's wait ends; without an owner, when the stream is reset

	sendWindow int
	progress   int64 // when a part of the request was last read or sent
	sentAll    bool  // the request has ended
	stopped    bool  // the rest of the request's body is given up
	blocked    bool  // upload waits for canSend
	reading    bool  // upload waits for the client
	drained    bool  // the client has sent all bytes of the body
	bodyFailed bool  // err is the error from reading the request's body
	consumed   bool  // the destination has read a part of the body

	accepted bool // a head has arrived, maybe an informational or invalid one
	response
}

var calls = sync.Pool{New: func() any { return new(call) }}

// takeCall returns a call that has no stream yet. c.mu is held.
func takeCall(c *clientConn, r *outgoing) *call {
	k := calls.Get().(*call)
	if k.cancel == nil {
		k.cancel = k.leave
	}
	k.c, k.x, k.bounds, k.owned, k.reused = c, r.x, r.bounds, true, c.answered
	k.changed.L, k.canSend.L = &c.mu, &c.mu
	k.sendWindow, k.progress, k.isHead = c.streamWindow, c.u.now(), r.x.Request.Method == http.MethodHead
	k.recv.init()
	k.deadline, k.bytes = r.deadline, inflight.AccountOf(r.x)
	return k
}

// recycle returns the call to the pool if nobody uses it any more. c.mu is held.
func (k *call) recycle() {
	if k.closed && !k.owned && !k.uploading && !k.watched {
		k.callState = callState{}
		poison(k.page[:])
		calls.Put(k)
	}
}

// watchable is a context with an AfterFunc method. A server's context implements it without allocations.
type watchable interface {
	AfterFunc(func()) (stop func() bool)
}

// run waits for the response's head, and fills in the exchange's response. After an error, the caller must call end.
func (k *call) run(r *outgoing) (exchange.Phase, error) {
	if ctx, ok := k.x.Context().(watchable); ok {
		k.unwatch = ctx.AfterFunc(k.cancel)
	} else if ctx := k.x.Context(); ctx.Done() != nil {
		k.unwatch = context.AfterFunc(ctx, k.cancel)
	}
	c := k.c
	c.mu.Lock()
	k.watched = k.unwatch != nil
	if phase, err := k.awaitHead(r); err != nil {
		c.mu.Unlock()
		return phase, err
	}
	useless := k.status >= http.StatusBadRequest && k.stop()
	c.mu.Unlock()
	if useless {
		k.abandonBody()
	}
	k.fillResponse()
	return 0, nil
}

// awaitHead relays informational responses until the final head has arrived. c.mu is held.
func (k *call) awaitHead(r *outgoing) (exchange.Phase, error) {
	c, asking := k.c, r.asks
	for {
		due := k.progress + int64(k.bounds.Idle)
		switch {
		case len(k.interims) > 0:
			one := k.interims[0]
			k.interims = k.interims[1:]
			c.mu.Unlock()
			k.x.RelayInterim(one.status, one.fields)
			c.mu.Lock()
			if asking && one.status == http.StatusContinue {
				asking = false
				k.startUpload(r)
			}
			continue
		case k.status != 0:
			return 0, nil
		case k.bodyFailed:
			return exchange.PhaseRequestBody, k.err
		case k.closed:
			return exchange.PhaseExchange, k.err
		case asking:
			due = k.progress + int64(k.bounds.Continue)
		case k.sentAll:
			due = k.progress + int64(k.bounds.Timeout)
		}
		switch {
		case k.wait(min(due, k.deadline)):
		case asking:
			asking = false
			k.startUpload(r)
		case k.reading:
			c.abort(k, codeCancel, exchange.ErrTimeout)
			return exchange.PhaseRequestBody, exchange.ErrTimeout
		default:
			c.abort(k, codeCancel, exchange.ErrTimeout)
			return exchange.PhaseTimeout, exchange.ErrTimeout
		}
	}
}

// wait waits for a change of the call, or until due. It returns false if due has passed already. c.mu is held.
func (k *call) wait(due int64) bool {
	if due <= k.c.clock {
		return false
	}
	k.due = due
	k.c.wakeAt(due)
	k.changed.Wait()
	k.due = 0
	return true
}

// leave is called when the exchange's context ends.
func (k *call) leave() {
	k.c.mu.Lock()
	defer k.c.mu.Unlock()
	k.c.abort(k, codeCancel, errCanceled)
}

// stopWatching returns false if leave has been or will be called.
func (k *call) stopWatching() bool {
	unwatch := k.unwatch
	k.unwatch = nil
	return unwatch != nil && unwatch()
}

// abandonBody ends the read of the request's body.
func (k *call) abandonBody() {
	if k.stopWatching() { // first, because abandoning the body may cancel the context
		k.c.mu.Lock()
		k.watched = false
		k.c.mu.Unlock()
	}
	if abandon := k.x.Request.Abandon; abandon != nil {
		abandon()
	}
}

// end gives up the call, which is invalid afterwards. If final is false, the request's body is still needed.
func (k *call) end(final bool) {
	c, abandon, unwatched := k.c, k.x.Request.Abandon, k.stopWatching()
	c.mu.Lock()
	waits := k.stop()
	k.dropBody()
	if k.sentAll && k.status != 0 && k.left == 0 && !k.closed {
		// Only the end of the stream is missing. Servers close connections on which many streams are reset.
		k.due = c.u.now() + int64(discardFor)
	} else {
		c.abort(k, codeCancel, errCanceled)
	}
	k.x, k.owned, k.watched = nil, false, k.watched && !unwatched
	k.recycle()
	c.mu.Unlock()
	if waits && final && abandon != nil {
		abandon()
	}
}

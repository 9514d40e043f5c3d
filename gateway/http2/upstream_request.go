package http2

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/gateway/http2/hpack"
	"grapevine/gateway/overload/inflight"
	"grapevine/gateway/protocol/attempt"
	"grapevine/internal/base/sleep"
)

const (
	// maxFirst is how much of a body is read before the request is sent, if it is in memory. A body that ends within it
	// needs no goroutine.
	maxFirst = 32 << 10
	// listOverhead is added to the size of each field for SETTINGS_MAX_HEADER_LIST_SIZE (RFC 9113 §6.5.2).
	listOverhead = 32
	// Unless a destination announces a limit, a request with a field of largeField bytes or a head of largeHead bytes gets
	// a connection of its own. nginx ends the whole connection at 8 and 32 KiB.
	largeField = 8000
	largeHead  = 4 * largeField
	// The pause before a refused request is sent again doubles each time.
	firstPause = 4 * time.Millisecond
	maxPause   = 250 * time.Millisecond
)

var (
	errRequestHead = errors.New("the request's head is larger than the destination accepts")
	errBodyLonger  = errors.New("the request's body is longer than its Content-Length")
)

// outgoing is a request until its response begins. It may be sent in several calls.
type outgoing struct {
	u      *Upstream
	x      *exchange.Exchange
	bounds exchange.Bounds

	head     []byte // the header block
	headSize int
	large    bool // the head or one of its fields is so large that it may need a separate connection
	hasBody  bool
	asks     bool   // the body waits for the destination's 100 (Continue)
	first    []byte // the beginning of the body
	whole    bool   // first is the whole body
	body     *replay

	deadline  int64 // when a gRPC call that is still active ends; noTimeout for other requests
	connectBy int64 // when the wait for a destination to accept the request ends; 0 before that wait
	refusals  int
	repeated  bool // it was sent again after a lost connection
}

var outgoings = sync.Pool{New: func() any { return new(outgoing) }}

func takeOutgoing(u *Upstream, x *exchange.Exchange, b exchange.Bounds) *outgoing {
	r := outgoings.Get().(*outgoing)
	r.u, r.x, r.bounds, r.deadline = u, x, b, noTimeout
	if left, ok := x.TimeLeft(); ok {
		r.deadline = u.now() + int64(min(left, noTimeout/2))
	}
	return r
}

func (r *outgoing) release() {
	head, first := r.head[:0], r.first[:0]
	*r = outgoing{}
	if cap(head) <= maxFrame {
		r.head = head
	}
	r.first = first
	outgoings.Put(r)
}

// run sends the request until the destination accepts it.
func (r *outgoing) run() (exchange.Phase, error) {
	if !r.encodeHead() {
		return exchange.PhaseExchange, errUnwritable
	}
	if err := r.readFirst(); err != nil {
		return r.failure(exchange.PhaseRequestBody, err)
	}
	for {
		k := r.u.begin(r, true)
		if k == nil {
			err := attempt.Wait(r.x, func(ctx context.Context) (err error) {
				k, err = r.u.connect(ctx, r)
				return err
			})
			if err != nil {
				return r.unsent(err)
			}
		}
		r.x.MarkReached()
		phase, err := k.run(r)
		if err == nil {
			return 0, nil
		}
		unexecuted := err == errUnexecuted || err == ErrHTTP1Required
		if unexecuted && r.refusals > 0 { // another connection may reach another process
			k.c.retire()
		}
		again := k.reused && !k.accepted && r.mayRepeat(err)
		k.end(!unexecuted)
		switch {
		case err == errRequestHead: // as a destination would respond over HTTP/1.1
			r.x.Fail(errcode.HeadTooLarge.Problem("The head is larger than the service accepts."))
			return 0, nil
		case again:
			r.repeated = true
		case !unexecuted:
			return r.failure(phase, err)
		case !r.restart():
			return r.failure(exchange.PhaseExchange, err)
		case err == ErrHTTP1Required || !r.pause():
			return r.unsent(err)
		}
	}
}

// mayRepeat has the rule of HTTP/1.1 for a used connection that ends before the response. It also applies to one that is
// overloaded.
func (r *outgoing) mayRepeat(err error) bool {
	if r.repeated || r.hasBody || !exchange.IsIdempotent(r.x.Request.Method) {
		return false
	}
	reset, _ := errors.AsType[*exchange.ResetError](err)
	if reset != nil && errorCode(reset.Code) == codeCalm {
		return true
	}
	return errors.Is(err, ErrLost) && !r.u.o.ReportLost && attempt.MayResendAfterLoss(r.x)
}

// timeToConnect returns how long the request may still wait for a destination to accept it. The first call starts this
// time.
func (r *outgoing) timeToConnect() time.Duration {
	now := r.u.now()
	if r.connectBy == 0 {
		r.connectBy = now + int64(r.bounds.Connect)
	}
	return time.Duration(r.connectBy - now)
}

// pause waits before a refused request is sent again. It returns false if there is no time left, or the client leaves.
func (r *outgoing) pause() bool {
	if r.refusals == 0 {
		r.connectBy = 0 // the request may have waited long for the refusal
	}
	pause := pauseBefore(r.refusals)
	r.refusals++
	return pause < r.timeToConnect() && (pause == 0 || sleep.For(r.x.Context(), pause))
}

// pauseBefore returns the pause before a repeat. The first one, with number 0, has none.
func pauseBefore(repeat int) time.Duration {
	if repeat <= 0 {
		return 0
	}
	pause := min(firstPause<<min(repeat-1, 8), maxPause)
	return pause/2 + rand.N(pause/2)
}

// unsent returns the failure of a request that the destination has not executed, and gives its body back.
func (r *outgoing) unsent(err error) (exchange.Phase, error) {
	if early, refused := errors.AsType[earlyRefusal](err); refused {
		return r.failure(exchange.PhaseExchange, early.error)
	}
	if r.body != nil || len(r.first) > 0 || r.whole {
		body := r.replay()
		// A read may set the trailers, which the next upstream looks at. gRPC has none, and its clients may wait for a
		// response before they send more.
		if !r.x.Request.IsGRPC() {
			body.awaitRead()
		}
		r.x.Request.Body = body
	}
	return r.failure(exchange.PhaseConnect, err)
}

// failure corrects the phase of an error that the end of the exchange has caused.
func (r *outgoing) failure(phase exchange.Phase, err error) (exchange.Phase, error) {
	if ended := r.x.Context().Err(); ended != nil && !errors.Is(err, exchange.ErrTimeout) {
		return r.x.Ended(), ended
	}
	return phase, err
}

// replay returns the body from its first byte.
func (r *outgoing) replay() *replay {
	if r.body == nil {
		r.body = newReplay(r.x.Request.Body, r.first, r.whole)
		r.body.claim = inflight.ClaimFor(r.x)
	}
	return r.body
}

// restart makes replay begin at the first byte again. It returns false if too much of the body has been sent.
func (r *outgoing) restart() bool {
	if r.body == nil {
		return true
	}
	r.body = r.body.restart()
	return r.body != nil
}

var expectName, expectValue, trailerName = []byte("expect"), []byte("100-continue"), []byte("trailer")

// encodeHead encodes the header block. That needs no connection, because the encoder has no table. It returns false if
// the request has a byte that can't be sent.
func (r *outgoing) encodeHead() bool {
	q := &r.x.Request
	authority := q.Authority
	if len(authority) == 0 {
		authority = r.u.host
	}
	if !http1.ValidName([]byte(q.Method)) || !http1.ValidTarget(q.Target) || !http1.ValidValue(authority) || !writable(q.Fields) {
		return false
	}
	r.head = hpack.AppendRequest(r.head, q.Method, r.u.secure, authority, q.Target)
	r.headSize = len(":method:scheme:authority:pathhttps") + len(q.Method) + len(authority) + len(q.Target) + 4*listOverhead
	for i := range q.Fields {
		f := &q.Fields[i]
		forbidden := exchange.EqualName(f.Name, "Host") || exchange.EqualName(f.Name, "TE") && string(f.Value) != "trailers"
		switch {
		case forbidden || isConnectionField(f.Name):
		case r.deadline != noTimeout && exchange.EqualName(f.Name, "Grpc-Timeout"):
			r.addField(f.Name, r.grpcTimeout(trimBlanks(f.Value)))
		default:
			r.addField(f.Name, trimBlanks(f.Value))
		}
	}
	var digits [20]byte
	switch r.hasBody = q.Body != nil; {
	case !r.hasBody && usuallyHasBody(q.Method): // RFC 9110 §8.6
		r.addField(lengthName, append(digits[:0], '0'))
	case r.hasBody && q.ContentLength >= 0:
		r.addField(lengthName, strconv.AppendInt(digits[:0], q.ContentLength, 10))
	}
	if r.hasBody && !q.IsGRPC() { // see unsent
		for i := range q.Trailers {
			if name := q.Trailers[i].Name; http1.ValidName(name) {
				r.addField(trailerName, name)
			}
		}
	}
	if r.asks = q.Expects && r.hasBody && r.bounds.Continue > 0 && !q.Fields.Has("Expect") && bufferedOf(q.Body) == 0; r.asks {
		r.addField(expectName, expectValue)
	}
	r.large = r.large || len(q.Target) > largeField || r.headSize > largeHead
	return true
}

// grpcTimeout returns the value of grpc-timeout for the destination. For a call that has waited in the gateway, for example in
// a queue or for a retry, that is the time left. It is rounded up, so that the gateway's deadline comes first.
func (r *outgoing) grpcTimeout(received []byte) []byte {
	const minWait, maxMillis = 100 * time.Millisecond, 99_999_999 // the value has at most 8 digits
	left, _ := r.x.TimeLeft()
	millis := max(left.Milliseconds(), 0) + 1
	if time.Since(r.x.Started) < minWait || millis > maxMillis {
		return received
	}
	return append(strconv.AppendInt(nil, millis, 10), 'm')
}

func (r *outgoing) addField(name, value []byte) {
	r.head = hpack.AppendField(r.head, name, value)
	r.headSize += len(name) + len(value) + listOverhead
	r.large = r.large || len(name)+len(value) > largeField
}

// needsWindow returns how much room in the window of a connection lets the body begin.
func (r *outgoing) needsWindow() int {
	if r.hasBody && !r.whole {
		return maxFrame
	}
	return min(len(r.first), maxFrame)
}

func bufferedOf(body io.Reader) int {
	if b, tells := body.(http1.Buffered); tells {
		return b.Buffered()
	}
	return 0
}

// readFirst reads the part of the body that is in memory.
func (r *outgoing) readFirst() error {
	q := &r.x.Request
	for r.hasBody && !r.whole {
		have := len(r.first)
		size := min(bufferedOf(q.Body), maxFirst-have)
		if have > 0 && int64(have) == q.ContentLength {
			size = 1 // only io.EOF is missing
		}
		if size <= 0 {
			break
		}
		r.first = slices.Grow(r.first, size)
		n, err := q.Body.Read(r.first[have : have+size])
		r.first = r.first[:have+n]
		err = checkLength(int64(have+n), q.ContentLength, err)
		if r.whole = err == io.EOF; err != nil && !r.whole {
			return err
		}
	}
	return nil
}

// checkLength returns the error of a read, after which read bytes of a body with this Content-Length have been read.
func checkLength(read, length int64, err error) error {
	switch {
	case length >= 0 && read > length:
		return errBodyLonger
	case err == io.EOF && read < length:
		return io.ErrUnexpectedEOF
	}
	return err
}

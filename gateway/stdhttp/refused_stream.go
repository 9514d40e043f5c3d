package stdhttp

import (
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/inflight"
	"grapevine/internal/base/sleep"
)

// An HTTP/2 server can refuse a stream, for example because too many streams are open, or because it is closing
// the connection. The server has not executed the request of such a stream (RFC 9113 §8.7). The request can
// therefore be sent again, whatever its method. New connections often refuse streams, because the transport
// opens up to 100 streams before it knows the server's limit.

const (
	// maxKept is the maximum number of bytes of a request's body that are kept until the destination accepts the
	// stream.
	maxKept = 64 << 10
	// refusedPause is the pause before a refused request is sent again. It doubles each time, up to maxRefusedPause.
	refusedPause    = 4 * time.Millisecond
	maxRefusedPause = 250 * time.Millisecond
)

// refusedStream wraps the error of a request that the destination has not executed.
type refusedStream struct{ error }

func (r refusedStream) Unwrap() error { return r.error }

// unexecuted lists the beginnings of the net/http errors that mean that a request was not executed. net/http has
// no exported types for these errors.
var unexecuted = []string{
	"http2: Transport received Server's graceful shutdown GOAWAY", // the server handles only streams with lower ids
	"http2: Transport received GOAWAY from server",                // as above
	"http2: client conn not usable",
	"http2: client conn could not be established",
	"net/http: cannot rewind body after connection loss", // no connection was available for the stream
}

// asRefusedStream wraps err in a refusedStream if the destination has not executed the request. Otherwise, it returns err.
func asRefusedStream(err error) error {
	text := strings.TrimPrefix(err.Error(), "http2: Transport: cannot retry err [")
	if strings.HasPrefix(text, "stream error: ") && strings.Contains(text, "; REFUSED_STREAM; "+fromPeer) {
		return refusedStream{err}
	}
	for _, beginning := range unexecuted {
		if strings.HasPrefix(text, beginning) {
			return refusedStream{err}
		}
	}
	return err
}

// roundTripAgain sends the request until the destination accepts its stream, or the time limit for connecting has passed.
// After the time limit, the error has PhaseConnect, and the request's body can be read from its beginning.
func (u *Upstream) roundTripAgain(x *exchange.Exchange, options exchange.Bounds) error {
	body, rewound := x.Request.Body.(*keptBody) // true if another destination has refused the request before
	if body == nil && x.Request.Body != nil {
		body = &keptBody{from: x.Request.Body, claim: inflight.ClaimFor(x)}
		x.Request.Body = body
	}
	end := time.Now().Add(options.Connect)
	for pause := refusedPause; ; pause = min(2*pause, maxRefusedPause) {
		err := u.roundTrip(x, options, body)
		failed, _ := errors.AsType[*exchange.AttemptError](err)
		if rewound && failed != nil && failed.Phase == exchange.PhaseConnect {
			return err // the next destination needs the part of the body that was kept
		}
		if _, refused := errors.AsType[refusedStream](err); !refused || body != nil && !body.Rewind() {
			if body != nil {
				body.keep.Store(false)
				x.Request.Body = body.from
			}
			return err
		}
		rewound = true
		wait := pause/2 + rand.N(pause/2)
		switch {
		case !time.Now().Add(wait).Before(end):
			failed.Phase = exchange.PhaseConnect
			return failed
		case !sleep.For(x.Context(), wait):
			failed.Phase = x.Ended()
			return failed
		}
	}
}

// keptBody is a request's body. It stores the beginning of the body in memory, so that the request can be sent
// again.
type keptBody struct {
	from  io.Reader
	claim *inflight.Claim // counts kept
	keep  atomic.Bool     // true if Read must store the data in kept

	// mu is held during reads. It guards the fields below.
	mu   sync.Mutex
	kept []byte
	next int   // index in kept of the next byte to return
	err  error // the error that from has returned
	lost bool  // some data was read but not kept, so the body can't be restarted
}

func (b *keptBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.next < len(b.kept) {
		n := copy(p, b.kept[b.next:])
		b.next += n
		return n, nil
	}
	if b.err != nil {
		return 0, b.err
	}
	n, err := b.from.Read(p)
	b.err = err
	if b.lost = b.lost || n > 0 && (!b.keep.Load() || len(b.kept)+n > maxKept || !b.claim.Try(len(b.kept)+n)); b.lost {
		b.claim.End()
		b.kept, b.next = nil, 0
	} else {
		b.kept = append(b.kept, p[:n]...)
		b.next = len(b.kept)
	}
	return n, err
}

// Rewind makes the next Read start at the beginning of the body again, see exchange.Rewinder. It also works before
// the whole body has been read.
func (b *keptBody) Rewind() bool {
	if !b.mu.TryLock() { // a read is in progress
		return false
	}
	defer b.mu.Unlock()
	if b.lost || b.err != nil && b.err != io.EOF {
		return false
	}
	b.next = 0
	return true
}

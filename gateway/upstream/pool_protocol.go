package upstream

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/http2"
	"grapevine/gateway/protocol/tlsconn"
	"grapevine/internal/base/clock"
)

// How long HTTP/2 is not tried again after an address has chosen or asked for HTTP/1.1. The pause is short for gRPC, which
// hardly any server offers over HTTP/1.1.
const (
	avoidHTTP2For     = 10 * time.Minute
	avoidHTTP2ForGRPC = time.Second
)

// byProtocol sends some requests to an address over HTTP/2, and the others over HTTP/1.1. WebSockets always use
// HTTP/1.1, because many servers don't support WebSockets over HTTP/2.
type byProtocol struct {
	http1, http2 transport
	// all is true if all requests except WebSockets try HTTP/2. Otherwise, only gRPC does, because gRPC does not work
	// over HTTP/1.1.
	all bool
	// chosen is when a TLS handshake last chose HTTP/1.1, and required when the address last asked for it.
	chosen, required moment
}

// moment is a value of clock.Elapsed. The zero value is never.
type moment struct{ at atomic.Int64 }

func (m *moment) set() { m.at.Store(int64(clock.Elapsed()) | 1) }

func (m *moment) isWithin(d time.Duration) bool {
	at := m.at.Load()
	return at != 0 && clock.Elapsed()-time.Duration(at) < d
}

func (b *byProtocol) RoundTrip(x *exchange.Exchange, bounds bounds) error {
	grpc := x.Request.IsGRPC()
	switch {
	case x.Request.Upgrade != "", grpc && b.chosen.isWithin(avoidHTTP2ForGRPC):
	case !grpc && (!b.all || b.chosen.isWithin(avoidHTTP2For) || b.required.isWithin(avoidHTTP2For)):
	default:
		err := b.http2.RoundTrip(x, bounds)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, errChoseHTTP1):
			b.chosen.set()
		case errors.Is(err, http2.ErrHTTP1Required) && !grpc:
			b.required.set() // so that further uploads need not be sent twice
		default:
			return err
		}
		if failure.PhaseOf(err) != exchange.PhaseConnect { // too much of the body has been sent
			return err
		}
	}
	err := b.http1.RoundTrip(x, bounds)
	if err != nil && failure.PhaseOf(err) <= exchange.PhaseExchange { // another server may have taken the address
		if b.chosen.at.Swap(0) != 0 && errors.Is(err, tlsconn.ErrNoProtocol) && x.Request.Upgrade == "" {
			return b.http2.RoundTrip(x, bounds)
		}
	}
	return err
}

func (b *byProtocol) Close() {
	b.http1.Close()
	b.http2.Close()
}

func (b *byProtocol) Drain(keep func(end net.Addr) bool) (open int) {
	return b.http1.Drain(keep) + b.http2.Drain(keep)
}

// lazyUpstream creates an upstream for the first request. Most addresses never get one over HTTP/2.
type lazyUpstream struct {
	create   func() transport
	once     sync.Once
	created  atomic.Bool // upstream is set
	upstream transport
}

func lazily(create func() transport) transport { return &lazyUpstream{create: create} }

func (l *lazyUpstream) RoundTrip(x *exchange.Exchange, b bounds) error {
	l.once.Do(func() {
		l.upstream = l.create()
		l.created.Store(true)
	})
	return l.upstream.RoundTrip(x, b)
}

func (l *lazyUpstream) Close() {
	if l.created.Load() {
		l.upstream.Close()
	}
}

func (l *lazyUpstream) Drain(keep func(end net.Addr) bool) (open int) {
	if !l.created.Load() {
		return 0
	}
	return l.upstream.Drain(keep)
}

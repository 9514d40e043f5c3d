package gatewaytest

import (
	"net"
	"net/http"
	"net/netip"
	"sync"
	"testing"
	"time"

	"grapevine/gateway/exchange"
)

// Unfinished tracks the current exchange of each HTTP/1 connection. The zero value is ready to use.
//
// A client can read the whole response, and even EOF, before the hooks of its exchange have run. The hooks release
// concurrency limits, and update metrics and passive health checks. A test that depends on them must call wait first.
type Unfinished struct {
	byPeer sync.Map // from netip.AddrPort to finished
}

// finished is a channel that is closed at the end of an exchange. It implements exchange.Hook.
type finished chan struct{}

func (f finished) Finished(*exchange.Exchange, error) { close(f) }

func (u *Unfinished) begin(peer netip.AddrPort) finished {
	done := make(finished)
	u.byPeer.Store(peer, done)
	return done
}

// add tracks x. Call it before other hooks are added, because hooks run in reverse order.
func (u *Unfinished) add(x *exchange.Exchange) { x.OnFinish(u.begin(x.Request.Peer)) }

func (u *Unfinished) Track(next exchange.Handler) exchange.Handler {
	return exchange.HandlerFunc(func(x *exchange.Exchange) {
		u.add(x)
		next.Serve(x)
	})
}

func (u *Unfinished) trackHTTP(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer close(u.begin(netip.MustParseAddrPort(r.RemoteAddr)))
		next.ServeHTTP(w, r)
	})
}

// Wait blocks until the latest exchange of a client's connection has finished. The connection may be closed.
func (u *Unfinished) Wait(t testing.TB, client net.Conn) {
	t.Helper()
	done, ok := u.byPeer.Load(netip.MustParseAddrPort(client.LocalAddr().String()))
	if !ok {
		return
	}
	select {
	case <-done.(finished):
	case <-time.After(WaitTimeout):
		t.Errorf("the exchange of client %s did not finish", client.LocalAddr())
	}
}

// end describes how an exchange ended.
type end struct {
	Status int
	Reason string
	Err    error
}

type Ends chan end

func (e Ends) Finished(x *exchange.Exchange, err error) {
	e <- end{x.Response.Status, x.Reason, err}
}

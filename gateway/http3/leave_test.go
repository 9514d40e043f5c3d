package http3_test

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quic-go/quic-go"
	quichttp3 "github.com/quic-go/quic-go/http3"
	"github.com/quic-go/quic-go/testutils/simnet"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http3"
)

// brokenRouter loses all packets while it is down.
type brokenRouter struct {
	simnet.PerfectRouter
	down atomic.Bool
}

func (r *brokenRouter) SendPacket(p simnet.Packet) error {
	if r.down.Load() {
		return nil
	}
	return r.PerfectRouter.SendPacket(p)
}

// simulate connects a client to s over a simulated network. It must be called in a synctest bubble.
func simulate(t *testing.T, s *http3.Server) (router *brokenRouter, client *http.Client, url string) {
	router = new(brokenRouter)
	network, link := &simnet.Simnet{Router: router}, simnet.NodeBiDiLinkSettings{Latency: 20 * time.Millisecond}
	near := network.NewEndpoint(&net.UDPAddr{IP: net.IPv4(127, 0, 0, 2), Port: 1000}, link)
	far := network.NewEndpoint(&net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 443}, link)
	dialer := &quic.Transport{Conn: near}
	transport := &quichttp3.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		Dial: func(ctx context.Context, _ string, config *tls.Config, settings *quic.Config) (*quic.Conn, error) {
			return dialer.Dial(ctx, far.LocalAddr(), config, settings)
		},
	}
	t.Cleanup(func() {
		transport.Close()
		dialer.Close()
		near.Close()
		network.Close()
	})
	return router, &http.Client{Transport: transport}, serveOn(t, s, far)
}

func TestShutdownResendsALostResponse(t *testing.T) {
	body := strings.Repeat("a", 1000)
	for _, outage := range []time.Duration{600 * time.Millisecond, 2 * time.Second, 5 * time.Second} {
		for _, stopBefore := range []time.Duration{0, 250 * time.Millisecond, 490 * time.Millisecond} {
			synctest.Test(t, func(t *testing.T) {
				s := new(http3.Server)
				ended := make(chan error, 1)
				var router atomic.Pointer[brokenRouter]
				s.Handler = exchange.HandlerFunc(func(x *exchange.Exchange) {
					go func() { ended <- s.Shutdown(t.Context()) }()
					time.Sleep(stopBefore)
					router.Load().down.Store(true)
					time.AfterFunc(outage, func() { router.Load().down.Store(false) })
					text(x, body)
				})
				r, client, url := simulate(t, s)
				router.Store(r)
				response, err := client.Get(url)
				if got := receive(t, response, err); got != body {
					t.Errorf("after an outage of %v: got %d bytes", outage, len(got))
				}
				if err := <-ended; err != nil {
					t.Error(err)
				}
			})
		}
	}
}

// The response has arrived, but closing the connection would discard it.
func TestShutdownWaitsForASlowReader(t *testing.T) {
	for _, size := range []int{10, 200_000} {
		synctest.Test(t, func(t *testing.T) {
			body := strings.Repeat("a", size)
			s := &http3.Server{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) { text(x, body) })}
			_, client, url := simulate(t, s)
			response, err := client.Get(url)
			ended := make(chan error, 1)
			go func() { ended <- s.Shutdown(t.Context()) }()
			time.Sleep(25 * time.Second)
			if got := receive(t, response, err); got != body {
				t.Errorf("got %d of %d bytes", len(got), size)
			}
			read := time.Now()
			if err := <-ended; err != nil || time.Since(read) > time.Second {
				t.Errorf("the server stopped %v after its client: %v", time.Since(read), err)
			}
		})
	}
}

func TestShutdownDoesNotWaitLongForAClientThatIsGone(t *testing.T) {
	for idleFor, want := range map[time.Duration]time.Duration{0: 10 * time.Second, 15 * time.Second: 10 * time.Second, 35 * time.Second: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			s := &http3.Server{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) { text(x, "a") })}
			router, client, url := simulate(t, s)
			response, err := client.Get(url)
			receive(t, response, err)
			time.Sleep(idleFor)
			router.down.Store(true)
			began := time.Now()
			err = s.Shutdown(t.Context())
			// The wait begins with the first packet that the client misses, whose time varies.
			if took := time.Since(began); err != nil || took < want || took > want+2*time.Second {
				t.Errorf("idle for %v: took %v, want %v: %v", idleFor, time.Since(began), want, err)
			}
		})
	}
}

func TestDismissedClientWaitsDuringADelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &http3.Server{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) { text(x, "hello") })}
		_, client, url := simulate(t, s)
		get := func() time.Duration {
			began := time.Now()
			response, err := client.Get(url)
			receive(t, response, err)
			return time.Since(began)
		}
		get()
		end := s.Delay()
		if took := get(); took > time.Second {
			t.Errorf("a request on an open connection took %v", took)
		}
		s.Dismiss()
		time.Sleep(3 * time.Second)
		if open := s.Open(time.Now()); open != 0 {
			t.Errorf("%d connections are open after Dismiss", open)
		}
		time.AfterFunc(3*time.Second, end)
		if took := get(); took < 3*time.Second {
			t.Errorf("a new connection took %v, want it to wait for the end of the delay", took)
		}
	})
}

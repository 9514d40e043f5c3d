package acme

import (
	"bufio"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent/acme/dnsprovider"
	"grapevine/gateway/spec"
)

func TestCheck(t *testing.T) {
	const (
		local   = "the name has only loopback, link-local or unusable addresses"
		other   = "port 80 is not answered by this cluster, and port 443 is not answered by this cluster"
		nothing = "port 80 accepts no connection, and port 443 accepts no connection"
	)
	for name, test := range map[string]struct {
		addresses []string
		check     spec.HostCheck
		dialed    []string
		// One of these is set.
		challenge, reason string
	}{
		"the cluster":        {addresses: []string{ours}, dialed: []string{ours + ":80"}, challenge: "http-01"},
		"only port 443":      {addresses: []string{onlyTLS}, dialed: []string{onlyTLS + ":443", onlyTLS + ":80"}, challenge: "tls-alpn-01"},
		"another port":       {addresses: []string{ours}, check: spec.HostCheck{HTTPPort: 5002}, dialed: []string{ours + ":5002"}, challenge: "http-01"},
		"no address":         {reason: "the name has no address"},
		"a redirect":         {addresses: []string{stranger}, dialed: []string{stranger + ":443", stranger + ":80"}, reason: other},
		"copied answers":     {addresses: []string{mirror}, dialed: []string{mirror + ":443", mirror + ":80"}, reason: other},
		"no response":        {addresses: []string{silent}, dialed: []string{silent + ":443", silent + ":80"}, reason: nothing},
		"one is unreachable": {addresses: []string{silent, ours}, dialed: []string{ours + ":80", silent + ":80"}, challenge: "http-01"},
		"one is a stranger":  {addresses: []string{ours, stranger}, dialed: []string{ours + ":443", ours + ":80", stranger + ":443", stranger + ":80"}, reason: other},
		"local addresses":    {addresses: []string{"127.0.0.1", "::1", "::ffff:127.0.0.2", "169.254.1.1", "fe80::1", "0.0.0.0", "::", "224.0.0.1"}, reason: local},
		"allowLocal":         {addresses: []string{"0.0.0.0", "127.0.0.1"}, check: spec.HostCheck{AllowLocal: true}, dialed: []string{"127.0.0.1:80"}, challenge: "http-01"},
		"off":                {check: spec.HostCheck{Enabled: new(false)}, challenge: "http-01"},
	} {
		t.Run(name, func(t *testing.T) {
			inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
				l.internet.point(shop, test.addresses...)
				c := a.withTenants(shop)
				c.Check = test.check
				l.start(c)
				pass(time.Second)
				want := HostServed
				if test.reason != "" {
					want = HostWaiting
					l.wantRequests("after the check", a, "dir", 0)
				}
				l.wantState("after the check", shop, want, test.reason)
				l.stop()
				if got := slices.Compact(slices.Sorted(slices.Values(l.internet.dialed))); !slices.Equal(got, test.dialed) {
					t.Errorf("the check connects to %q, want %q", got, test.dialed)
				}
				if got := a.solved[shop]; got != test.challenge {
					t.Errorf("the challenge is %q, want %q", got, test.challenge)
				}
			})
		})
	}
}

func TestWaitsForDNS(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		a.validity = time.Hour
		l.internet.point(shop)
		l.start(a.withTenants(shop))
		before := l.store.View().Rev()
		pass(time.Hour)
		checks := l.internet.checksOf(shop)
		var pauses []time.Duration
		for i := range checks[1:] {
			pauses = append(pauses, checks[i+1].Sub(checks[i]))
		}
		if got, want := fmt.Sprint(pauses), "[2s 4s 8s 16s 32s 1m4s 2m8s 4m16s 8m32s 15m0s 15m0s]"; got != want {
			t.Errorf("the pauses are %s, want %s", got, want)
		}
		l.start(a.withTenants(shop)) // the next leader keeps the schedule
		next := checks[len(checks)-1].Add(lastCheck)
		if s := l.wantState("after an hour", shop, HostWaiting, "the name has no address"); !s.NextAttempt.Equal(next) {
			t.Errorf("the next attempt is at %v, want %v", s.NextAttempt, next)
		}
		if now, p := l.store.View().Rev(), l.Problems(); now != before || p != nil {
			t.Errorf("the checks have led from revision %v to %v, with the problems %v", before, now, p)
		}
		l.internet.point(shop, ours)
		pass(time.Until(next) + 5*time.Second)
		l.wantState("after the change of DNS", shop, HostServed, "")
		l.wantRequests("after the change of DNS", a, "new "+shop, 1)
		var states []string
		for len(l.states) > 0 {
			states = append(states, (<-l.states).State)
		}
		if want := []string{HostWaiting, HostOrdered, HostServed}; !slices.Equal(states, want) {
			t.Errorf("the reported states are %q, want %q", states, want)
		}

		l.internet.point(shop)
		served, _ := l.Host(shop)
		pass(time.Until(served.NotAfter) * 9 / 10)
		if p := l.Problems(); len(p) != 1 || !strings.Contains(p[0].String(), "its renewal waits for DNS") {
			t.Errorf("after the only host has lost its address, the problems are %v", p)
		}
	})
}

func TestCustomerWhoHasLeftIsNoOutage(t *testing.T) {
	for how, addresses := range map[string][]string{"no address": nil, "no response": {silent}} {
		t.Run(how, func(t *testing.T) {
			inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
				want := func(when string, problems int, retired string) {
					t.Helper()
					var names []string
					for _, s := range l.certs.List() {
						if s.Retired {
							names = append(names, s.Name)
						}
					}
					if p := l.Problems(); len(p) != problems || strings.Join(names, " ") != retired {
						t.Errorf("%s: the problems are %v and the retired certificates %q, want %d and %q", when, p, names, problems, retired)
					}
				}
				a.validity = 3 * time.Hour
				l.start(a.withTenants("left.test", "stays.test"))
				l.internet.point("left.test", addresses...)
				pass(190 * time.Minute)
				want("after one has left", 0, "left.test")
				l.wantCounts("after one has left", map[string]int{HostWaiting: 1, HostServed: 1})
				l.internet.point("stays.test", addresses...)
				pass(30 * time.Minute)
				want("in an outage, before the other is due", 1, "")
				pass(70 * time.Minute)
				want("in an outage", 2, "")
				l.internet.point("stays.test", ours)
				pass(3 * lastCheck)
				want("after the outage", 0, "left.test")
				l.internet.point("left.test", ours)
				pass(2 * lastCheck)
				want("after its return", 0, "")
			})
		})
	}
}

func TestCheckIsOnlyAnsweredForItsHost(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		token := func(name string) string {
			sealed, _ := l.box.Seal(name, []byte("text"))
			return checkToken + base64.RawURLEncoding.EncodeToString([]byte(sealed))
		}
		l.start(a.config(shop))
		if l.HTTPAnswer(shop, token(checkName(shop))) != "" || l.TLSAnswer(shop) != nil {
			t.Error("a check is answered although no host is checked")
		}
		l.configure(a.withTenants(shop))
		for name, want := range map[string]string{checkName(shop): "text", checkName("other.example.com"): "", shop: "", "gateway/secrets/" + shop: ""} {
			if got := l.HTTPAnswer(shop, token(name)); got != want {
				t.Errorf("the answer to a text that is sealed for %q is %q, want %q", name, got, want)
			}
		}
	})
}

func TestChallengeOfForeignHosts(t *testing.T) {
	c := Config{DNS: true, DNSProvider: &dnsprovider.Provider{Zone: "example.com"}}
	for _, test := range []struct {
		host   string
		origin spec.HostOrigin
		want   string
	}{
		{"shop.example.org", spec.OriginRoute, "dns-01"},
		{"shop.example.org", spec.OriginListener, "dns-01"},
		{"shop.example.org", spec.OriginTenant, "http-01"},
		{"badexample.com", spec.OriginAnnounced, "http-01"},
		{"shop.example.com", spec.OriginAnnounced, "dns-01"},
	} {
		h := &host{term: &term{Manager: New(Options{}), config: &c}, name: test.host, origin: test.origin}
		if got := h.challenges(); len(got) != 1 || got[0] != test.want || c.checks(test.host, test.origin) != (test.want == "http-01") {
			t.Errorf("%s of the origin %s has the challenges %v and is checked: %t, want %s", test.host, test.origin, got, c.checks(test.host, test.origin), test.want)
		}
	}
}

func TestCheckAcceptsOnlyACompleteAnswer(t *testing.T) {
	for head, want := range map[string]error{
		"HTTP/1.1 200 OK":                       nil,
		"HTTP/1.1 404 Not Found":                errOtherServer,
		"HTTP/1.1 200 OK\r\nContent-Length: 99": errOtherServer,
		"SSH-2.0":                               errOtherServer,
	} {
		inTerm(t, head, func(t *testing.T, f *fixture) {
			f.add(shop, spec.OriginTenant)
			client, server := net.Pipe()
			go func() {
				defer server.Close()
				r, _ := http.ReadRequest(bufio.NewReader(server))
				fmt.Fprintf(server, "%s\r\n\r\n%s", head, f.HTTPAnswer(r.Host, path.Base(r.URL.Path)))
			}()
			f.dial = func(context.Context, string, string) (net.Conn, error) { return client, nil }
			isCluster := func(conn net.Conn) bool { return f.checkHTTP(conn, shop) }
			same(t, "result", f.probePort(t.Context(), []netip.Addr{netip.MustParseAddr(ours)}, 80, isCluster), want)
			_, err := client.Read(nil)
			same(t, "the connection is closed", err, io.ErrClosedPipe)
		})
	}
	inTerm(t, "silence", func(t *testing.T, f *fixture) {
		f.dial = func(context.Context, string, string) (net.Conn, error) {
			client, _ := net.Pipe()
			return client, nil
		}
		var err error
		same(t, "patience", timed(func() { _, err = f.probe(t.Context(), shop) }), 10*time.Second)
		wantError(t, err, "port 80 is not answered by this cluster, and port 443 is not answered by this cluster")
	})
}

func TestAddressesThatAreChecked(t *testing.T) {
	inTerm(t, "at most eight", func(t *testing.T, f *fixture) {
		f.config.Check.AllowLocal = true
		f.l.internet.point(shop, append([]string{"fe80::1"}, numbered("192.0.2.%d", 8)...)...)
		addresses, _ := f.resolve(t.Context(), shop)
		same(t, "addresses", fmt.Sprint(len(addresses), addresses[0]), "8 fe80::1")
		f.lookup = func(ctx context.Context, _, _ string) ([]netip.Addr, error) {
			<-ctx.Done()
			return nil, &net.DNSError{IsTimeout: true}
		}
		_, err := f.resolve(t.Context(), shop)
		wantError(t, err, "the name can't be resolved")
	})
}

func TestLookupAsksTheConfiguredServer(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			cancel()
			conn.Close()
		}
	}()
	_, err = lookup(ctx, listener.Addr().String(), "shop.test")
	if ctx.Err() == nil {
		t.Errorf("the server was not asked: %v", err)
	}
}

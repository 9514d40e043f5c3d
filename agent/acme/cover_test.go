package acme

import (
	"crypto/x509"
	"fmt"
	"testing"
	"time"

	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/spec"
)

// buyWildcard serves a certificate for *.example.com that is not from ACME.
func (l *leader) buyWildcard() {
	pair := certstest.NewAuthority(l.t, "own").IssueWith(l.t, func(c *x509.Certificate) {
		c.NotBefore, c.NotAfter = time.Now(), time.Now().Add(365*day)
	}, "*.example.com")
	wildcard, _, err := certs.Read("wildcard", pair.CertPEM(), pair.KeyPEM())
	if err != nil {
		l.t.Fatal(err)
	}
	l.certs.Set(certs.Keys, []*certs.Certificate{wildcard})
}

func TestSkipCovered(t *testing.T) {
	for skip, orders := range map[bool]int{false: 1, true: 0} {
		inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
			l.start(nil)
			l.buyWildcard()
			c := a.config(shop, "listed.example.com", "a.b.example.com", "*.example.org", "shop.example.org")
			c.SkipCovered = skip
			c.Origins = map[string]spec.HostOrigin{shop: spec.OriginRoute, "a.b.example.com": spec.OriginRoute, "shop.example.org": spec.OriginRoute}
			l.configure(c)
			l.wantCounts("in the end", map[string]int{HostServed: 5})
			for host, want := range map[string]int{shop: orders, "shop.example.org": orders, "listed.example.com": 1, "a.b.example.com": 1} {
				l.wantRequests(fmt.Sprint("with skipCovered ", skip), a, "new "+host, want)
			}
		})
	}
}

func TestCoveredHostsDoNotFillTheLimit(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		l.start(nil)
		l.stop()
		hosts := append(numbered("t%d.example.com", maxForeignHosts), "z.test")
		wantProblems := func(when string, want int) {
			t.Helper()
			pass(coverCheck)
			if wanted, p := l.readConfig().wants("z.test"), l.Problems(); len(p) != want || wanted != (want == 0) {
				t.Errorf("%s: the problems are %v, and the last host gets a certificate: %t", when, p, wanted)
			}
		}
		l.config.Store(a.withTenants(append(hosts, "*.example.com")...))
		wantProblems("while the wildcard is ordered", 0)
		l.config.Store(a.withTenants(hosts...))
		wantProblems("without a wildcard", 1)
		l.buyWildcard()
		wantProblems("with a wildcard", 0)
		l.wantState("with a wildcard", "t1.example.com", HostServed, "")
	})
}

func TestCertificatesThatMayExpire(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		l.start(a.withTenants(shop, "left.test", "stays.test", "own.test", "*.example.org"))
		l.buyWildcard()
		c := a.withTenants(shop, "stays.test")
		c.InUse = map[string]bool{shop: true, "stays.test": true, "own.test": true}
		for _, step := range []struct {
			config *Config
			want   string
		}{{c, "[left.test shop.example.com]"}, {a.config("own.test"), "[]"}, {nil, "[]"}} {
			l.configure(step.config)
			var retired []string
			for _, s := range l.certs.List() {
				if s.Retired {
					retired = append(retired, s.Name)
				}
			}
			if got := fmt.Sprint(retired); got != step.want {
				t.Errorf("the retired certificates are %s, want %s", got, step.want)
			}
		}
	})
}

func TestHostsAreCoveredOnTheirListeners(t *testing.T) {
	for scope, orders := range map[spec.ListenerName]int{"partners": 0, spec.ListenerHTTPS: 1} {
		inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
			l.start(nil)
			l.buyWildcard()
			confined := *l.certs.Valid("https", shop)[0]
			confined.Scope = &certs.Scope{Listeners: []spec.ListenerName{scope}}
			l.certs.Set(certs.Keys, []*certs.Certificate{&confined})
			c := a.config(shop)
			c.Origins = map[string]spec.HostOrigin{shop: spec.OriginListener}
			c.Listeners = map[string][]spec.ListenerName{shop: {"partners"}}
			l.configure(c)
			l.wantCounts("in the end", map[string]int{HostServed: 1})
			l.wantRequests("with a certificate on "+string(scope), a, "new "+shop, orders)
		})
	}
}

func TestListenerWithOwnCertificatesCausesNoOrder(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		l.start(nil)
		l.buyWildcard()
		confined := *l.certs.Valid("https", shop)[0]
		confined.Scope = &certs.Scope{Hosts: []spec.Host{"other.example.com"}, Listeners: []spec.ListenerName{"partners"}}
		l.certs.Set(certs.Keys, []*certs.Certificate{&confined})
		c := a.config(shop)
		c.Origins = map[string]spec.HostOrigin{shop: spec.OriginListener}
		c.Listeners = map[string][]spec.ListenerName{shop: {"partners"}}
		l.configure(c)
		l.wantCounts("in the end", map[string]int{HostFailed: 1})
		l.wantRequests("in the end", a, "new "+shop, 0)
	})
}

func TestFormerTenantIsNotTheDefault(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		l.start(a.withTenants("customer.test"))
		for _, c := range []*Config{a.config("own.test"), nil} {
			l.configure(c)
			list := l.certs.List()
			if len(list) != 2 || list[0].Default || !list[1].Default {
				t.Errorf("got %+v, want own.test as the default", list)
			}
		}
	})
}

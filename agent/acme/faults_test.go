package acme

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/agent/acme/dnsprovider"
	"grapevine/agent/secrets"
	"grapevine/gateway/certs"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

const shop = "shop.example.com"

// leader runs a Manager in fake time.
type leader struct {
	*Manager
	t           *testing.T
	store       *kv.Store
	log         *consensus.Single
	box         *secrets.Box
	authorities []*authority
	command     string
	https       net.Addr
	locate      func(p *dnsprovider.Provider, ctx context.Context, name string) (string, error)
	quiet       bool // the log is discarded
	stop        func()
	internet    *internet
	certs       *certs.Store
	states      chan HostStatus

	config   atomic.Pointer[Config]
	served   atomic.Pointer[[]*certs.Certificate]
	noQuorum atomic.Bool
	// before is called for each transaction, before noQuorum is checked.
	before atomic.Pointer[func(kv.Txn)]
}

func inFakeTime(t *testing.T, test func(t *testing.T, l *leader, a *authority)) {
	synctest.Test(t, func(t *testing.T) {
		store, err := kv.Open(kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		l := &leader{t: t, store: store, log: consensus.NewSingle(store, nil), authorities: []*authority{newAuthority(90 * day)}, stop: func() {}}
		l.internet, l.states = &internet{}, make(chan HostStatus, 10_000)
		l.box, _ = secrets.NewBox(bytes.Repeat([]byte("k"), 32))
		defer func() { l.stop() }()
		test(t, l, l.authorities[0])
	})
}

// start starts a new Manager with the same store, as after a restart or on the next leader, and lets it work.
func (l *leader) start(c *Config) {
	l.stop()
	l.config.Store(c)
	l.served.Store(new([]*certs.Certificate))
	l.certs = certs.NewStore()
	logger := slog.New(slog.NewTextHandler(l.t.Output(), nil))
	if l.quiet {
		logger = slog.New(slog.DiscardHandler)
	}
	l.Manager = New(Options{
		Name: "test", Store: l.store, Secrets: l.box, Spread: func(context.Context, kv.Rev) {}, DNSCommand: l.command, HTTPS: l.https,
		Propose: func(ctx context.Context, txn kv.Txn) (kv.Result, error) {
			if before := l.before.Load(); before != nil {
				(*before)(txn)
			}
			if l.noQuorum.Load() {
				return kv.Result{}, errors.New("no quorum")
			}
			return l.log.Propose(ctx, txn)
		},
		Leads:          func() bool { return !l.noQuorum.Load() },
		Config:         func() (*Config, error) { return l.config.Load(), nil },
		OnCertificates: func(list []*certs.Certificate) { l.served.Store(&list); l.certs.Set(certs.ACME, list) },
		Certificates:   l.certs, OnState: func(s HostStatus) { l.states <- s },
		Logger: logger,
	})
	l.internet.connect(l.Manager)
	l.Manager.locate = l.locate
	l.transport = func(c *Config) http.RoundTripper {
		for _, a := range l.authorities {
			if c.Directory == a.config().Directory {
				return a
			}
		}
		panic(c.Directory)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { l.Run(ctx) })
	l.stop = func() { cancel(); running.Wait() }
	pass(10 * time.Second)
}

func (l *leader) configure(c *Config) {
	l.config.Store(c)
	pass(10 * time.Second)
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// wantIssuer checks that one certificate is served for a host, and that it is from a.
func (l *leader) wantIssuer(when, host string, a *authority) {
	l.t.Helper()
	var issuers []string
	for _, c := range *l.served.Load() {
		if c.Hosts()[0] == host {
			issuers = append(issuers, c.TLS.Leaf.Issuer.CommonName)
		}
	}
	if len(issuers) != 1 || issuers[0] != a.name {
		l.t.Errorf("%s: %s has certificates from %q, want %s; problems: %v", when, host, issuers, a.name, l.Problems())
	}
}

func (l *leader) wantRequests(when string, a *authority, request string, want int) {
	l.t.Helper()
	if got := a.count(request); got != want {
		l.t.Errorf("%s: %d requests %q, want %d", when, got, request, want)
	}
}

func (l *leader) commit(ops ...kv.Op) {
	l.t.Helper()
	if _, err := l.log.Propose(l.t.Context(), kv.Txn{Then: ops}); err != nil {
		l.t.Fatal(err)
	}
}

// Whichever write is the last one before a stop, the host has a certificate.
func TestRenewalIsOneTransaction(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		a.validity = time.Hour
		l.start(a.config(shop))
		l.before.Store(new(func(kv.Txn) {
			if l.readPair(l.store.View(), certificateKey(authorityOf(a.config()), shop), pair{}).Certificate == nil {
				t.Error("the private key doesn't match the certificate")
			}
		}))
		pass(39 * time.Minute)
		l.wantRequests("before two thirds of the lifetime", a, "new "+shop, 1)
		pass(2 * time.Minute)
		l.wantRequests("after two thirds of the lifetime", a, "cert "+shop, 2)
		if a.orders[1].replaces == "" {
			t.Error("the renewal doesn't name the certificate that it replaces")
		}
	})
}

func TestRepairsTornFiles(t *testing.T) {
	_, otherKey, _ := newKey()
	for name, test := range map[string]struct {
		account          bool
		replaced         map[kv.Key][]byte
		deleted          []kv.Key
		orders, accounts int
	}{
		"new key, old certificate": {replaced: map[kv.Key][]byte{".key": otherKey}, orders: 2, accounts: 1},
		"only the key":             {deleted: []kv.Key{".crt", ".json"}, orders: 2, accounts: 1},
		"no key":                   {deleted: []kv.Key{".key"}, orders: 2, accounts: 1},
		"no metadata":              {deleted: []kv.Key{".json"}, orders: 1, accounts: 1},
		"damaged metadata":         {replaced: map[kv.Key][]byte{".json": []byte("{")}, orders: 1, accounts: 1},
		"account without key":      {account: true, deleted: []kv.Key{".key"}, orders: 1, accounts: 2},
		"key without account":      {account: true, deleted: []kv.Key{".json"}, orders: 1, accounts: 2},
	} {
		t.Run(name, func(t *testing.T) {
			inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
				l.start(a.config(shop))
				l.stop()
				key := certificateKey(authorityOf(a.config()), shop)
				if test.account {
					key = (&term{config: a.config(), authority: authorityOf(a.config())}).accountKey(l.store.View())
				}
				ops, _ := l.seal(key, test.replaced)
				for _, ending := range test.deleted {
					ops = append(ops, kv.Delete(key+ending))
				}
				l.commit(append(ops, kv.Put(locksPrefix+"/issue_cert_"+shop, []byte("{}")))...)
				l.start(a.config(shop, "new.example.com"))
				l.wantIssuer("after the start", shop, a)
				l.wantIssuer("after the start", "new.example.com", a)
				l.wantRequests("after the start", a, "new "+shop, test.orders)
				l.wantRequests("after the start", a, "account", test.accounts)
				for entry := range l.store.View().Under(locksPrefix) {
					t.Errorf("%s still exists", entry.Key)
				}
			})
		})
	}
}

func TestForgottenAccountIsReplaced(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		l.start(a.config(shop))
		a.change(func() { a.forgot = 1 })
		l.configure(a.config(shop, "a.example.com", "b.example.com"))
		l.wantIssuer("with the new account", "a.example.com", a)
		l.wantIssuer("with the new account", "b.example.com", a)
		l.wantRequests("for two hosts", a, "account", 2)
	})
}

func TestQuorumIsLostDuringAnOrder(t *testing.T) {
	for write, orders := range map[string]int{"account": 1, "challenge": 2, "certificate": 1} {
		t.Run(write, func(t *testing.T) {
			inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
				l.before.Store(new(func(txn kv.Txn) {
					if strings.HasPrefix(txn.Message, "acme: "+write) {
						l.noQuorum.Store(true)
					}
				}))
				l.start(a.config(shop))
				pass(time.Minute)
				l.before.Store(nil)
				if !l.noQuorum.Swap(false) {
					t.Fatal("there was no such write")
				}
				pass(10 * time.Second)
				l.wantIssuer("with a quorum", shop, a)
				l.wantRequests("with a quorum", a, "new "+shop, orders)
				l.wantRequests("with a quorum", a, "account", 1)
				for entry := range l.store.View().Under(serversPrefix) {
					if strings.Contains(string(entry.Key), challengeFolder) {
						t.Errorf("%s still exists", entry.Key)
					}
				}
			})
		})
	}
}

func TestOnlyAttemptsMakeRevisions(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		a.refusals["new bad.example.com"] = refusal{status: 403}
		l.start(a.config(shop, "bad.example.com"))
		before := l.store.View().Rev().Rev
		l.configure(a.config(shop, "bad.example.com")) // an equal configuration
		pass(7 * time.Hour)
		l.wantRequests("in seven hours", a, "new bad.example.com", 9) // after 0, 1, 3, 7 … 255 minutes
		l.wantRequests("in seven hours", a, "advice", 2)
		if n := l.store.View().Rev().Rev - before; n != 8 {
			t.Errorf("%d revisions for 8 attempts", n)
		}
	})
}

func TestRetryAfterIsKept(t *testing.T) {
	for _, test := range []struct {
		request string
		refusal
		all bool
	}{
		{"new " + shop, refusal{status: 429, retryAfter: "3600"}, false},
		{"new " + shop, refusal{status: 429, retryAfter: "Sat, 01 Jan 2000 01:00:00 GMT"}, false},
		{"finalize " + shop, refusal{status: 429, retryAfter: "3600"}, false},
		{"new " + shop, refusal{status: 429, retryAfter: "3600", detail: "too many new orders (300) from this account in the last 3h0m0s"}, true},
		{"new " + shop, refusal{status: 429, retryAfter: "3600", detail: `too many certificates (50) already issued for "example.com" in the last 168h0m0s`}, false},
		{"new " + shop, refusal{status: 429, retryAfter: "3600", detail: "too many failed authorizations (5): see #authorization-failures-per-hostname-per-account"}, false},
		{"new " + shop, refusal{status: 503, retryAfter: "3600"}, true},
		{"account", refusal{status: 429, retryAfter: "3600"}, true},
		{"dir", refusal{status: 503, retryAfter: "3600"}, true},
	} {
		t.Run(fmt.Sprint(test), func(t *testing.T) {
			inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
				a.refusals[test.request] = test.refusal
				l.start(a.config(shop))
				a.change(func() { clear(a.refusals) })
				both, changed := a.config(shop, "new.example.com"), a.config(shop, "new.example.com")
				changed.DNSWait = time.Second
				for _, c := range []*Config{both, a.config("new.example.com"), nil, changed} {
					l.configure(c)
				}
				l.start(both)
				pass(58 * time.Minute)
				l.wantRequests("during the pause", a, test.request, 1)
				l.wantRequests("during the pause", a, "new new.example.com", map[bool]int{false: 1}[test.all])
				if p := l.Problems(); len(p) == 0 || !strings.Contains(p[len(p)-1].String(), "asks to wait until 2000-01-01T01:00:00Z") {
					t.Errorf("the problems during the pause are %v", p)
				}
				pass(2 * time.Minute)
				l.wantIssuer("after the pause", shop, a)
				l.wantIssuer("after the pause", "new.example.com", a)
				if p := l.Problems(); p != nil {
					t.Errorf("the problems after the pause are %v", p)
				}
			})
		})
	}
}

func TestChangeOfAuthority(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, first *authority) {
		second, failing := newAuthority(45*day), newAuthority(day)
		failing.refusals["new "+shop] = refusal{status: 403}
		l.authorities = append(l.authorities, second, failing)
		for i, step := range []struct {
			config *Config
			want   *authority
		}{
			{first.config(shop), first},
			{failing.config(shop), first},
			{second.config(shop), second},
			{failing.config(shop), second},
			{first.config(shop), first},
			{nil, first},
			{second.config(shop), second},
		} {
			l.configure(step.config)
			if i == 0 {
				l.start(step.config)
			}
			l.wantIssuer(fmt.Sprint("step ", i), shop, step.want)
			if p := l.Problems(); (p != nil) != (i == 1 || i == 3) {
				t.Errorf("step %d: the problems are %v", i, p)
			}
		}
		l.wantRequests("after a return", first, "new "+shop, 1)
		l.noQuorum.Store(true)
		l.start(first.config(shop))
		l.wantIssuer("on a node that doesn't lead", shop, first)
	})
}

func TestAdviceToRenewEarly(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		l.start(a.config(shop))
		a.change(func() { a.renewAt = time.Now() })
		l.start(a.config(shop))
		l.wantRequests("before Retry-After", a, "advice", 1)
		pass(6*time.Hour + 15*time.Minute)
		if n := a.count("new " + shop); n < 2 || n > 3 { // the advice stays, and must not cause a flood of orders
			t.Errorf("%d orders, want 2 or 3", n)
		}
	})
}

func TestOneValueForADNSRecord(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		l.command = filepath.Join(t.TempDir(), "dns")
		if err := os.WriteFile(l.command, []byte("#!/bin/sh\necho $1 >>$0.log\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		c := a.config("example.com", "*.example.com")
		c.DNS, c.DNSWait = true, 30*time.Second
		l.start(c)
		l.start(c) // interrupts the first order
		pass(2 * time.Minute)
		l.wantIssuer("in the end", "example.com", a)
		l.wantIssuer("in the end", "*.example.com", a)
		if calls, _ := os.ReadFile(l.command + ".log"); string(calls) != strings.Repeat("present\ncleanup\n", 3) {
			t.Errorf("the calls are %q", calls)
		}
	})
}

func TestHasKeys(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		l.start(nil)
		if HasKeys(l.store.View()) {
			t.Error("there are keys without a configuration")
		}
		l.configure(a.config(shop))
		l.configure(nil)
		if !HasKeys(l.store.View()) {
			t.Error("the keys of an earlier configuration are not found")
		}
	})
}

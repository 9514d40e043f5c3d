package acme

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent/acme/dnsprovider"
	"grapevine/internal/testing/cloudflaretest"
)

// withCloudflare returns a configuration whose records are at a stand-in. aliases has the targets of CNAMEs.
func (l *leader) withCloudflare(a *authority, api *cloudflaretest.Server, aliases map[string]string, hosts ...string) *Config {
	l.locate = func(_ *dnsprovider.Provider, _ context.Context, name string) (string, error) {
		if target, there := aliases[name]; there {
			return target, nil
		}
		return name, nil
	}
	c := a.config(hosts...)
	c.DNS, c.DNSWait = true, 30*time.Second
	service := dnsprovider.Cloudflare{Token: cloudflaretest.Token, Client: api.Client, Limiter: new(dnsprovider.Limiter)}
	c.DNSProvider = &dnsprovider.Provider{Zone: cloudflaretest.Zone, Service: service}
	return c
}

func wantNoRecords(t *testing.T, api *cloudflaretest.Server, hosts ...string) {
	t.Helper()
	for _, host := range hosts {
		if left := api.TXT("_acme-challenge." + host); left != nil {
			t.Errorf("%s still has the records %q", host, left)
		}
	}
}

func TestManyHostsAtCloudflare(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		api, hosts := cloudflaretest.Start(t), numbered("h%d.example.com", 300)
		l.quiet = true
		none := l.withCloudflare(a, api, nil)
		for range 2 {
			config := l.withCloudflare(a, api, nil, hosts...)
			none.DNSProvider = config.DNSProvider // a node has one Limiter for all its configurations
			l.start(config)
			pass(140 * time.Second)
		}
		if served, p := len(*l.served.Load()), l.Problems(); served < 30 || p != nil {
			t.Errorf("%d hosts are served after five minutes, want 30 or more; problems: %v", served, p)
		}
		l.configure(none)
		// If more than about 70 orders end at once, their last calls wait for the Limiter until dnsTimeout. The sweep then
		// finishes its round, pauses, and removes these records in its next round. A round takes up to two minutes.
		pass(dnsTimeout + sweepEvery + 4*time.Minute)
		wantNoRecords(t, api, hosts...)
	})
}

func TestRetryAfterOfCloudflare(t *testing.T) {
	for _, block := range []time.Duration{25 * time.Second, 5 * time.Minute} {
		inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
			api := cloudflaretest.Start(t)
			l.start(l.withCloudflare(a, api, nil, shop))
			api.Block(block) // before the record is removed
			pass(30 * time.Second)
			l.wantIssuer("during the block", shop, a)
			l.start(l.withCloudflare(a, api, nil, shop, "new.example.com"))
			if block > time.Minute {
				l.wantState("during the block", "new.example.com", HostFailed, "API of Cloudflare: status 429")
			}
			pass(block + time.Minute)
			l.wantIssuer("after the block", "new.example.com", a)
			l.wantRequests("after the block", a, "new new.example.com", 1)
			wantNoRecords(t, api, shop, "new.example.com")
			if n := api.Refused(); n != 1 {
				t.Errorf("%d calls during a block of %v, want 1", n, block)
			}
		})
	}
}

func TestNextLeaderRemovesRecords(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		api := cloudflaretest.Start(t)
		l.start(l.withCloudflare(a, api, nil, shop))
		api.Block(time.Minute)
		l.noQuorum.Store(true) // as in a crash, it can neither remove the record nor write
		l.stop()
		pass(time.Minute)
		if api.TXT("_acme-challenge."+shop) == nil {
			t.Fatal("no record was left")
		}
		l.noQuorum.Store(false)
		l.start(l.withCloudflare(a, api, nil))
		wantNoRecords(t, api, shop)
		pass(3 * sweepEvery)
		for entry := range l.store.View().Under(txtPrefix) {
			t.Errorf("%s still exists", entry.Key)
		}
	})
}

func TestHostsShareARecordBehindACachingResolver(t *testing.T) {
	const name = "_acme-challenge.example.com"
	for title, test := range map[string]struct {
		second    string
		newLeader bool
	}{
		"wildcard":   {"*.example.com", false},
		"new leader": {"*.example.com", true},
		"CNAME":      {"example.org", false},
	} {
		t.Run(title, func(t *testing.T) {
			inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
				api := cloudflaretest.Start(t)
				var cached []string
				var expires time.Time
				a.fails = func(string, string) bool {
					values := api.TXT(name)
					if time.Now().After(expires) {
						cached, expires = values, time.Now().Add(time.Minute)
					}
					return !slices.Contains(cached, values[len(values)-1])
				}
				c := l.withCloudflare(a, api, map[string]string{"_acme-challenge.example.org": name}, "example.com")
				both := *c
				both.Hosts = a.config("example.com", test.second).Hosts
				l.start(c)
				if test.newLeader {
					pass(25 * time.Second)
					l.start(&both)
				}
				l.configure(&both)
				pass(2 * time.Minute)
				for _, host := range both.Hosts {
					l.wantIssuer("in the end", host, a)
					l.wantRequests("in the end", a, "new "+host, 1)
				}
			})
		})
	}
}

func TestCommandRunsOnceAtATime(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		l.command = filepath.Join(t.TempDir(), "dns")
		if err := os.WriteFile(l.command, []byte("#!/bin/sh\necho begin >>$0.log\nsleep 0.02\necho end >>$0.log\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		c := a.config(numbered("h%d.example.com", 5)...)
		c.DNS = true
		l.start(c)
		l.wantCounts("in the end", map[string]int{HostServed: 5})
		if calls, _ := os.ReadFile(l.command + ".log"); string(calls) != strings.Repeat("begin\nend\n", 10) {
			t.Errorf("the calls overlap: %q", calls)
		}
	})
}

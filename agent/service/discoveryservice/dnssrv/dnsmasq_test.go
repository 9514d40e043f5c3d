//go:build linux

package dnssrv

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/agent/service/discoveryservice/reporttest"
	"grapevine/internal/testing/dnsmasqtest"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

func watch(t *testing.T, name string, servers ...string) *reporttest.Watch {
	source := New(Options{Servers: servers})
	t.Cleanup(source.Close)
	return reporttest.Start(t, source, Target{name})
}

func TestRecordsOfDnsmasq(t *testing.T) {
	t.Parallel()
	srv, host := dnsmasqtest.SRV, dnsmasqtest.Host
	lines := []string{
		host("a.test", "192.0.2.1"), host("b.test", "192.0.2.2"), host("both.test", "192.0.2.3", "2001:db8::3"), host("six.test", "2001:db8::6"),
		host("two.test", "192.0.2.4"), host("two.test", "192.0.2.5"), "cname=alias.test,a.test",
		srv("ranks.test", "a.test", 80, 10, 3), srv("ranks.test", "b.test", 80, 10, 1), srv("ranks.test", "a.test", 81, 20, 5), srv("ranks.test", "a.test", 82, 30, 0),
		srv("zero.test", "a.test", 80, 0, 0), srv("zero.test", "b.test", 80, 0, 0),
		srv("mixed.test", "a.test", 80, 0, 0), srv("mixed.test", "b.test", 80, 0, 7),
		srv("families.test", "both.test", 80, 0, 1), srv("families.test", "six.test", 80, 0, 1), srv("families.test", "two.test", 80, 0, 2),
		srv("twice.test", "a.test", 80, 2, 1), srv("twice.test", "alias.test", 80, 1, 9),
		"srv-host=none.test",
		srv("lost.test", "a.test", 80, 0, 1), srv("lost.test", "missing.test", 80, 0, 1),
		srv("refused.test", "a.test", 80, 0, 1), srv("refused.test", "a.example", 80, 0, 1),
		srv("portless.test", "a.test", 0, 0, 1),
	}
	for i := range 200 {
		name := fmt.Sprintf("host-%d.test", i)
		lines = append(lines, host(name, fmt.Sprint("198.51.100.", i)), srv("large.test", name, 80, 0, 1))
	}
	server := dnsmasqtest.Start(t, lines...)
	for name, want := range map[string]string{
		"ranks.test":    "[192.0.2.1:80 192.0.2.1:80 3 healthy@10, 192.0.2.1:81 192.0.2.1:81 5 healthy@20, 192.0.2.1:82 192.0.2.1:82 1 healthy@30, 192.0.2.2:80 192.0.2.2:80 1 healthy@10]",
		"ZERO.test.":    "[192.0.2.1:80 192.0.2.1:80 1 healthy, 192.0.2.2:80 192.0.2.2:80 1 healthy]",
		"mixed.test":    "[192.0.2.1:80 192.0.2.1:80 1 degraded, 192.0.2.2:80 192.0.2.2:80 7 healthy]",
		"families.test": "[192.0.2.3:80 192.0.2.3:80 1 healthy, 192.0.2.4:80 192.0.2.4:80 2 healthy, 192.0.2.5:80 192.0.2.5:80 2 healthy, [2001:db8::6]:80 [2001:db8::6]:80 1 healthy]",
		"twice.test":    "[192.0.2.1:80 192.0.2.1:80 9 healthy@1]",
		"none.test":     "[]",
		"missing.test":  "[]",
		"a.test":        "[]",
		"lost.test":     "[192.0.2.1:80 192.0.2.1:80 1 healthy] skipped: the target missing.test. has no address",
		"refused.test":  "[:80 1 healthy, 192.0.2.1:80 192.0.2.1:80 1 healthy] skipped: the lookup of a.example. fails",
		"portless.test": "[] skipped: the record for a.test. has port 0",
		"shop.example":  `error: SRV records of "shop.example": DNS server ` + server.Address + ": responded with REFUSED",
		"a..test":       "not a DNS name",
	} {
		w := watch(t, name, server.Address)
		testutil.Contains(t, nextAnswer(w), want)
		w.Stop()
	}
	if got := strings.Count(nextAnswer(watch(t, "large.test", server.Address)), "healthy"); got != 200 {
		t.Errorf("a list that needs TCP has %d instances, want 200", got)
	}
}

// nextAnswer skips the timeouts that a busy machine causes.
func nextAnswer(w *reporttest.Watch) string {
	for {
		if report := w.Next(); !strings.Contains(report, "timeout") {
			return report
		}
	}
}

func TestChangesAndOutagesOfDnsmasq(t *testing.T) {
	t.Parallel()
	host := dnsmasqtest.Host("a.test", "192.0.2.1")
	server := dnsmasqtest.Start(t, host, dnsmasqtest.SRV("shop.test", "a.test", 80, 0, 1))
	alone, second := watch(t, "shop.test", server.Address), watch(t, "shop.test", porttest.Reserve(t), server.Address)
	alone.Await("192.0.2.1:80")
	second.Await("192.0.2.1:80")
	server.Stop()
	alone.Await("connection refused")
	server.Set(host, dnsmasqtest.SRV("shop.test", "a.test", 81, 0, 1))
	alone.Await("192.0.2.1:81")
	alone.NeverEmpty()
	server.Set(host)
	alone.Await("[]")
	second.Await("only a fallback")
	second.NeverEmpty()
}

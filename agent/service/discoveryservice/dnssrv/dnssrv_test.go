package dnssrv

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"grapevine/agent/service/discoveryservice/reporttest"
	"grapevine/internal/testing/testutil"
)

// inMemory returns a source whose server is a function, for the responses that dnsmasq never sends. respond completes the
// response, or returns false to send none.
func inMemory(t *testing.T, respond func(network string, response *dns.Msg) bool) *Source {
	source := New(Options{Servers: []string{"127.0.0.1"}})
	source.dial = func(_ context.Context, network, _ string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			conn := dns.Conn{Conn: server}
			for query, err := conn.ReadMsg(); err == nil; query, err = conn.ReadMsg() {
				if response := new(dns.Msg).SetReply(query); respond(network, response) {
					conn.WriteMsg(response)
				}
			}
		}()
		return client, nil
	}
	t.Cleanup(source.Close)
	return source
}

func records(lines ...string) (all []dns.RR) {
	for _, line := range lines {
		rr, err := dns.NewRR(line)
		if err != nil {
			panic(err)
		}
		all = append(all, rr)
	}
	return all
}

func complete(m *dns.Msg) {
	m.Answer, m.Extra = records("s.test. SRV 0 1 80 a.test."), records("a.test. A 192.0.2.1", "other.test. A 192.0.2.9")
}

// withTarget is like complete, but adds a backup whose lookup gets the response code.
func withTarget(m *dns.Msg, target string, code int) {
	if m.Authoritative = true; m.Question[0].Name == target {
		m.Rcode = code
		return
	}
	complete(m)
	m.Answer = append(m.Answer, records("s.test. SRV 10 1 80 "+target)...)
}

func TestRecordsThatAServerSilentlyLeavesOut(t *testing.T) {
	for name, c := range map[string]struct {
		overUDP, overTCP int // records; 0: no response
		want             int
	}{
		"a full datagram":      {overUDP: 25, overTCP: 40, want: 40},
		"a server without TCP": {overUDP: 25, want: 25},
		"a small datagram":     {overUDP: 3, overTCP: 40, want: 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			source := inMemory(t, func(network string, m *dns.Msg) bool {
				count := map[string]int{"udp": c.overUDP, "tcp": c.overTCP}[network]
				for port := range count {
					m.Answer = append(m.Answer, records(fmt.Sprintf("s.test. SRV 0 1 %d a.test.", port+1))...)
				}
				m.Extra = records("a.test. A 192.0.2.1")
				return count > 0
			})
			list := reporttest.Start(t, source, Target{"s.test"}).Next()
			if got := strings.Count(list, "healthy"); got != c.want {
				t.Errorf("%s: %d instances, want %d: %s", name, got, c.want, list)
			}
		})
	}
}

func TestLostQueryIsSentAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queries atomic.Int32
		source := inMemory(t, func(_ string, m *dns.Msg) bool { complete(m); return queries.Add(1) > 2 })
		testutil.Contains(t, reporttest.Start(t, source, Target{"s.test"}).Next(), "[192.0.2.1:80")
	})
}

func TestSilentTargetsDelayAListOnlyBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := inMemory(t, func(_ string, m *dns.Msg) bool {
			if m.Question[0].Qtype != dns.TypeSRV {
				return false
			}
			complete(m)
			for i := range 400 {
				m.Answer = append(m.Answer, records(fmt.Sprintf("s.test. SRV 0 1 80 %d.test.", i))...)
			}
			return true
		})
		began := time.Now()
		list, _, _ := source.lookUp(t.Context(), "s.test")
		if took := time.Since(began); took > 30*time.Second || len(list) != 401 || list[400].Host != "192.0.2.1" {
			t.Errorf("got %d instances after %v", len(list), took)
		}
	})
}

func TestResponses(t *testing.T) {
	const one = "[192.0.2.1:80 192.0.2.1:80 1 healthy]"
	for _, c := range []struct {
		name, want string
		respond    func(network string, m *dns.Msg)
	}{
		{"additional section", one, func(_ string, m *dns.Msg) { complete(m) }},
		{"server failure", "responded with SERVFAIL", func(_ string, m *dns.Msg) { m.Rcode = dns.RcodeServerFailure }},
		{"neither recursive nor authoritative", "does not resolve", func(string, *dns.Msg) {}},
		{"referral", "does not resolve", func(_ string, m *dns.Msg) { m.RecursionAvailable, m.Ns = true, records("test. NS ns.test.") }},
		{"no data", "[]", func(_ string, m *dns.Msg) { m.Ns = records("test. SOA a. b. 1 1 1 1 1") }},
		{"other records", "other records", func(_ string, m *dns.Msg) { m.Authoritative, m.Answer = true, records("x.test. SRV 0 1 80 a.test.") }},
		{"other question", "another question", func(_ string, m *dns.Msg) { complete(m); m.Question[0].Name = "x.test." }},
		{"truncated over TCP", "64 KiB", func(_ string, m *dns.Msg) { complete(m); m.Truncated = true }},
		{"alias loop", "CNAME records in a row", func(_ string, m *dns.Msg) { m.Answer = records("s.test. CNAME s.test.") }},
		{"control characters", `a\027\010.test.`, func(_ string, m *dns.Msg) { m.Answer = records(`s.test. SRV 0 1 0 a\027\010.test.`) }},
		{"no EDNS", one, func(network string, m *dns.Msg) {
			if m.Rcode = dns.RcodeFormatError; network == "tcp" {
				m.Rcode = dns.RcodeSuccess
				complete(m)
			}
		}},
		{"aliases, and only IPv6 in the additional section", one, func(_ string, m *dns.Msg) {
			m.Extra = records("a.test. AAAA 2001:db8::1")
			m.Answer = map[string][]dns.RR{
				"s.test.": records("s.test. CNAME t.test."),
				"t.test.": records("t.test. CNAME u.test.", "u.test. SRV 0 1 80 a.test."),
				"a.test.": records("a.test. CNAME b.test.", "b.test. A 192.0.2.1"),
			}[m.Question[0].Name]
		}},
		{"target without an address", one + " skipped: the target gone.test. has no address", func(_ string, m *dns.Msg) { withTarget(m, "gone.test.", dns.RcodeNameError) }},
		{"target whose lookup fails", "[:80 1 healthy@10, " + one[1:] + " skipped: the lookup of b.test. fails", func(_ string, m *dns.Msg) { withTarget(m, "b.test.", dns.RcodeServerFailure) }},
		{"no usable target", "[] skipped: the target gone.test. has no address", func(_ string, m *dns.Msg) {
			withTarget(m, "gone.test.", dns.RcodeNameError)
			m.Answer = m.Answer[min(len(m.Answer), 1):]
		}},
		{"too many instances", "more than 10000 instances", func(_ string, m *dns.Msg) {
			for i := range 101 {
				m.Answer = append(m.Answer, records(fmt.Sprintf("s.test. SRV 0 1 %d a.test.", i+1))...)
				m.Extra = append(m.Extra, records(fmt.Sprint("a.test. A 192.0.2.", i))...)
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				source := inMemory(t, func(network string, m *dns.Msg) bool { c.respond(network, m); return true })
				testutil.Contains(t, reporttest.Start(t, source, Target{"s.test"}).Next(), c.want)
			})
		})
	}
}

func TestTTL(t *testing.T) {
	for _, c := range []struct{ srv, address, lookups int }{{0, 60, 61}, {10, 60, 7}, {60, 20, 4}, {86400, 86400, 3}} {
		synctest.Test(t, func(t *testing.T) {
			w := reporttest.Start(t, inMemory(t, func(_ string, m *dns.Msg) bool {
				complete(m)
				m.Answer[0].Header().Ttl, m.Extra[0].Header().Ttl = uint32(c.srv), uint32(c.address)
				return true
			}), Target{"s.test"})
			time.Sleep(time.Minute)
			synctest.Wait()
			if got := len(w.All()); got != c.lookups {
				t.Errorf("%+v: got %d lookups in a minute", c, got)
			}
		})
	}
}

func TestSilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queries atomic.Int32
		source := inMemory(t, func(string, *dns.Msg) bool { queries.Add(1); return false })
		var all []*reporttest.Watch
		for range 100 {
			all = append(all, reporttest.Start(t, source, Target{"s.test"}))
		}
		synctest.Wait()
		if got := queries.Load(); got != maxLookups {
			t.Errorf("got %d concurrent queries, want %d", got, maxLookups)
		}
		for _, w := range all {
			testutil.Contains(t, w.Next(), "timeout")
		}
		began := time.Now()
		if source.Close(); time.Since(began) > 0 {
			t.Error("Close has waited for a query")
		}
	})
}

func TestServers(t *testing.T) {
	file := filepath.Join(t.TempDir(), "resolv.conf")
	for text, want := range map[string]string{
		"search example.com\nnameserver 192.0.2.1\nnameserver fe80::1%eth0\n": "192.0.2.1:53 [fe80::1%eth0]:53",
		"# none\n":              "no nameserver is listed",
		"nameserver dns.test\n": `"dns.test": must be an IP address`,
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		servers, err := serversIn(file)
		testutil.Contains(t, fmt.Sprint(servers, err), want)
	}
}

func FuzzResponse(f *testing.F) {
	seed := new(dns.Msg)
	complete(seed)
	packed, _ := seed.Pack()
	f.Add(packed)
	f.Fuzz(func(t *testing.T, data []byte) {
		var sent dns.Msg
		if sent.Unpack(data) != nil {
			return
		}
		synctest.Test(t, func(t *testing.T) {
			list, _, err := inMemory(t, func(_ string, m *dns.Msg) bool {
				own := sent.Copy()
				m.Answer, m.Ns, m.Extra = own.Answer, own.Ns, own.Extra
				return true
			}).lookUp(t.Context(), "s.test")
			if err != nil && strings.ContainsAny(err.Error(), "\n\x1b") {
				t.Errorf("the error is not plain text: %q", err)
			}
			for _, i := range list {
				if net.ParseIP(i.Host) == nil && !i.IsUnresolved() || slices.Contains([]int{int(i.Port), i.Weight}, 0) {
					t.Errorf("unusable instance: %+v", i)
				}
			}
		})
	})
}

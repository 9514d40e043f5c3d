package replay

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/gateway/exchange"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func newExchange(target string, headers ...string) *exchange.Exchange {
	x := &exchange.Exchange{Started: noon, Request: exchange.Request{Method: "GET", Scheme: "http", Authority: []byte("h"), Target: []byte(target)}}
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ": ")
		x.Request.Fields.Add(name, []byte(value))
	}
	return x
}

func (s *Sample) get(quota *Quota, after time.Duration, target string, headers ...string) {
	x := newExchange(target, headers...)
	x.Started = noon.Add(after)
	s.Record(x, x.Request.Target, quota, "/reports-2024-2025-2026/{**rest}")
}

func (s *Sample) count(part string) (n int) {
	for _, r := range s.recent(noon) {
		if bytes.Contains(r.line[:], []byte(part)) {
			n++
		}
	}
	return n
}

func TestBusyRoutesDoNotDisplaceRareOnes(t *testing.T) {
	s, busy := new(Sample), new(Quota)
	for i := range 20_000 {
		at := time.Duration(i) * time.Second
		s.get(busy, at, fmt.Sprint("/busy/", i))
		s.get(nil, at, fmt.Sprint("/scan/", i))
		if i%100 == 0 {
			s.get(new(Quota), at, fmt.Sprint("/rare/", i))
		}
	}
	if rare, busy, all := s.count("/rare/"), s.count("/busy/"), s.count("/"); rare != 200 || busy < 1000 || all != sets*ways {
		t.Errorf("%d requests of 200 rare routes, %d of the busy route, %d in all", rare, busy, all)
	}
	if n := len(s.recent(noon.Add(2 * maxAge))); n != 0 {
		t.Errorf("%d requests have not expired", n)
	}
}

func TestRateLimits(t *testing.T) {
	s, first := new(Sample), new(Quota)
	for i := range 100 {
		s.get(first, 0, fmt.Sprint("/first/", i))
	}
	if n := s.count("/first/"); n != routeRate {
		t.Errorf("%d requests of one route in a second, want %d", n, routeRate)
	}
	for range totalRate {
		s.total.spend(uint32(noon.Unix()) + 1)
	}
	s.get(first, time.Second, "/again")
	s.get(new(Quota), time.Second, "/rare")
	if again, rare := s.count("/again"), s.count("/rare"); again != 0 || rare != 1 {
		t.Errorf("above the total rate: %d requests of a busy route and %d of a rare one, want 0 and 1", again, rare)
	}
}

func TestUnusualRequestForBusyURLStays(t *testing.T) {
	s := new(Sample)
	s.get(nil, 0, "/", "X-Beta: 1")
	for i := range 100 {
		s.get(nil, time.Duration(i)*time.Second, "/")
	}
	if all := s.recent(noon); len(all) != maxVariants || all[0].count != 1 {
		t.Errorf("%d requests, and the first has %d fields", len(all), all[0].count)
	}
}

func TestSecretsAreNotRecorded(t *testing.T) {
	for target, want := range map[string]string{
		"/a?key=hunter2":                          "/a",
		"/cart;session=hunter2/x":                 "/cart;aaaaaaa=aaaaaa0/x",
		"/reset/9f86d081884c7d65/x":               "/reset/0a00a000000a0a00/x",
		"/k/QmFzZVNpeHRZZmVy":                     "/k/AaAaAAAaaAAAAaAa",
		"/reports-2024-2025-2026/1":               "/reports-2024-2025-2026/1",
		"/shop.v1.OrderService/ListRecentEntries": "/shop.v1.OrderService/ListRecentEntries",
	} {
		s := new(Sample)
		s.get(nil, 0, target, "Authorization: hunter2", "Cookie: id=hunter2")
		r := s.recent(noon)[0]
		if got := string(bytes.TrimRight(r.line[:], "\x00")); got != "GET http://h"+want || r.fields[0].value != hash(nil) {
			t.Errorf("%s: recorded %s with %v", target, got, r.fields[0])
		}
	}
}

func typicalExchange() *exchange.Exchange {
	return newExchange("/shop/9f86d081884c7d659f86d081884c7d659f86d081?q=a%20b&page=2", "Accept: */*", "User-Agent: curl/8", "Cookie: a=1; b=2")
}

func TestRecordDoesNotAllocate(t *testing.T) {
	s, x := new(Sample), typicalExchange()
	if n := testing.AllocsPerRun(100, func() {
		x.Started = x.Started.Add(time.Second)
		s.Record(x, x.Request.Target, nil, "/shop/{id}")
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestConcurrentUse(t *testing.T) {
	s, quota := new(Sample), new(Quota)
	var clients sync.WaitGroup
	for client := range 4 {
		clients.Go(func() {
			for i := range 200 {
				s.get(quota, time.Duration(i)*time.Second, fmt.Sprintf("/%d/%d", client, i))
			}
			s.recent(noon)
		})
	}
	clients.Wait()
	if n := s.count("/"); n != quota.sampled {
		t.Errorf("the sample has %d requests, but the quota counts %d", n, quota.sampled)
	}
}

func FuzzRecord(f *testing.F) {
	f.Add("/a;b/%4?c=%4&%zz", "Cookie: a; =;")
	f.Add("/"+strings.Repeat("1", maxLine), "A: b")
	f.Add("/?"+strings.Repeat("a&", 2*maxFields), "")
	f.Fuzz(func(t *testing.T, target, line string) {
		var r request
		x := newExchange(target, line)
		if r.read(x, x.Request.Target, "") && strings.Contains(newDictionary().restore(&r).URL, "?") {
			t.Error("the query was recorded")
		}
		if string(x.Request.Target) != target {
			t.Errorf("the target was changed to %q", x.Request.Target)
		}
	})
}

func BenchmarkRecord(b *testing.B) {
	for name, step := range map[string]time.Duration{"skipped": 0, "recorded": time.Second} {
		b.Run(name, func(b *testing.B) {
			s, x := new(Sample), typicalExchange()
			b.ReportAllocs()
			for b.Loop() {
				x.Started = x.Started.Add(step)
				s.Record(x, x.Request.Target, nil, "/shop/{id}")
			}
		})
	}
}

package httpcache

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/purge"
)

func parseFields(lines string) (fields exchange.Fields) {
	for line := range strings.SplitSeq(lines, "\n") {
		name, value, _ := strings.Cut(line, ": ")
		fields.Add(name, []byte(value))
	}
	return fields
}

func TestLifetimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // it is midnight of 1 January 2000
		p := &Policy{spec: &spec.Cache{StaleIfError: spec.Duration(time.Hour)}}
		for lines, want := range map[string]string{ // age, lifetime, stale-while-revalidate, stale-if-error
			"Cache-Control: max-age=60":                                       "0s 1m0s 0s 1h0m0s",
			"Cache-Control: max-age=60, MAX-AGE=\"5\"\nAge: 3, 4":             "3s 5s 0s 1h0m0s",
			"Cache-Control: max-age=-1":                                       "0s 0s 0s 1h0m0s",
			"Cache-Control: a=\"s-maxage=9, b\", max-age=1, stale-if-error=0": "0s 1s 0s 0s",
			"Cache-Control: max-age=1, s-maxage=9, stale-while-revalidate=7":  "0s 9s 7s 0s",
			"Cache-Control: max-age=9, proxy-revalidate, stale-if-error=7":    "0s 9s 0s 0s",
			"Cache-Control: max-age=9, no-cache":                              "0s 0s 0s 0s",
			"Cache-Control: max-age=99999999999999999999999":                  "0s 720h0m0s 0s 0s",
			"Expires: Sat, 01 Jan 2000 00:01:00 GMT":                          "0s 1m0s 0s 1h0m0s",
			"Expires: 0\nLast-Modified: Fri, 31 Dec 1999 14:00:00 GMT":        "0s 0s 0s 1h0m0s",
			"Last-Modified: Fri, 31 Dec 1999 14:00:00 GMT":                    "0s 1h0m0s 0s 1h0m0s",
			"Last-Modified: Thu, 01 Jan 1970 00:00:00 GMT":                    "0s 24h0m0s 0s 1h0m0s",
			"Date: Fri, 31 Dec 1999 23:59:49 GMT\nCache-Control: max-age=20":  "10s 20s 0s 1h0m0s",
		} {
			e, _ := p.newEntry(200, parseFields(lines), 0, anonymous, "")
			if got := fmt.Sprint(e.initial, e.lifetime, e.whileRevalidate, e.ifError); got != want {
				t.Errorf("%q: got %s, want %s", lines, got, want)
			}
		}
	})
}

func TestEntriesLeaveTheCacheAndItsIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(1<<20, nil)
		defer c.Close()
		p, removed := c.NewPolicy(&spec.Cache{}, Route{ID: "r"}, nil), c.NewPolicy(&spec.Cache{}, Route{ID: "r"}, nil)
		go c.Run(t.Context(), func(string) *Policy { return p })
		put := func(path string, p *Policy, lifetime time.Duration) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.put(&entry{key: path, resource: resource{scope: p.scope, at: purge.Location{Path: path}, tags: []string{"tag"}}, status: 200, body: make([]byte, 10_000), received: time.Now(), lifetime: lifetime})
		}
		want := func(when string, least, most int) {
			t.Helper()
			if n, size := c.Usage(); n < least || n > most || size > 1<<19 || len(c.index.find("tag")) != n || len(c.index.first) != n+min(n, 1) {
				t.Errorf("%s: %d entries with %d bytes, and %d labels", when, n, size, len(c.index.first))
			}
		}
		for i := range 2000 {
			put(fmt.Sprint("/", i%1000), p, time.Hour)
		}
		want("when it is full", 44, 52)
		c.Purge(purge.Purge{Tag: "tag"})
		want("after a purge", 0, 0)
		put("/long", p, time.Hour)
		put("/short", p, time.Second)
		put("/old", removed, time.Hour)
		time.Sleep(sweepEvery + time.Second)
		want("after a sweep", 1, 1)
	})
}

// Whatever else a response says, a user's is stored only if it is marked as shareable, and never with its cookie.
func FuzzNewEntry(f *testing.F) {
	f.Add("Cache-Control: a=\"b\\\", public\", max-age=5\nSet-Cookie: a=b\nVary: a, b\nAge: 1")
	f.Fuzz(func(t *testing.T, lines string) {
		p := &Policy{spec: &spec.Cache{Lifetime: spec.Duration(time.Hour)}}
		e, why := p.newEntry(200, parseFields(lines), 0, identified, "")
		e.detach()
		lower := strings.ToLower(lines)
		if why == "" && !strings.Contains(lower, "public") && !strings.Contains(lower, "s-maxage") || e.fields.Has("Set-Cookie") || e.initial < 0 || e.lifetime < 0 {
			t.Errorf("got %+v", e)
		}
	})
}

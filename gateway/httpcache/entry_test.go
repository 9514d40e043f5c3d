package httpcache

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/httpcache/purge"
	"grapevine/gateway/spec"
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
		p := &Policy{spec: &spec.Cache{Lifetime: new(spec.Duration(time.Hour))}}
		e, why := p.newEntry(200, parseFields(lines), 0, identified, "")
		e.detach()
		lower := strings.ToLower(lines)
		if why == "" && !strings.Contains(lower, "public") && !strings.Contains(lower, "s-maxage") || e.fields.Has("Set-Cookie") || e.initial < 0 || e.lifetime < 0 {
			t.Errorf("got %+v", e)
		}
	})
}

func TestWhyAResponseIsNotStored(t *testing.T) {
	const (
		lasting, control = "Cache-Control: max-age=60", "Cache-Control: "
		useless, cookie  = "it has no lifetime left, and neither ETag nor Last-Modified", "it sets a cookie, and has no lifetime of its own"
		dated            = "Last-Modified: Fri, 31 Dec 1999 14:00:00 GMT"
	)
	p := &Policy{spec: &spec.Cache{PerCaller: true, CDNCacheControl: true}, Route: Route{FileHeader: "X-File"}}
	for _, c := range []struct {
		status      int
		who         audience
		lines, want string
	}{
		{200, anonymous, control + "no-store", "it has Cache-Control: no-store"},
		{200, anonymous, "CDN-" + control + "no-store", "it has CDN-Cache-Control: no-store"},
		{200, anonymous, "CDN-" + control + "no-store=?0, max-age=1", ""},
		{200, identified, control + "private", "it has Cache-Control: private, and perCaller needs a credential that the gateway knows"},
		{302, anonymous, `ETag: "a"`, "it has the status 302"},
		{302, anonymous, control + "public\n" + dated, ""},
		{302, anonymous, control + "s-maxage=1", ""},
		{101, anonymous, lasting, "it has the status 101"},
		{299, anonymous, lasting, ""},
		{299, anonymous, lasting + ", must-understand", "it has the status 299"},
		{200, anonymous, lasting + ", must-understand", ""},
		{200, anonymous, lasting + "\nVary: " + strings.Repeat("a, B, A, b, ", 9), ""},
		{200, anonymous, lasting + "\nCache-Tag: " + strings.Repeat("a ", 256), ""},
		{200, anonymous, lasting + "\nCache-Tag: " + strings.Repeat("a ", 257), "it has more than 256 tags"},
		{200, anonymous, lasting + "\nX-File: a", "it names a file to send"},
		{200, anonymous, lasting + "\nContent-Type: text/event-stream", "it is an event stream"},
		{200, identified, lasting, "the request has an identity, and the response has neither public nor s-maxage in Cache-Control"},
		{200, withCookie, dated, "the request has a cookie that is not in the key, and the response has no lifetime of its own"},
		{200, anonymous, dated + "\nSet-Cookie: a=b", cookie},
		{200, anonymous, dated + "\nSet-Cookie: sticky=b", ""},
		{200, anonymous, control + "public, max-age=0\nETag: \"a\"\nSet-Cookie: a=b", cookie},
		{200, anonymous, lasting + "\nAge: 60", useless},
		{200, anonymous, control + "max-age=1x", useless},
		{200, anonymous, control + `max-age="11`, useless},
		{200, anonymous, control + `max-age=11"`, useless},
		{200, anonymous, control + `max-age="`, useless},
		{200, anonymous, control + `a=\, max-age= 9`, ""},
		{200, anonymous, control + `a="\", no-store, ", max-age=9`, ""},
	} {
		if _, why := p.newEntry(c.status, parseFields(c.lines), 0, c.who, "sticky"); why != c.want {
			t.Errorf("%d %.80q: got %q, want %q", c.status, c.lines, why, c.want)
		}
	}
}

func TestNotModifiedUpdatesFieldsThatDontDescribeTheBytes(t *testing.T) {
	e := &entry{from: "d", fields: parseFields("Date: 1\nETag: 1\nLocation: 1\nVary: A\nKept: 1\nNew: 1")}
	for from, want := range map[string]string{
		"d": "[{ETag 1} {Vary A} {Kept 1} {Location 2} {New 2} {Vary B}]",
		"e": "[{ETag 1} {Location 1} {Vary A} {Kept 1} {New 2} {Vary B}]",
	} {
		if got := fmt.Sprintf("%s", e.updated(parseFields("ETag: 2\nLocation: 2\nVary: a, B\nNew: 2"), from)); got != want {
			t.Errorf("from %s: got %s, want %s", from, got, want)
		}
	}
}

func TestWeightHasAllThatAnEntryKeeps(t *testing.T) {
	text := strings.Repeat("x", 1000)
	for i, e := range []*entry{{key: text}, {body: make([]byte, 0, 1000)}, {fields: parseFields("A: " + text)}, {vary: []string{text}}} {
		if got := e.weight() - new(entry).weight(); got < 1000 || got > 1200 {
			t.Errorf("entry %d: 1000 bytes weigh %d", i, got)
		}
	}
}

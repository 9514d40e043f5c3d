package httpcache

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/httpcache/purge"
	"grapevine/gateway/spec"
)

func TestEachPeriodOfAResponseEndsOnTime(t *testing.T) {
	for _, c := range []struct {
		age                            time.Duration
		calls                          int
		served, maintenance, explained string
	}{
		{59, 0, "200 old [hit; ttl=1] hit", "hit; ttl=1; detail=maintenance hit", "hit: the stored response is fresh for another 1s => old"},
		{
			60, 1, "200 old [hit; ttl=-1; detail=stale-while-revalidate] stale", "hit; ttl=-1; detail=maintenance stale",
			"stale for 0s: the stored response is served while it is fetched again => old",
		},
		{
			70, 1, "200 old [fwd=stale; fwd-status=503; ttl=-11; detail=stale-if-error] stale", "hit; ttl=-11; detail=maintenance stale",
			"stale for 10s: the stored response is served if the backend fails",
		},
		{80, 1, "503 down [fwd=stale; fwd-status=503] miss", " ", "stale for 20s: the backend gets the request"},
	} {
		withSite(t, c.age, spec.Cache{}, func(s *site) {
			s.load("", fresh+", stale-while-revalidate=10, stale-if-error=20", "old")
			time.Sleep(c.age * time.Second)
			s.equal("explanation", s.explain("", false), c.explained)
			s.equal("covers a failure", s.stored("") == "old", c.age < 80)
			m := s.request("")
			s.equal("served in a maintenance", s.ServeStored(m.Exchange, "maintenance"), c.age < 80)
			s.equal("in a maintenance", fmt.Sprint(m.status(), " ", m.CacheResult()), c.maintenance)
			v := s.get("")
			s.wantPending(c.calls)
			for range c.calls {
				s.answer("503", "down")
			}
			v.want(c.served)
		})
	}
}

func TestRequestsThatBypassTheCache(t *testing.T) {
	for lines, why := range map[string]string{
		":method: POST":             "only GET and HEAD use it",
		":body: x":                  "the request has a body",
		":upgrade: websocket":       "the request is for a long-lived connection",
		"Accept: text/event-stream": "the request is for a long-lived connection",
		"Authorization: NTLM YQ==":  "the request authenticates its connection",
		"If-Match: *":               "the request has a condition for the backend",
		"If-Unmodified-Since: x":    "the request has a condition for the backend",
	} {
		withSite(t, lines, spec.Cache{}, func(s *site) {
			s.load("", public, "old")
			s.equal("explanation", s.explain(lines, false), "bypass: "+why)
			s.equal("served in a maintenance", s.ServeStored(s.request(lines).Exchange, "maintenance"), false)
			v := s.get(lines)
			s.answer(public, "new")
			if lines == ":method: POST" {
				v.want("200 new [fwd=method] bypass")
			} else {
				v.want("200 new [fwd=bypass] bypass")
			}
			s.get(":body: \nX-Note: NTLM YQ==").want("200 old [hit; ttl=60] hit")
		})
	}
}

func TestExplanationOfAMiss(t *testing.T) {
	const miss = "miss: this node has no response for the request"
	const named = "; the request's identity is in X-User"
	withSite(t, "", spec.Cache{}, func(s *site) {
		s.equal("nothing stored", s.explain("", false), miss)
		v := s.request("")
		v.OriginalHost, v.DryRun = nil, &exchange.DryRun{Steps: make([]exchange.StepReport, 1)}
		s.Explain(v.Exchange, false)
		s.equal("no host", v.DryRun.Steps[0].Note, miss+"; the host is in the key, so give a whole URL")
		s.load("", fresh, "old")
		s.equal("a user", s.explain("X-User: ann", false), miss+"; the stored one is not for requests with a cookie or an identity"+named)
		s.load("X-User: ann", private, "own")
		time.Sleep(3 * time.Second)
		s.equal("with a note", s.explain("X-User: ann", false), miss+"; 3s ago, a response was not stored because it has Cache-Control: private"+named)
	})
}

func TestExplanationNamesHeadersThatLookLikeCredentials(t *testing.T) {
	const want = "miss: this node has no response for the request; a header that looks like a credential (X-Xsrf-Token) " +
		"gets a copy for each value, unless the response has public or s-maxage in Cache-Control"
	for _, first := range []string{"", "X-Xsrf-Token: a"} {
		withSite(t, "", spec.Cache{}, func(s *site) {
			s.load(first, fresh, "old")
			s.equal("another value", s.explain("X-Xsrf-Token: b", false), want)
		})
		withSite(t, "", spec.Cache{}, func(s *site) {
			s.load(first, public, "old")
			s.equal("as advised", s.explain("X-Xsrf-Token: b", false), "hit: the stored response is fresh for another 1m0s => old")
		})
	}
}

// Requests for a URL whose response was not stored don't wait for each other, until one could have been stored.
func TestNoteEndsWithAStorableResponse(t *testing.T) {
	const large = fresh + "\n:length: 11"
	for _, c := range []struct {
		first, request, second string
		pause                  time.Duration
		calls                  int
	}{
		{private, "", fresh, 0, 1},
		{private, "", fresh + "\n:length: 10", 0, 1},
		{private, "", fresh + "\n:length: -1", 0, 1},
		{private, "", large, 0, 2},
		{private, "", private, time.Hour, 2},
		{private, "", fresh + "\n:trailer: 1", 0, 2},
		{private, "", fresh + "\n:reason: timeout", 0, 2},
		{private, ":method: HEAD", fresh, 0, 2},
		{private, "Range: bytes=0-0", "206\nCache-Control: max-age=60\nContent-Range: bytes 0-0/5", 0, 2},
		{large, "", fresh + "\n:length: 0", 0, 1},
		{large, "", fresh + "\n:length: -1", 10*time.Minute - 1, 2},
		{large, "", fresh + "\n:length: -1", 10 * time.Minute, 1},
	} {
		withSite(t, c, spec.Cache{MaxResponseBytes: 10}, func(s *site) {
			s.load("", c.first, "x")
			v := s.get(c.request)
			s.answer(c.second, "x")
			s.equal("result", fmt.Sprint(v.status(), " ", v.CacheResult()), "fwd=miss miss")
			s.wantPending(0)
			time.Sleep(c.pause)
			s.get("")
			s.get("")
			s.wantPending(c.calls)
		})
	}
}

func TestRangeThatMissesFetchesTheWholeIfThatCanBeStored(t *testing.T) {
	const part, first = "206\nCache-Control: max-age=60\nContent-Range: bytes 0-0/", "Range: bytes=0-0\nIf-Range: \"a\""
	for _, c := range []struct {
		request, head string
		calls         int
	}{
		{first, part + "10", 1},
		{first, fresh, 1},
		{first, fresh + "\nContent-Range: bytes 0-0/11", 1},
		{first, part + "11", 0},
		{first, part + "*", 0},
		{first, part + "10\nCache-Control: private", 0},
		{":method: HEAD", fresh, 0},
	} {
		withSite(t, c, spec.Cache{MaxResponseBytes: 10}, func(s *site) {
			for range 2 {
				s.get(c.request)
			}
			for _, call := range s.pending() {
				s.equal("the request is forwarded as it is", call.x.Request.Method == "HEAD" || call.x.Request.Fields.Has("Range"), true)
				s.answer(c.head, "0")
			}
			s.wantPending(c.calls)
			s.equal("retries", s.retries, c.calls)
			for range c.calls {
				s.equal("fields for the whole", len(s.answer(fresh, "0123456789").x.Request.Fields), 0)
				s.equal("stored", s.stored(""), "0123456789")
			}
		})
	}
	withSite(t, "stored meanwhile", spec.Cache{}, func(s *site) {
		s.get("")
		s.get(first)
		s.answer(fresh, "01")
		s.answer(part+"2", "0")
		s.wantPending(0)
	})
}

func TestRequestWaitsForOthersAtMostTwice(t *testing.T) {
	withSite(t, "", spec.Cache{}, func(s *site) {
		for range 5 {
			s.get("")
		}
		for range 2 {
			s.wantPending(1)
			s.cache.Purge(purge.Purge{})
			s.answer(fresh, "purged")
		}
		s.wantPending(3)
	})
}

func TestRequestsDontWaitForAResponseThatTheyCantUse(t *testing.T) {
	for _, head := range []string{"503", private, "200\nCache-Control: no-cache\nETag: \"a\""} {
		withSite(t, head, spec.Cache{}, func(s *site) {
			for range 3 {
				s.get("")
			}
			s.wantPending(1)
			s.stream(head, 1)
			s.wantPending(2)
		})
	}
	withSite(t, "a stale response covers only failures", spec.Cache{}, func(s *site) {
		s.load("", covered, "old")
		time.Sleep(time.Minute)
		first, second := s.get(""), s.get("")
		s.answer(private, "own")
		s.equal("the first client", first.read(9), "own")
		s.answer(private, "other")
		s.equal("the second client", second.read(9), "other")
	})
	withSite(t, "no lifetime", spec.Cache{}, func(s *site) {
		s.load("", "200\nCache-Control: no-cache\nETag: \"a\"", "x")
		s.get("")
		s.get("")
		s.wantPending(2)
	})
	withSite(t, "a note beside a stale response", spec.Cache{}, func(s *site) {
		s.load("Cookie: a=b", private, "own")
		s.load("", covered, "old")
		time.Sleep(time.Minute)
		v := s.get("Cookie: a=b")
		s.get("Cookie: a=b")
		s.wantPending(2)
		s.answer("500", "")
		v.want("200 old [fwd=stale; fwd-status=500; ttl=-1; detail=stale-if-error] stale")
	})
}

func TestRangesAndConditionsOfAStoredResponse(t *testing.T) {
	const (
		before, modified = "Fri, 31 Dec 1999 22:00:00 GMT", "Fri, 31 Dec 1999 23:00:00 GMT"
		now              = "Sat, 01 Jan 2000 00:00:00 GMT"
		dated            = tagged + "\nLast-Modified: " + modified
		since, ifRange   = "If-Modified-Since: ", "Range: bytes=1-1\nIf-Range: "
		whole, second    = "200 3  abc", "206 1 bytes 1-1/3 b"
		known            = "304 3  "
	)
	for _, c := range []struct{ head, request, want string }{
		{fresh, "Range: BYTES=1-1", second},
		{fresh, "Range: bytes=1-", "206 2 bytes 1-2/3 bc"},
		{fresh, "Range: bytes=-9", "206 3 bytes 0-2/3 abc"},
		{fresh, "Range: bytes=3-", "416 0 bytes */3 "},
		{fresh, "Range: bytes=1", whole},
		{fresh, "Range: bytes=2-1", whole},
		{fresh, "Range: items=1-1", whole},
		{fresh, "Range: bytes=-", whole},
		{fresh, "Range: bytes=-x", whole},
		{fresh, "Range: bytes=x-", whole},
		{fresh, "Range: bytes=x-1", whole},
		{fresh, "Range: bytes=0-x", whole},
		{fresh, ":method: HEAD\nRange: bytes=1-1", "200 3  "},
		{"404\nCache-Control: max-age=60", "Range: bytes=1-1\nIf-None-Match: *", "404 3  abc"},
		{fresh + "\nContent-Encoding: gzip", "Range: bytes=1-1", whole},
		{fresh + "\nContent-Encoding: gzip\nAccept-Ranges: bytes", "Range: bytes=1-1", second},
		{dated, ifRange + modified, second},
		{dated, ifRange + before, whole},
		{dated, ifRange + `W/"a"`, whole},
		{fresh, ifRange + "x", whole},
		{fresh + "\nLast-Modified: " + now, ifRange + now, whole}, // it may have changed again within that second
		{dated, since + modified, known},
		{dated, since + "Fri, 31 Dec 1999 23:30:00 GMT", known},
		{dated, since + before, whole},
		{dated, since + modified + "\nIf-None-Match: \"b\"", whole},
		{fresh, since + now, known},
		{fresh, since + modified, whole},
		{fresh + "\nLast-Modified: x", since + "x", known},
		{fresh + "\nLast-Modified: x", since + now, whole},
	} {
		withSite(t, c, spec.Cache{}, func(s *site) {
			s.load("", c.head+"\nContent-Digest: d\nContent-MD5: m", "abc")
			v := s.get(c.request)
			r := &v.Response
			s.equal("response", fmt.Sprintf("%d %d %s %s", r.Status, r.ContentLength, v.field("Content-Range"), v.read(9)), c.want)
			s.equal("has a digest of the whole", v.field("Content-Digest")+v.field("Content-MD5") != "", r.Status != 206 && r.Status != 416)
		})
	}
}

func TestStoredResponseWithoutContent(t *testing.T) {
	withSite(t, "", spec.Cache{}, func(s *site) {
		s.load("", fresh+"\n:length: -1", "")
		s.get("Range: bytes=0-").want("200  [hit; ttl=60] hit")
		v := s.get("/none")
		s.stream("204\nCache-Control: max-age=60", -1).end(errCut)
		s.equal("length and body", fmt.Sprint(v.Response.ContentLength, v.Response.Body), "0 <nil>")
	})
}

func TestHitHasNothingOfTheFirstClient(t *testing.T) {
	names := func(fields exchange.Fields) (all string) {
		for _, f := range fields {
			all += string(f.Name) + " "
		}
		return strings.TrimSpace(all)
	}
	withSite(t, "", spec.Cache{}, func(s *site) {
		first := s.get("")
		s.answer(fresh+"\n:phrase: Fine\nSet-Cookie: a=b\nSet-Cookie2: a=b\nRateLimit: 1\nAge: 5", "x")
		s.equal("the miss", names(first.Response.Fields), "Cache-Control Date Age Set-Cookie Set-Cookie2 RateLimit Cache-Status")
		time.Sleep(2 * time.Second)
		v := s.request("")
		v.Response.Trailers.Add("Left", nil)
		r := &v.start().Response
		s.equal("the hit", names(r.Fields)+names(r.Trailers), "Cache-Control Date Age Cache-Status")
		s.equal("age, phrase and origin", fmt.Sprintf("%s %s %s", v.field("Age"), r.Phrase(), r.StoredFrom), "7 Fine d")
	})
}

package httpcache

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/httpcache/purge"
	"grapevine/gateway/spec"
)

func TestOnlyAWholeBodyThatFitsIsStored(t *testing.T) {
	const broken = "its body was cut off, had trailers, or arrived while too many others did"
	for _, c := range []struct {
		limit, length, size int
		end                 error
		failure, why        string
	}{
		{10, 10, 10, io.EOF, "", ""},
		{10, 11, 11, io.EOF, "", tooLarge},
		{10, -1, 10, io.EOF, "", ""},
		{10, -1, 11, io.EOF, "", tooLarge},
		{10, -1, 99, io.EOF, "", tooLarge},
		{16 << 10, -1, 16 << 10, io.EOF, "", ""},
		{0, -1, 128 << 10, io.EOF, "", ""}, // an eighth of the cache
		{0, -1, 128<<10 + 1, io.EOF, "", tooLarge},
		{10, 4, 3, io.EOF, "unexpected EOF", broken},
		{10, 4, 3, errCut, "cut off", broken},
		{10, -1, 3, errCut, "cut off", broken},
		{10, -1, 99, errCut, "cut off", tooLarge},
	} {
		withSite(t, c, spec.Cache{MaxResponseBytes: spec.Size(c.limit)}, func(s *site) {
			v := s.get("")
			body, want := s.stream(fresh, c.length), strings.Repeat("x", c.size)
			body.send(want)
			body.end(c.end)
			failures := "<nil> <nil>"
			if c.failure != "" {
				want += "<" + c.failure + ">"
				failures = c.failure + " " + c.failure
			}
			s.equal("body", v.read(1<<20), want)
			v.finish()
			s.equal("errors of the fetch", fmt.Sprint(body.err, body.x.BodyErr), failures)
			s.equal("note", s.whyNot(""), c.why)
			s.equal("stored", s.stored("") != "", c.why == "")
		})
	}
	withSite(t, "longer than announced", spec.Cache{}, func(s *site) {
		v := s.get("")
		s.answer(fresh+"\n:length: 2", "abc")
		v.want("200 ab<the body is longer than its Content-Length> [fwd=miss; stored] miss")
	})
	withSite(t, "the last part comes with the end", spec.Cache{}, func(s *site) {
		v := s.get("")
		s.answerWith(func(x *exchange.Exchange) {
			setHead(x, fresh, 3)
			x.Response.Body = io.NopCloser(iotest.DataErrReader(strings.NewReader("abc")))
		})
		v.want("200 abc [fwd=miss; stored] miss")
	})
	withSite(t, "announced trailers", spec.Cache{}, func(s *site) {
		s.load("", fresh+"\n:trailer: 1", "x")
		s.equal("note", s.whyNot(""), "it has trailers")
	})
	withSite(t, "no spare capacity", spec.Cache{}, func(s *site) {
		s.load("", fresh+"\n:length: -1", "x")
		_, size := s.cache.Usage()
		s.equal("is small", size < 1<<10, true)
	})
}

func TestBodyWithoutAClientMayTakeAMinute(t *testing.T) {
	for _, c := range []struct {
		pause  time.Duration
		leaves bool
		want   error
	}{{time.Minute, true, nil}, {time.Minute + 1, true, errUnattended}, {time.Hour, false, nil}} {
		withSite(t, c, spec.Cache{}, func(s *site) {
			v := s.get("")
			body := s.stream("200\nCache-Control: max-age=9999", 2)
			if c.leaves {
				v.finish()
			}
			time.Sleep(c.pause)
			body.send("a")
			body.send("b")
			body.end(io.EOF)
			s.equal("end", body.err, c.want)
			s.equal("stored", s.stored("") == "ab", c.want == nil)
		})
	}
	for _, read := range []int64{0, 12} {
		withSite(t, "too large", spec.Cache{MaxResponseBytes: 10}, func(s *site) {
			v := s.get("")
			body := s.stream(fresh, -1)
			body.send("0123456789ab")
			v.read(read)
			v.finish()
			body.send("c")
			s.equal("end", body.err, errUnattended)
		})
	}
}

func TestBodiesInTransitShareAQuarterOfTheCache(t *testing.T) {
	const busy = "too many other responses were being fetched"
	occupy := func(s *site, sizes ...int) {
		for i, size := range sizes {
			s.get(fmt.Sprint("/", i))
			s.stream(fresh, size)
		}
	}
	withSite(t, "known lengths", spec.Cache{}, func(s *site) {
		s.load("", tagged, "old")
		time.Sleep(time.Minute)
		occupy(s, 128<<10, 128<<10)
		s.load("/empty", fresh, "")
		s.load("/one", fresh, "x")
		s.load("", "304", "")
		s.equal("notes", s.whyNot("/1")+s.whyNot("/empty")+s.whyNot("")+","+s.whyNot("/one"), ","+busy)
	})
	withSite(t, "a body that outgrows the rest", spec.Cache{}, func(s *site) {
		occupy(s, 128<<10, 100<<10)
		v, body := s.get(""), strings.Repeat("x", 20<<10)
		s.answer(fresh+"\n:length: -1", body)
		v.want("200 " + body + " [fwd=miss; stored] miss")
		s.equal("stored", s.stored(""), "")
	})
	withSite(t, "slow clients", spec.Cache{}, func(s *site) {
		large := strings.Repeat("x", 128<<10)
		wantHeld := func(n int) {
			t.Helper()
			synctest.Wait()
			s.equal("pinned", s.cache.pinned.Load(), int64(n))
		}
		s.load("/hit", tagged, large)
		time.Sleep(time.Minute)
		s.load("/hit", "304", "")
		hit, again := s.get("/hit"), s.get("/hit")
		miss := s.get("/miss")
		body := s.stream(fresh, len(large))
		body.send(large)
		body.end(io.EOF)
		s.load("/small", fresh, large[:64<<10])
		s.get("/small")
		wantHeld(0)
		s.cache.Purge(purge.Purge{})
		wantHeld(256 << 10)
		s.load("/small", fresh, large[:64<<10])
		s.load("/large", fresh, large[:64<<10+1])
		s.equal("notes", s.whyNot("/small")+","+s.whyNot("/large"), ","+busy)
		hit.finish()
		wantHeld(256 << 10)
		again.finish()
		wantHeld(128 << 10)
		miss.finish()
		wantHeld(0)
	})
}

func TestClientThatFallsBehindContinuesOnlyWithTheSameResponse(t *testing.T) {
	const whole, head = "abcdefghijklmnopqrstuvwxyz", "\nETag: \"a\"\nContent-Type: t\nContent-Encoding: gzip"
	changed := "<" + errChanged.Error() + ">"
	for _, c := range []struct{ head, body, want string }{
		{"200" + head, whole, whole[2:]},
		{"200" + head, "aB" + whole[2:], changed},
		{"200" + head, "a", changed},
		{"200" + head, "", changed},
		{"203" + head, whole, changed},
		{"200\n:reason: timeout" + head, whole, changed},
		{"200\nETag: \"b\"" + head, whole, changed},
		{"200\nContent-Type: u" + head, whole, changed},
		{"200\nContent-Encoding: br" + head, whole, changed},
	} {
		withSite(t, c, spec.Cache{MaxResponseBytes: 10}, func(s *site) {
			fast, slow := s.get("Accept-Encoding: gzip"), s.get("Accept-Encoding: gzip, br")
			s.answer(fresh+"\n:length: -1"+head, whole)
			slow.read(2)
			start := time.Now()
			s.equal("the fast client", fast.read(99), whole)
			s.equal("its delay", time.Since(start), 200*time.Millisecond)
			rest := make(chan string, 1)
			go func() { rest <- slow.read(99) }()
			second := s.answer(c.head, c.body)
			s.equal("the slow client", <-rest, c.want)
			s.equal("codings and retries", fmt.Sprintf("%s %d", second.x.Request.Fields.Get("Accept-Encoding"), s.retries), "gzip 1")
			if c.want == changed {
				s.equal("a further read", slow.read(1), changed)
			}
		})
	}
}

func TestWindowKeepsReadersInItsSecondHalf(t *testing.T) {
	const large = 128 << 10
	for _, c := range []struct {
		size, unread int // by the slower of two readers
		waits        time.Duration
		kept, buffer int
	}{
		{100, 50, 0, 50, 100},
		{100, 51, maxTimeout, 0, 100},
		{large, 1, 0, 1, large},
		{large, large, maxTimeout, 0, smallBody},
	} {
		withSite(t, c, spec.Cache{}, func(s *site) {
			var w stream
			fast, slow := int64(c.size), int64(c.size-c.unread)
			data := make([]byte, c.size)
			w.join(&fast)
			w.join(&slow)
			w.publish(data, nil)
			w.seal(s.cache.newUsers(data))
			start := time.Now()
			data, err := w.slide(context.Background())
			s.equal("wait, length, capacity and error", fmt.Sprint(time.Since(start), len(data), cap(data), err), fmt.Sprint(c.waits, c.kept, c.buffer, nil))
			s.equal("counts as pinned", s.cache.pinned.Load() > 0, c.buffer > smallBody)
			n, err := w.read(context.Background(), nil, &slow)
			s.equal("is behind", n == 0 && err == errBehind, c.kept == 0)
			w.leave(&fast)
			w.leave(&slow)
		})
	}
}

func TestWaitingForABodyEndsWithTheClientOrTheCache(t *testing.T) {
	withSite(t, "", spec.Cache{MaxResponseBytes: 10}, func(s *site) {
		gone, paused := s.get(""), s.get("")
		body := s.stream(fresh, -1)
		gone.leave()
		s.equal("a client that has left", gone.read(1), "<context canceled>")
		body.send("0123456789ab")
		start := time.Now()
		s.cache.Close()
		s.equal("the fetch has ended at once", body.finished && time.Since(start) == 0, true)
		s.equal("a paused client", paused.read(99), "0123456789a<context canceled>")
	})
}

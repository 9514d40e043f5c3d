package httpcache

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/httpcache/purge"
	"grapevine/gateway/spec"
	"grapevine/internal/base/notify"
)

func TestPurgeSelectsStoredAndArrivingResponsesAlike(t *testing.T) {
	pages := []string{"/a", "/a?x=%40&key=1", "/b?x=@", "/d/e%40", "/a\n:host: i.test\nX-Forwarded-Host: j.test, [", "/a?x=%zz"}
	for p, want := range map[purge.Purge]string{
		{URL: "/a"}: "04", {URL: "/a?key=2&&x=@"}: "1", {URL: "/a?x=%zz"}: "5", {URL: "http://j.test/a"}: "4", {URL: "/d/e@"}: "3", {Prefix: "http://i.test"}: "4",
		{Prefix: "/d/"}: "3", {Prefix: "/e/"}: "", {URL: "/d/#*"}: "3", {URL: "/a/#*"}: "04", {URL: "invalid"}: "012345", {URL: "invalid", Tag: "x"}: "012345",
		{Tag: "t2"}: "2", {Route: "R"}: "012345", {Route: "s"}: "", {Only: "gateway/routes/s"}: "", {Tag: "t2", Only: "gateway/routes/s"}: "",
	} {
		for _, moment := range []string{"before the head", "before the body", "stored"} {
			withSite(t, fmt.Sprintf("%#v %s", p, moment)[11:], spec.Cache{}, func(s *site) {
				s.configure(spec.Cache{}, Route{KeyQuery: "key"})
				purgeIf := func(now string) {
					if now == moment {
						s.cache.Purge(p)
					}
				}
				first := s.get(pages[0])
				for _, page := range pages[1:] {
					s.get(page)
				}
				purgeIf("before the head")
				var bodies []*feed
				for i := range pages {
					bodies = append(bodies, s.stream(fmt.Sprint(fresh, "\nCache-Tag: all\tt", i), 1))
				}
				purgeIf("before the body")
				for _, body := range bodies {
					body.send("x")
					body.end(io.EOF)
				}
				purgeIf("stored")
				s.equal("its client still gets the response", first.read(9), "x")
				removed := ""
				for i, page := range pages {
					if s.stored(page) == "" {
						removed += fmt.Sprint(i)
					}
				}
				s.equal("removed", removed, want)
			})
		}
	}
}

func TestFetchRemembers256PurgedTags(t *testing.T) {
	for n, want := range map[int]string{256: "x", 257: ""} {
		withSite(t, n, spec.Cache{}, func(s *site) {
			s.get("")
			for i := range n {
				s.cache.Purge(purge.Purge{Tag: fmt.Sprint(i)})
			}
			s.answer(fresh, "x")
			s.equal("stored", s.stored(""), want)
		})
	}
}

func TestWriteRemovesWhatItHasChanged(t *testing.T) {
	const put, copies = ":method: PUT\n", ":method: COPY\n"
	for _, c := range []struct{ request, head, want string }{
		{put, "399", "/a"},
		{put, "400", ""},
		{put, "0", ""},
		{put + "/a?x=1#*", "200", "/a?x=1"},
		{put + "/%zz", "200", ""},
		{":method: OPTIONS", "200\nLocation: /b", ""},
		{put, "201\nLocation: /a\nContent-Location: b", "/a /b"},
		{put, "201\nLocation: http://i.test/b\nContent-Location: http://[", "/a"},
		{put, "201\nLocation: mailto:a", "/a"},
		{put + "Depth: 1\nDestination: /b", "204", "/a"},
		{":method: DELETE", "204", "/a"},
		{":method: DELETE\nDepth: infinity", "204", "/a /a/#*"},
		{":method: DELETE\n/", "204", "/"},
		{":method: MOVE\nDestination: /b", "207", "/a /b /b/#* /a/#*"},
		{copies + "/p/a\n:forwarded: /q/a\nDestination: /q/b", "200", "/p/a /q/b /p/b"},
		{copies + "/p/a\n:forwarded: /q/a\nDestination: /qq", "200", "/p/a /qq"},
		{copies + "/a\n:forwarded: /q/a/\nDestination: /q", "200", "/a /q /"},
	} {
		for _, all := range []bool{true, false} {
			withSite(t, c, spec.Cache{InvalidateAllNodes: all}, func(s *site) {
				var removed []string
				s.cache.OnInvalidation(func(url string) { removed = append(removed, strings.TrimPrefix(url, "http://h.test")) })
				s.load("", fresh, "old")
				x := s.request(c.request).Exchange
				s.InvalidateOwn(x) // without an attempt
				setHead(x, c.head, 0)
				s.InvalidateOwn(x)
				s.InvalidateOthers(x)
				s.equal("removed here", s.stored("") == "", slices.Contains(strings.Fields(c.want), "/a"))
				if all {
					s.equal("for other nodes", strings.Join(removed, " "), c.want)
				} else {
					s.equal("for other nodes", len(removed), 0)
				}
			})
		}
	}
}

func TestSweepKeepsOnlyWhatCanBeUsed(t *testing.T) {
	withSite(t, "", spec.Cache{}, func(s *site) {
		want := func(when string, n int) {
			t.Helper()
			entries, _ := s.cache.Usage()
			s.equal(when, entries, n)
		}
		for i, head := range []string{fresh, tagged, fresh + "\nLast-Modified: Fri, 31 Dec 1999 22:00:00 GMT", fresh + ", stale-if-error=1", private, tagged + "\nVary: A"} {
			s.load(fmt.Sprint("/", i), head, "x")
		}
		removal := time.Now().Add(2 * time.Minute)
		go s.cache.Run(s.t.Context(), func(string) *Policy {
			if time.Now().Before(removal) {
				return s.Policy
			}
			return nil
		})
		time.Sleep(time.Minute + time.Second)
		want("after the lifetime, with an entry for Vary", 6)
		time.Sleep(time.Minute)
		want("without the route", 0)
	})
}

func TestUnusedCacheIsEmpty(t *testing.T) {
	c := New(0, nil)
	c.Purge(purge.Purge{})
	if entries, size := c.Usage(); entries != 0 || size != 0 || notify.IsClosed(c.Used()) {
		t.Errorf("got %d entries with %d bytes, used: %t", entries, size, notify.IsClosed(c.Used()))
	}
}

func TestIndexForgetsEntriesInAnyOrder(t *testing.T) {
	for _, order := range []string{"012", "021", "102", "120", "201", "210"} {
		withSite(t, order, spec.Cache{}, func(s *site) {
			for i := range 3 {
				s.load(fmt.Sprint("/d/", i), fresh+"\nCache-Tag: t", "x")
			}
			for i, page := range order {
				s.equal("has members", s.cache.index.mayHaveBelow("/d/"), true)
				s.cache.Purge(purge.Purge{URL: "/d/" + string(page)})
				s.equal("with the tag", len(s.cache.index.find("t")), 2-i)
			}
			s.equal("has members", s.cache.index.mayHaveBelow("/d/"), false)
		})
	}
}

func TestPurgeIgnoresMalformedParametersThatTheKeyIgnores(t *testing.T) {
	pages := map[string]string{"/p": "", "/p?utm_campaign=50%off": "", "/p?utm_a=1;2&utm_%zz": "", "/p?id=1&utm_campaign=50%off": "x"}
	for _, url := range []string{"/p", "/p?utm_source=10%"} {
		withSite(t, url, spec.Cache{IgnoreQuery: []string{"utm_*"}}, func(s *site) {
			for page := range pages {
				s.get(page)
				body := s.stream(fresh, 1)
				body.send("x")
				body.end(io.EOF)
				s.equal(page, s.stored(page), "x")
			}
			s.cache.Purge(purge.Purge{URL: url})
			for page, want := range pages {
				s.equal(page, s.stored(page), want)
			}
		})
	}
}

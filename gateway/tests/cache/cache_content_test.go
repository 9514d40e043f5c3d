package cache_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
)

func TestStoredRedirectHasItsPathRestored(t *testing.T) {
	s := startCached(t, `"cache":"on"`)
	s.Put("gateway/routes/r", fmt.Sprintf(`{"path":"/app/{**rest}","pathRemovePrefix":"/app","backends":[%q],"cache":"on","transforms":{"restorePaths":true}}`, s.backend))
	for _, status := range []string{"stored", "hit"} {
		if a := s.want("1", status, "/app/docs", fresh, "Status: 301", "Set-Location: "+s.backend+"/docs/"); a.Header.Get("Location") != "/app/docs/" {
			t.Errorf("%s: Location is %q", status, a.Header.Get("Location"))
		}
	}
}

func TestWithdrawnPageEndsForAllVisitors(t *testing.T) {
	for _, response := range [][]string{{"Status: 404"}, {"Status: 403"}, {"Set-Cache-Control: private"}} {
		s := startCached(t, `"cache":{"staleIfError":"1h"}`)
		s.want("1", "stored", "/", fresh, aged)
		s.want("2", "fwd=stale", "/", append(response, "Cookie: stats=1")...)
		s.want("3", "fwd=miss", "/", "Status: 503")
	}
}

func TestNotModifiedWithAnotherTagRenewsNothing(t *testing.T) {
	const modified = "Set-Last-Modified: Mon, 01 Jan 2024 00:00:00 GMT"
	s := startCached(t, `"cache":"on"`)
	s.use(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Header.Get("If-Modified-Since") == "" {
			return true
		}
		w.WriteHeader(http.StatusNotModified)
		return false
	})
	s.want("1", "stored", "/", fresh, aged, modified, `Set-ETag: "old"`)
	s.want("1", "fwd-status=304", "/", fresh, aged, `Set-ETag: W/"old"`)
	s.want("4", "fwd=stale; fwd-status=200; stored", "/", fresh, modified, `Set-ETag: "new"`)
	s.want("4", "hit", "/")
}

func TestContradictedResponseEndsEvenIfItsRefetchFails(t *testing.T) {
	s := startCached(t, `"cache":"on"`)
	s.want("1", "stored", "/", fresh, aged, `Set-ETag: "old"`)
	s.use(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Header.Get("If-None-Match") != "" {
			w.WriteHeader(http.StatusNotModified)
		} else {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		return false
	})
	if a := s.Get("/", fresh, `Set-ETag: "new"`); a.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("got %d %q, want the 503 of the second fetch", a.StatusCode, a.Body)
	}
}

func TestWithdrawnPageEndsInAllCodings(t *testing.T) {
	s := startCached(t, `"cache":{"staleIfError":"1h"}`)
	s.want("1", "stored", "/", fresh, aged, "Accept-Encoding: gzip, br", "Set-Content-Encoding: br")
	s.want("2", "stored", "/", fresh, aged, "Accept-Encoding: gzip", "Set-Content-Encoding: gzip")
	s.want("3", "fwd=stale", "/", "Accept-Encoding: gzip, br", "Status: 404", "Set-Cache-Control: no-store")
	s.want("4", "fwd=miss", "/", "Accept-Encoding: gzip, br", "Status: 503")
}

func TestClientsThatAcceptGzipShareAResponse(t *testing.T) {
	s := startCached(t, `"cache":"on"`)
	s.want("1", "stored", "/", fresh, "Accept-Encoding: gzip, deflate, br, zstd", "Set-Content-Encoding: gzip")
	s.want("1", "hit", "/", "Accept-Encoding: gzip, deflate, br")
	s.want("2", "stored", "/", fresh, "Accept-Encoding: gzip;q=0, br", "Set-Content-Encoding: br")

	s.want("3", "stored", "/br", fresh, "Accept-Encoding: gzip, br", "Set-Content-Encoding: br")
	s.want("3", "hit", "/br", "Accept-Encoding: br, zstd, gzip")
	s.want("4", "stored", "/br", fresh, "Accept-Encoding: gzip, deflate", "Set-Content-Encoding: gzip")
}

func TestLifetimeOfARouteBeginsWithTheResponse(t *testing.T) {
	s := startCached(t, `"cache":{"lifetime":"1h"}`)
	const longAgo = "Set-Date: Tue, 01 Jul 1997 10:00:00 GMT"
	s.want("1", "stored", "/", longAgo)
	s.want("1", "hit", "/", longAgo)
	s.want("2", "fwd=miss", "/aged", aged)
	s.want("3", "fwd=miss", "/aged", aged)
}

func TestCDNCacheControl(t *testing.T) {
	s := startCached(t, `"cache":"on"`)
	for i, c := range []struct {
		cache, control, targeted string
		hit                      bool
	}{
		{`"on"`, "no-store", "max-age=60", false},
		{`{"cdnCacheControl":true}`, "no-store", "max-age=60", true},
		{`{"cdnCacheControl":true}`, "max-age=60", "private", false},
		{`{"cdnCacheControl":true}`, "no-store", "max-age=60, &", false},
		{`{"cdnCacheControl":true}`, "max-age=60", `max-age="0"`, true},
	} {
		s.setRoute(`"cache":` + c.cache)
		target := fmt.Sprint("/", i)
		first := s.Get(target, "Set-Cache-Control: "+c.control, "Set-CDN-Cache-Control: "+c.targeted)
		if hit := s.Get(target).Body == first.Body; hit != c.hit {
			t.Errorf("%+v: hit is %v", c, hit)
		}
	}
}

func TestLimitsOfACacheKey(t *testing.T) {
	s := startCached(t, `"cache":{"headers":["X-Long"]}`)
	s.want("1", "fwd=bypass", "/", fresh, "X-Long: "+strings.Repeat("a", 16<<10))
	const sixteen = "a,b,c,d,e,f,g,h,i,j,k,l,m,n,o,p"
	s.want("2", "stored", "/16", fresh, "Set-Vary: "+sixteen)
	s.want("3", "fwd=miss", "/17", fresh, "Set-Vary: q,"+sixteen)
	s.wantExplained("more than 16 names", "/17")
}

func TestPausedClientsHoldLimitedMemory(t *testing.T) {
	const size, clients = 4 << 20, 60
	body := strings.Repeat("x", size/10)
	s := startCachedIn(gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Static: gatewaytest.Parse(t, ""), CacheSize: size}), `"cache":"on"`)
	s.use(func(w http.ResponseWriter, _ *http.Request) bool {
		w.Header().Set("Content-Length", fmt.Sprint(len(body)))
		io.WriteString(w, body)
		return false
	})
	var paused []*waiter
	buffered := 0
	for i := range clients {
		w := s.begin(fmt.Sprint("/", i), fresh)
		w.read(int64(len(body) - 1))
		paused = append(paused, w)
		if strings.Contains(string(w.x.Response.Fields.Get("Cache-Status")), "stored") {
			buffered += len(body)
			s.Get(fmt.Sprint("/", i), "Range: bytes=0-0") // waits until the response is stored
		}
	}
	if buffered == 0 || buffered > size {
		t.Errorf("%d clients hold %d bytes in a cache of %d", clients, buffered, size)
	}
	for _, w := range paused {
		if rest := w.read(2); rest != "x" {
			t.Errorf("the rest of a body: %q", rest)
		}
		w.finish()
	}
	s.want(body, "stored", "/later", fresh)
}

func TestPausedClientDelaysNoOther(t *testing.T) {
	for _, changes := range []bool{false, true} {
		s := startCached(t, `"cache":{"maxResponseBytes":"20KB"}`)
		large, resumed := strings.Repeat("0123456789", 30_000), make(chan struct{})
		s.use(func(w http.ResponseWriter, _ *http.Request) bool {
			<-resumed
			if changes && s.requests.Load() > 1 {
				io.WriteString(w, "new")
			}
			io.WriteString(w, large)
			return false
		})
		slow, fast := s.begin("/", fresh), s.begin("/", fresh)
		close(resumed)
		begun := slow.read(10)
		if got := fast.read(1 << 20); got != large {
			t.Errorf("the fast client got %d bytes", len(got))
		}
		if got := begun + slow.read(1<<20); changes && !strings.Contains(got, "another result") || !changes && got != large {
			t.Errorf("content changes: %t; the slow client got %d bytes: %.200q", changes, len(got), got)
		}
	}
}

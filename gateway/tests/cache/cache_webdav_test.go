package cache_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/httpcache/purge"
)

func TestAWriteInvalidatesIfItsClientLeaves(t *testing.T) {
	s := startCached(t, `"cache":{"invalidateAllNodes":true}`)
	removed := make(chan string, 2)
	s.Gateway.OnCacheInvalidation(func(url string) { removed <- url })
	s.want("1", "stored", "/a", fresh)
	conn, err := net.Dial("tcp", s.Address)
	gatewaytest.MustSucceed(t, err)
	s.use(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodDelete {
			conn.Close()
			<-r.Context().Done()
		}
		return true
	})
	io.WriteString(conn, "DELETE /a HTTP/1.1\r\nHost: gateway.test\r\n\r\n")
	<-removed
	s.want("3", "fwd=miss", "/a", fresh)
}

func TestMoveAndCopyInvalidate(t *testing.T) {
	const removes, rewrites = `"pathRemovePrefix":"/dav",`, `"rewrite":{"regex":"^/dav","to":"/srv/files"},`
	stored := []string{"/dav/a", "/dav/a/", "/dav/a/x/y?v=1", "/dav/ab", "/dav/b", "/dav/b/x"}
	for _, tt := range []struct{ route, method, target, destination, status, want string }{
		{"", "MOVE", "/dav/b", "http://gateway.test/dav/a", "201", "/dav/a /dav/a/ /dav/a/x/y?v=1 /dav/b /dav/b/x"},
		{"", "COPY", "/dav/c/", "https://GATEWAY.test:443/dav/%61/", "204", "/dav/a /dav/a/ /dav/a/x/y?v=1"},
		{"", "COPY", "/dav/b", "/dav/ab", "207", "/dav/ab /dav/b"},
		{"", "MOVE", "/dav/b", "/dav/a", "200", "/dav/a /dav/b"},
		{"", "MOVE", "/dav/b", "/dav/a", "412", ""},
		{"", "COPY", "/dav/c", "http://other.test/dav/a", "201", ""},
		{"", "COPY", "/dav/c", "/", "201", ""},
		{"", "COPY", "/dav/c", "http://[", "201", ""},
		{"", "COPY", "/dav/c", "https://public.test/dav/b", "201", "/dav/b /dav/b/x"},
		{"", "PROPFIND", "/dav/a", "/", "207", ""},
		{"", "POST", "/dav/c", "/dav/a", "201", ""},
		{"", "DELETE", "/dav/a/", "/", "204", "/dav/a /dav/a/ /dav/a/x/y?v=1"},
		{"", "DELETE", "/dav/a/", "/", "200", "/dav/a/"},
		{"", "DELETE", "/dav/a", "/", "204", "/dav/a"},
		{removes, "COPY", "/dav/c", "/dav/b", "201", "/dav/b /dav/b/x"},
		{removes, "COPY", "/dav/c", "/b", "201", "/dav/b /dav/b/x"},
		{rewrites, "COPY", "/dav/c", "/srv/files/b", "201", "/dav/b /dav/b/x"},
		{rewrites, "COPY", "/dav/c", "/b", "201", ""},
	} {
		t.Run(fmt.Sprint(tt), func(t *testing.T) {
			writer, other := startCached(t, `"cache":"on"`), startCached(t, `"cache":"on"`)
			nodes := []*cachedSite{writer, other}
			for _, s := range nodes {
				s.Put("gateway/config/headers", `{"trustedProxies":["loopback"]}`)
				s.Put("gateway/routes/r", fmt.Sprintf(`{"path":"/dav/{**rest}",%s"backends":[%q],"cache":{"invalidateAllNodes":true}}`, tt.route, s.backend))
				for _, target := range stored {
					s.Get(target, fresh)
				}
			}
			writer.Gateway.OnCacheInvalidation(func(url string) { other.Gateway.PurgeCache(purge.Purge{URL: url}) })
			writer.Ask(tt.method, tt.target, "X-Forwarded-Host: public.test", "Destination: "+tt.destination, "Status: "+tt.status)
			for i, s := range nodes {
				removed := slices.DeleteFunc(slices.Clone(stored), func(target string) bool {
					return !strings.Contains(s.Get(target).Header.Get("Cache-Status"), "fwd=")
				})
				if got := strings.Join(removed, " "); got != tt.want {
					t.Errorf("node %d has removed %q, want %q", i, got, tt.want)
				}
			}
		})
	}
}

package gateway_test

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"grapevine/internal/base/localproxy"

	"grapevine/gateway"
)

// kindsOfBackends returns a function for each kind of backend. It starts a gateway whose cluster "shop" has one such
// backend with this handler.
func kindsOfBackends(handler http.HandlerFunc) map[string]func(*testing.T) *fixture {
	with := func(t *testing.T, cluster string) *fixture {
		f := start(t, "")
		f.put("gateway/clusters/shop", cluster)
		return f
	}
	return map[string]func(*testing.T) *fixture{
		"http": func(t *testing.T) *fixture { return with(t, `{"destinations":{"a":"`+serve(t, handler)+`"}}`) },
		"h2c": func(t *testing.T) *fixture {
			return with(t, `{"http2":"on","destinations":{"a":"`+serveHTTP2(t, handler)+`"}}`)
		},
		"https": func(t *testing.T) *fixture {
			b := newTLSBackend(t, handler)
			return with(t, b.cluster(b.pinned()))
		},
		"h2": func(t *testing.T) *fixture {
			server := httptest.NewUnstartedServer(handler)
			server.EnableHTTP2, server.TLS = true, &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
			server.StartTLS()
			t.Cleanup(server.Close)
			b := &tlsBackend{url: server.URL, pin: fmt.Sprintf("%x", sha256.Sum256(server.Certificate().Raw))}
			return with(t, b.cluster(b.pinned()))
		},
		"tunnel": func(t *testing.T) *fixture {
			program, err := url.Parse(serve(t, handler))
			if err != nil {
				t.Fatal(err)
			}
			proxy := localproxy.New(program, "shop", slog.New(slog.DiscardHandler))
			server := httptest.NewUnstartedServer(proxy)
			server.Config.Protocols = onlyHTTP2()
			server.Config.Protocols.SetHTTP1(true)
			server.Config.ConnContext, server.Config.ConnState = proxy.ConnContext, proxy.ConnState
			server.Start()
			t.Cleanup(server.Close)
			a := startWithTunnel(t, dialFunc(func() (net.Conn, error) { return net.Dial("tcp", server.Listener.Addr().String()) }))
			a.put("gateway/clusters/shop", `{}`)
			return a.fixture
		},
	}
}

func TestBackendsReceiveTheMatchedTarget(t *testing.T) {
	absolute := regexp.MustCompile(`^https?://gateway\.test`)
	for kind, begin := range kindsOfBackends(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Host+" "+r.RequestURI) }) {
		t.Run(kind, func(t *testing.T) {
			f := begin(t)
			const rest = `"cluster":"shop","pathPolicy":{"allow":["encodedSlash"],"keep":["emptySegment"]}}`
			f.put("gateway/routes/all", `{"path":"/{**r}",`+rest)
			f.put("gateway/routes/cut", `{"path":"/cut/{**r}","pathRemovePrefix":"/cut",`+rest)
			for _, target := range []string{"//public/admin", "//", "///a", "//a?", "//a%2Fb/%7e?x=%zz;y&|", "//user@host:1/a", "/a//b", "/a|b"} {
				for _, prefix := range []string{"", "/cut"} {
					if got := f.get(prefix + target).body; got != "gateway.test "+target {
						t.Errorf("%s: the backend got %s", prefix+target, got)
					}
				}
			}
			const unescaped = `//a|"b%2Fc?d`
			host, got, _ := strings.Cut(f.get(unescaped).body, " ")
			if host != "gateway.test" || absolute.ReplaceAllString(got, "") != unescaped {
				t.Errorf("%s: the backend got %s at %s", unescaped, got, host)
			}
		})
	}
}

func TestTargetsAboveASCII(t *testing.T) {
	f := start(t, "")
	f.put("gateway/routes/r", `{"path":"/%C3%BC","query":[{"name":"q","value":"ü"}],"respond":{"status":204}}`)
	for version, send := range f.protocols(t) {
		if got := send([]string{":method: GET", ":scheme: https", ":authority: gateway.test", ":path: /ü?q=ü"}, nil); got != "204" {
			t.Errorf("HTTP/%s: got %s, want 204", version, got)
		}
	}
	if e, err := f.gateway.Table().Explain(gateway.Question{URL: "/ü?q=ü"}); err != nil || e.Route != "r" || e.Path != "/%C3%BC" {
		t.Errorf("explained as %+v, %v", e, err)
	}
}

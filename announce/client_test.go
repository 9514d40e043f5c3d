package announce

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"grapevine/internal/base/reach"
)

func TestOnlyTunnelsUseTheProxy(t *testing.T) {
	agent := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer agent.Close()
	address := agent.Listener.Addr().String()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodConnect || r.Host != address || r.Header.Get("Proxy-Authorization") == "" {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		server, err := net.Dial("tcp", address)
		if err != nil {
			t.Error(err)
			return
		}
		defer server.Close()
		client, _, _ := http.NewResponseController(w).Hijack()
		defer client.Close()
		io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
		go io.Copy(server, client)
		io.Copy(client, server)
	}))
	defer proxy.Close()
	defer func() { proxyFor = http.ProxyFromEnvironment }()
	place, _ := reach.Locate("Agent", agent.URL)
	for _, c := range []struct {
		tunnel http.Handler
		user   *url.Userinfo
		want   string
	}{
		{nil, nil, ""},
		{http.NotFoundHandler(), url.UserPassword("ann", "secret"), ""},
		{http.NotFoundHandler(), nil, "with status 407"},
	} {
		proxyFor = http.ProxyURL(&url.URL{Scheme: "http", Host: proxy.Listener.Addr().String(), User: c.user})
		config := Config{Tunnel: c.tunnel, TLS: agent.Client().Transport.(*http.Transport).TLSClientConfig}
		response, err := clientOf(reach.DialAddress, place, config).Get(place.Base)
		if err == nil {
			response.Body.Close()
		}
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

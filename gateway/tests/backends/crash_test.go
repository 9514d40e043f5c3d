package backends_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/gateway/tunnel/localproxy"
)

// startCrashing starts a backend that crashes at a request with a query, while crashes is below most.
func startCrashing(t *testing.T, crashes *atomic.Int32, most int32) (address string) {
	server := httptest.NewUnstartedServer(nil)
	server.Config.Handler = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery != "" && crashes.Load() < most {
			crashes.Add(1)
			server.Listener.Close()
			server.CloseClientConnections()
		}
	})
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	return server.URL
}

func TestRequestCrashesAtMostTwoBackends(t *testing.T) {
	const backends = 4
	for _, test := range []struct {
		name         string
		most         int32
		status, want int
	}{
		{"one crashes by chance", 1, http.StatusOK, 1},
		{"the request crashes each", backends, http.StatusBadGateway, 2},
	} {
		for _, http2 := range []string{"off", "on"} {
			for _, defaults := range []string{`{}`, `{"retry":"on"}`} {
				t.Run(fmt.Sprintf("%s, http2 %s, %s", test.name, http2, defaults), func(t *testing.T) {
					var crashes atomic.Int32
					var addresses []string
					for range backends {
						addresses = append(addresses, startCrashing(t, &crashes, test.most))
					}
					f := gatewaytest.Start(t, "")
					f.Put(spec.DefaultsKey, defaults)
					f.Put("gateway/clusters/r", `{"http2":"`+http2+`"}`)
					f.Put("gateway/routes/r", gatewaytest.Route("/r", addresses...))
					for range backends { // so that each has a connection to reuse
						f.WantStatus("/r", http.StatusOK)
					}
					f.WantStatus("/r?crash", test.status)
					if got := int(crashes.Load()); got != test.want {
						t.Errorf("%d backends have crashed, want %d", got, test.want)
					}
				})
			}
		}
	}
}

// A sidecar, or the announcer of a tunnel, reports a crash with the status 502.
func TestRequestCrashesAtMostTwoBackendsBehindProxies(t *testing.T) {
	const backends = 4
	var crashes atomic.Int32
	var addresses []string
	for range backends {
		program, err := url.Parse(startCrashing(t, &crashes, backends))
		if err != nil {
			t.Fatal(err)
		}
		addresses = append(addresses, gatewaytest.Serve(t, localproxy.New(program, "r", slog.New(slog.DiscardHandler)).ServeHTTP))
	}
	f := gatewaytest.Start(t, "")
	f.Put(spec.DefaultsKey, `{"retry":"on"}`)
	f.Put("gateway/routes/r", gatewaytest.Route("/r", addresses...))
	f.WantStatus("/r?crash", http.StatusBadGateway)
	if got := crashes.Load(); got != 2 {
		t.Errorf("%d backends have crashed, want 2", got)
	}
}

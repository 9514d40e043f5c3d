package routing_test

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

func TestOwnErrorsAreLogged(t *testing.T) {
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/cut") {
			fmt.Fprint(w, "half")
			w.(http.Flusher).Flush()
			panic(http.ErrAbortHandler)
		}
		if r.URL.Path == "/events" {
			w.(http.Flusher).Flush()
		}
		<-r.Context().Done()
	}))
	defer backend.Close()
	untrusted := httptest.NewUnstartedServer(nil)
	untrusted.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0)
	untrusted.StartTLS()
	defer untrusted.Close()
	for _, protocol := range []string{"HTTP/1.1", "HTTP/2", "HTTP/3"} {
		t.Run(protocol, func(t *testing.T) {
			log := new(testutil.Log)
			f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Logger: slog.New(slog.NewTextHandler(log, nil))})
			f.Put("gateway/config/edge", `{"maxLongLived":1}`)
			f.Put("gateway/routes/slow", `{"path":"/slow","timeout":"10ms","backends":["`+backend.URL+`"]}`)
			f.Put("gateway/routes/cut", gatewaytest.Route("/cut", backend.URL))
			f.Put("gateway/routes/events", gatewaytest.Route("/events", backend.URL))
			f.Put("gateway/clusters/off", `{"destinations":{"a":{"address":"`+backend.URL+`","status":"draining"}}}`)
			f.Put("gateway/routes/off", `{"path":"/off","cluster":"off"}`)
			f.Put("gateway/routes/tls", gatewaytest.Route("/tls", untrusted.URL))
			transport := &http.Transport{Protocols: new(http.Protocols)}
			transport.Protocols.SetHTTP1(protocol == "HTTP/1.1")
			transport.Protocols.SetUnencryptedHTTP2(protocol == "HTTP/2")
			defer transport.CloseIdleConnections()
			origin, client := &url.URL{Scheme: "http", Host: f.Address}, http.RoundTripper(transport)
			if protocol == "HTTP/3" {
				origin, client = gatewaytest.OverQUIC(t, f.Gateway, untrusted.TLS.Certificates[0])
			}
			send := func(id, target string) (*http.Response, error) {
				request, _ := http.NewRequest("GET", origin.String()+target, nil)
				request.Header.Set("X-Correlation-Id", id)
				if target == "/events" {
					request.Header.Set("Accept", "text/event-stream")
				}
				return client.RoundTrip(request)
			}
			held, err := send("held", "/events")
			if err != nil {
				t.Fatal(err)
			}
			defer held.Body.Close()
			for i, row := range [][]string{
				{"/slow?key=hunter2", "WARN", "code=timeout status=504 route=slow cluster=", "destination=" + backend.URL, "waiting for the response"},
				{"/cut", "WARN", "code=response_broken status=200 route=cut", "reading the response"},
				{"/tls", "WARN", "code=no_healthy_destination", "certificate"},
				{"/off", "WARN", "code=no_", backend.URL + ": it is draining"},
				{"/events", "WARN", "code=too_many_connections", "long-lived"},
				{"/none?key=hunter2", "INFO", "code=no_route", "/none?key=***"},
				{"/a%5Cb/hunter2hunter2hunter2", "INFO", "code=bad_path"},
			} {
				id := fmt.Sprint("id", i)
				if response, err := send(id, row[0]); err == nil {
					io.Copy(io.Discard, response.Body)
					response.Body.Close()
				}
				log.Await(t, "correlationId="+id)
				testutil.Contains(t, strings.Join(log.Lines("correlationId="+id), ""), row[1:]...)
			}
			if log.Count("hunter2") > 0 {
				t.Errorf("the log has a credential:\n%s", log)
			}
		})
	}
}

package announcecmd

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/spec"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

// An unset variable in a template must not admit every role.
func TestAnnounceFileWithAnEmptyClaim(t *testing.T) {
	name := filepath.Join(t.TempDir(), "announce.yaml")
	text := "announce: {routeId: a, path: /a, address: 'http://127.0.0.1:1', requireAuth: true, claims: [{type: role, value: ''}]}"
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	_, _, err := announceFile(name)
	testutil.ErrorContains(t, err, "claims[0].value", "is empty")
}

func TestAnnounceReadsTheSourcesForm(t *testing.T) {
	path := filepath.Join(t.TempDir(), "appsettings.json")
	text := `{"Pragmatic":{"Agent":{"Announce":{"RouteId":"warehouse","Hosts":["a.test"],"Path":"/warehouse/{**catch-all}","PathRemovePrefix":"/warehouse","Address":"http://10.0.0.5:8080","Claims":[{"Type":"role","Value":"admin"}]}}}}`
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c, _, err := announceFile(path)
	if err != nil || c.Route != "warehouse" || c.Path != "/warehouse/{**catch-all}" || c.PathRemovePrefix != "/warehouse" || c.Address != "http://10.0.0.5:8080" ||
		!slices.Equal(c.Hosts, []string{"a.test"}) || len(c.Claims) != 1 || c.Claims[0].Type != "role" || c.Claims[0].Value != "admin" {
		t.Errorf("%+v, %v", c, err)
	}
}

func TestTunnelFindsAProgramOnIPv6Loopback(t *testing.T) {
	// The port is reserved on 127.0.0.1, so that no other program answers there.
	_, port, _ := net.SplitHostPort(porttest.Reserve(t))
	l, err := net.Listen("tcp", "[::1]:"+port)
	if err != nil {
		t.Skip(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "six") })}
	go server.Serve(l)
	defer server.Close()
	w := &wrapper{Wrapping: Wrapping{tunnel: true, port: l.Addr().(*net.TCPAddr).Port, origin: "http://127.0.0.1:" + port, waitPath: "/ready", waitTimeout: time.Minute}}
	w.Config.Logger = slog.New(slog.DiscardHandler)
	if err := w.useTunnel(); err != nil {
		t.Fatal(err)
	}
	if err := w.await(t.Context()); err != nil {
		t.Fatal(err)
	}
	got := httptest.NewRecorder()
	if w.Config.Tunnel.ServeHTTP(got, httptest.NewRequest("GET", "/", nil)); got.Body.String() != "six" {
		t.Errorf("got %d %s", got.Code, got.Body)
	}
}

func TestWaitingForAServiceIsLogged(t *testing.T) {
	origin := "http://" + porttest.Reserve(t)
	for _, tunnel := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			w := Wrapping{tunnel: tunnel, origin: origin, local: spec.Address(origin), waitPath: "/ready", waitTimeout: 25 * time.Second}
			w.Config.Logger = slog.New(slog.NewTextHandler(&log, nil))
			if err := w.await(t.Context()); err == nil || strings.Count(log.String(), "not announced yet") != 2 {
				t.Errorf("tunnel %t: got %v, want an error and two lines in:\n%s", tunnel, err, &log)
			}
		})
	}
}

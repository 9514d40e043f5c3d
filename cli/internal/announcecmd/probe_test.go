package announcecmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"

	"grapevine/announce"
	"grapevine/internal/testing/testutil"
)

func TestCheckReportsChangesOfHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const results = "--+----+-+++---"
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		checks := 0
		get := func(context.Context, string) error {
			checks++
			if checks == len(results) { // a check that a signal interrupts is no failure
				stop()
			}
			if results[checks-1] == '-' {
				return errors.New("no answer")
			}
			return nil
		}
		var reports []string
		report := func(h announce.Health) error {
			reports = append(reports, fmt.Sprint(h, " after ", checks))
			return nil
		}
		w := Wrapping{Config: announce.Config{Logger: slog.New(slog.DiscardHandler)}}
		w.keepChecking(ctx, report, get)
		if want := []string{"unhealthy after 6", "healthy after 11"}; !slices.Equal(reports, want) {
			t.Errorf("got %q, want %q", reports, want)
		}
	})
}

func TestCheckNeverLeavesTheInstance(t *testing.T) {
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the check has left the instance") }))
	defer elsewhere.Close()
	_, port, _ := net.SplitHostPort(elsewhere.Listener.Addr().String())
	instance := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch to := r.URL.Query().Get("to"); {
		case r.Host == "www.localhost":
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.Host != "localhost" || r.Header.Get("X-Forwarded-Proto") != "https":
			w.WriteHeader(http.StatusBadRequest)
		case to != "":
			http.Redirect(w, r, to, http.StatusFound)
		case r.URL.Path == "/loop":
			http.Redirect(w, r, "/loop", http.StatusMovedPermanently)
		case r.URL.Path == "/broken":
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer instance.Close()
	for _, c := range []struct{ host, path, want string }{
		{"localhost", "/?to=http://localhost:" + port + "/up", "<nil>"},
		{"localhost", "/?to=http://localhost:" + port + "/broken", "500"},
		{"localhost", "/?to=http://127.0.0.2:" + port + "/login", "<nil>"},
		{"localhost", "/?to=https://www.localhost/up", "503"},
		{"localhost", "/loop", "keeps redirecting, with 301"},
		{"other.test", "/", "400 Bad Request for the host other.test"},
	} {
		w := Wrapping{origin: instance.URL, probeHost: c.host, Config: announce.Config{Hosts: []string{"localhost", "www.localhost"}}}
		testutil.Contains(t, fmt.Sprint(w.get(t.Context(), c.path)), c.want)
	}
}

package announcecmd

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

func TestAddressOfPortSurvivesABrokenToken(t *testing.T) {
	const accepted = "gva1.deploy.secret"
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer "+accepted {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"members":[{"self":true,"address":"127.0.0.7:7946"}]}`)
	}))
	defer agent.Close()
	w := &Wrapping{port: 9000, announced: new(announcedPort), timeout: time.Minute}
	w.Config.Agent = agent.URL
	for _, token := range []string{accepted, accepted + "\n" + accepted, accepted + "x"} {
		w.Config.FindToken = func() string { return token }
		if got, err := w.addressOfPort(t.Context()); got != "http://127.0.0.7:9000" {
			t.Errorf("with the token %q: got %q, %v", token, got, err)
		}
	}
}

func TestServiceMustListenAtTheAnnouncedAddress(t *testing.T) {
	const announced, loopback, never = "192.0.2.1:9000", "127.0.0.1:9000", 24 * time.Hour
	for name, row := range map[string]struct {
		opens map[string]time.Duration
		fails bool
		took  time.Duration
	}{
		"at once":           {map[string]time.Duration{announced: 0}, false, 0},
		"a slow start":      {map[string]time.Duration{announced: time.Hour}, false, time.Hour},
		"a second listener": {map[string]time.Duration{loopback: time.Minute, announced: 63 * time.Second}, false, 63 * time.Second},
		"only on loopback":  {map[string]time.Duration{loopback: 0, announced: never}, true, elsewhereFor},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := &Wrapping{port: 9000, origin: "http://" + loopback, announced: new(announcedPort)}
			w.Config.Logger = slog.New(slog.DiscardHandler)
			w.announced.origin.Store(new("http://" + announced))
			began := time.Now()
			err := w.awaitAnnouncedPort(t.Context(), func(_ context.Context, address string) bool {
				after, listens := row.opens[address]
				return listens && time.Since(began) >= after
			})
			if took := time.Since(began); (err != nil) != row.fails || took != row.took {
				t.Errorf("%s: got %v after %v, want a failure: %t, after %v", name, err, took, row.fails, row.took)
			}
		})
	}
}

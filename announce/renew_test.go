package announce

import (
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/announce/announcetest"
)

func TestNewTokenReplacesTheLeaseOnlyIfAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent := announcetest.New()
		w := newWire(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch r.Header.Get("Authorization") {
			case "Bearer wrong":
				w.WriteHeader(http.StatusUnauthorized)
				return
			case "Bearer two":
				if len(agent.Instances()) == 0 {
					t.Error("the old lease was closed first")
				}
			}
			agent.ServeHTTP(w, r)
		}))
		var token atomic.Value
		token.Store("one")
		a, log := announced(t, w, func(c *Config) { c.FindToken = func() string { return token.Load().(string) } })
		id := a.Status().Instance
		want := func(token string) {
			t.Helper()
			time.Sleep(time.Minute)
			if all := agent.Instances(); len(all) != 1 || all[0].Token != token || all[0].InstanceID != id {
				t.Fatalf("got %+v, want %s with token %s", all, id, token)
			}
		}
		token.Store("wrong")
		want("one")
		if n := log.Count("the new token was not accepted"); n != 1 {
			t.Errorf("got %d warnings, want 1", n)
		}
		agent.Cut("warehouse")
		want("one")
		for _, broken := range []string{"one\ntwo", "t\x00w\x00o\x00"} {
			token.Store(broken)
			agent.Cut("warehouse")
			want("one")
		}
		token.Store("two")
		want("two")
		if err := a.Close(); err != nil || agent.Drains("warehouse") != 1 {
			t.Errorf("the new lease was not drained: %v", err)
		}
	})
}

func TestWithdrawnInstanceClosesAtOnce(t *testing.T) {
	for _, retry := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWire(t, nil)
			a, _ := announced(t, w, func(c *Config) { c.Retry = retry })
			w.Refuse(&announcetest.Problem{Status: 403, Code: "denied", Detail: "no grant"})
			w.Raw("warehouse", `{"event":"withdrawn","retry":true}`+"\n")
			time.Sleep(time.Minute)
			if goesOn := a.Err() == nil; goesOn != retry {
				t.Errorf("Retry %t: got %v", retry, a.Err())
			}
			began := time.Now()
			if err := a.Close(); err != nil || time.Since(began) > 0 {
				t.Errorf("Retry %t: Close took %v: %v", retry, time.Since(began), err)
			}
		})
	}
}

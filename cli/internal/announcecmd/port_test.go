package announcecmd

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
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

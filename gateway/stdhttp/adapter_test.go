package stdhttp_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"grapevine/gateway/exchange"
	"grapevine/gateway/stdhttp"
)

// An upstream also abandons a body that a step has added. That must not look as if the client had left.
func TestOnlyABodyOfTheClientCanBeAbandoned(t *testing.T) {
	for body, want := range map[string]bool{"": false, "a": true} {
		server := stdhttp.Adapter{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
			if got := x.Request.Abandon != nil; got != want {
				t.Errorf("the body %q can be abandoned: %t, want %t", body, got, want)
			}
			x.Response.Status = http.StatusNoContent
		})}
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://gateway.test/", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		response := httptest.NewRecorder()
		if server.ServeHTTP(response, request); response.Code != http.StatusNoContent {
			t.Errorf("the body %q: status %d", body, response.Code)
		}
	}
}

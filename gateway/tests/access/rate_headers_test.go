package access_test

import (
	"net/http"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
)

// startRateHeaders serves a backend that copies each X-Value of a request to the header that X-Header names.
func startRateHeaders(t *testing.T, fields string) *gatewaytest.Fixture {
	f := gatewaytest.Start(t, "")
	to := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "max-age=3600")
		w.Header()[r.Header.Get("X-Header")] = r.Header.Values("X-Value")
	})
	f.Put("gateway/policies/p", `{"limit":1000,"window":"24h","headers":true}`)
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/r/{id}",`+fields, to))
	return f
}

func TestOnlyCurrentRateLimitHeadersAreJoined(t *testing.T) {
	f := startRateHeaders(t, `"limits":{"rate":"p"}`)
	for _, row := range []struct {
		header string
		lines  []string
		kept   string
	}{
		{"RateLimit", []string{`"a"; r=1; t=2;pk=:YQ==:`}, `"a"; r=1; t=2;pk=:YQ==:, `},
		{"RateLimit", []string{`"a,\"=";r=1`, `"b";r=2`}, `"a,\"=";r=1, "b";r=2, `},
		{"RateLimit", []string{"limit=100, remaining=99, reset=60"}, ""},
		{"RateLimit", []string{`"a";r=1`, "limit=100"}, ""},
		{"RateLimit", []string{`"a";r=1,`}, ""},
		{"RateLimit", []string{`"a`}, ""},
		{"RateLimit-Policy", []string{`"a";q=100;w=60`}, `"a";q=100;w=60, `},
		{"RateLimit-Policy", []string{"100;w=60"}, ""},
	} {
		request := []string{"X-Header: " + row.header}
		for _, line := range row.lines {
			request = append(request, "X-Value: "+line)
		}
		got := f.Get("/r/1", request...).Header.Values(row.header)
		if len(got) != 1 || !strings.HasPrefix(got[0], row.kept+`"p";`) {
			t.Errorf("%s %q: got %q, want %q before the policy p", row.header, row.lines, got, row.kept)
		}
	}
}

func TestCacheStoresNoFormOfRateLimit(t *testing.T) {
	f := startRateHeaders(t, `"cache":{}`)
	for _, header := range []string{"RateLimit", "RateLimit-Policy", "RateLimit-Remaining", "X-RateLimit-Remaining"} {
		for i, want := range []string{"99", ""} {
			if got := f.Get("/r/"+header, "X-Header: "+header, "X-Value: 99").Header.Get(header); got != want {
				t.Errorf("%s of request %d: got %q, want %q", header, i, got, want)
			}
		}
	}
}

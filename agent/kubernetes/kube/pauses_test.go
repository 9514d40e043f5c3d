package kube

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

func TestRetryAfter(t *testing.T) {
	for _, c := range []struct {
		header, first, method, path string
		want                        time.Duration
	}{
		{"8", "GET", "GET", "/a?watch=true", 8 * time.Second},
		{"8", "GET", "GET", "/b", 0},
		{"8", "PATCH", "PATCH", "/b", 8 * time.Second},
		{"8", "PATCH", "GET", "/a", 0},
		{"86400", "GET", "GET", "/a", maxPause},
		{"soon", "GET", "GET", "/a", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			client := serveInBubble(t, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Retry-After", c.header)
				w.WriteHeader(http.StatusTooManyRequests)
			})
			began := time.Now()
			wantError(t, client.Do(t.Context(), c.first, "/a?limit=1", nil, nil), "429")
			wantError(t, client.Do(t.Context(), c.method, c.path, nil, nil), "429")
			if got := time.Since(began); got != c.want {
				t.Errorf("%+v: the second request has waited %v", c, got)
			}
		})
	}
}

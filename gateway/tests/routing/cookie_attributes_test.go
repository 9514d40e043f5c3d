package routing_test

import (
	"net/http"
	"slices"
	"testing"

	"grapevine/gateway/gatewaytest"
)

func TestChangedCookies(t *testing.T) {
	f := gatewaytest.Start(t, "")
	to := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header()["Set-Cookie"] = []string{"secure=1;", "b=2; domain=inner; Path=/;HTTPONLY; SameSite=None", "__Host-c=3; Secure"}
	})
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/","transforms":{"cookies":{"secure":true,"httpOnly":false,"sameSite":"lax","domain":"a.test"}}`, to))
	want := []string{"secure=1; Domain=a.test; Secure; SameSite=Lax", "b=2; Path=/; Domain=a.test; Secure; SameSite=Lax", "__Host-c=3; Secure; SameSite=Lax"}
	if got := f.Get("/").Header["Set-Cookie"]; !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

package access_test

import (
	"net/http"
	"testing"

	"grapevine/gateway/gatewaytest"
)

// All responses have the security headers, even without a route. Backends and routes can replace them.
func TestSecurityHeaders(t *testing.T) {
	f := gatewaytest.Start(t, "config: {securityHeaders: on}")
	to := `"backends":["` + gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) { w.Header().Set("x-frame-options", "DENY") }) + `"]`
	f.Put("gateway/routes/backend", `{"path":"/backend",`+to+`}`)
	f.Put("gateway/routes/route", `{"path":"/route",`+to+`,"transforms":{"response":{"set":{"X-Frame-Options":"SAMEORIGIN"},"remove":["referrer-policy"]}}}`)
	f.Put("gateway/routes/own", `{"path":"/own",`+to+`,"securityHeaders":{"headers":{"referrer-policy":"no-referrer","X-Content-Type-Options":"","Permissions-Policy":"camera=()"}}}`)
	f.Put("gateway/routes/off", `{"path":"/off","respond":{},"securityHeaders":false}`)
	const strict = "strict-origin-when-cross-origin"
	for _, row := range []struct{ path, frame, referrer, sniff, permissions string }{
		{"/none", "SAMEORIGIN", strict, "nosniff", ""},
		{"/backend", "DENY", strict, "nosniff", ""},
		{"/route", "SAMEORIGIN", "", "nosniff", ""},
		{"/own", "DENY", "no-referrer", "", "camera=()"},
		{"/off", "", "", "", ""},
	} {
		h := f.Get(row.path).Header
		for name, want := range map[string]string{
			"X-Frame-Options": row.frame, "Referrer-Policy": row.referrer, "X-Content-Type-Options": row.sniff, "Permissions-Policy": row.permissions,
		} {
			if got := h.Values(name); len(got) > 1 || h.Get(name) != want {
				t.Errorf("%s: %s is %q, want %q", row.path, name, got, want)
			}
		}
	}
	f.Put("gateway/config/securityHeaders", `{"enabled":false}`)
	if got := f.Get("/none").Header.Get("X-Frame-Options"); got != "" {
		t.Errorf("after a change of gateway/config/securityHeaders, X-Frame-Options is %q", got)
	}
}

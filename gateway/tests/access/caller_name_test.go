package access_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
)

const sendsCaller = `"transforms":{"request":{"fromRequest":{"X-Name":"{caller}"}}}`

func TestCallerIsExactOrEmpty(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/r","requireAuth":true,`+sendsCaller, gatewaytest.Backend(t, "b")))
	for subject, isKept := range map[string]bool{
		"admin": true, "ad min": true, "a:b,c%20": true, "Jürgen": true, "admin\u00a0": true,
		" admin": false, "admin ": false, "admin\n": false, "\tadmin": false, "ad\x00min": false, "ad\x7fmin": false, "admin\u0085": false,
	} {
		want := ""
		if isKept {
			want = subject
		}
		a := f.Get("/r", gatewaytest.Bearer(issuer, map[string]any{"sub": subject}), "X-Name: forged")
		if got := a.Seen(t).Header.Get("X-Name"); got != want {
			t.Errorf("subject %q: got %q, want %q", subject, got, want)
		}
	}
}

func TestCallerOfAuthenticationServiceIsExactOrEmpty(t *testing.T) {
	f := gatewaytest.Start(t, "")
	service := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) { w.Header().Set("X-User", r.Header.Get("X-Login")) })
	to := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header.Get("X-Name")) })
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/r","forwardAuth":{"url":"`+service+`","principalHeader":"X-User"},`+sendsCaller, to))
	for name, want := range map[string]string{"ad min": "ad min", "Jos\xe9": "Jos\xe9", "ad\tmin": ""} {
		if got := f.Get("/r", "X-Login: "+name).Body; got != want {
			t.Errorf("name %q: got %q, want %q", name, got, want)
		}
	}
}

func TestCallersWithEmptyNamesShareNoResponseAndNoLimit(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	to := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Cache-Control", "public, max-age=3600")
		fmt.Fprint(w, r.Header.Get("X-Asked-By"))
	})
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	f.Put("gateway/policies/p", `{"by":"caller","limit":1,"window":"24h"}`)
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/r","requireAuth":true,"cache":{},"limits":{"rate":"p"},`+sendsCaller, to))
	for _, subject := range []string{" ann", " bob"} {
		token := gatewaytest.Bearer(issuer, map[string]any{"sub": subject})
		if a := f.Get("/r", token, "X-Asked-By:"+subject); a.Body != strings.TrimSpace(subject) {
			t.Errorf("%q got %d %q", subject, a.StatusCode, a.Body)
		}
		f.Get("/r", token).WantProblem(t, 429, "rate_limited")
	}
}

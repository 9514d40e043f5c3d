package access_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

func TestForwardAuthPassesOnEveryRefusal(t *testing.T) {
	auth := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		status, _ := strconv.Atoi(r.Header.Get("Status"))
		w.Header().Set("Proxy-Authenticate", "Basic")
		w.WriteHeader(status)
		io.WriteString(w, "why")
	})
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/shop", guarded("/shop", testutil.RefusingURL(), auth))
	for _, status := range []int{300, 304, 400, 404, 407, 418, 451, 499} {
		got := f.Get("/shop", fmt.Sprint("Status: ", status))
		if got.StatusCode != status || (got.Body == "why") == (status == 304) || got.Header.Get("Proxy-Authenticate") != "Basic" {
			t.Errorf("%d: got %d %v %q", status, got.StatusCode, got.Header, got.Body)
		}
	}
}

func TestForwardAuthGetsTheClientAndItsProxyCredentials(t *testing.T) {
	auth := gatewaytest.StartAuthService(t)
	f := gatewaytest.Start(t, "")
	f.Put("gateway/config/headers", `{"trustedProxies":["loopback"]}`)
	to := gatewaytest.Backend(t, "b")
	for setting, sent := range map[string]bool{
		``: true,
		`,"requestHeaders":["Cookie","X-Forwarded-For"]`:     false,
		`,"requestHeaders":["Cookie","proxy-authorization"]`: true,
	} {
		f.Put("gateway/routes/shop", `{"path":"/shop","backends":["`+to+`"],"forwardAuth":{"url":"`+auth.URL+`/?cache=max-age%3D60"`+setting+`}}`)
		for _, credentials := range []string{"Basic YTph", "Basic Yjpi"} { // the second must not get the cached decision
			s := f.Get("/shop", "Cookie: user=ann", "X-Forwarded-For: 10.1.1.1, 203.0.113.9", "Proxy-Authorization: "+credentials).Seen(t)
			if s.Header["Proxy-Authorization"] != nil || s.Header.Get("X-Forwarded-For") != "10.1.1.1, 203.0.113.9, 127.0.0.1" {
				t.Errorf("%s: the backend got %v", setting, s.Header)
			}
			got := auth.Last.Header
			if !slices.Equal(got["X-Forwarded-For"], []string{"203.0.113.9"}) || (got.Get("Proxy-Authorization") == credentials) != sent {
				t.Errorf("%s: the service got %v", setting, got)
			}
		}
	}
}

func TestForwardAuthKeepsCookiesOutOfSharedCaches(t *testing.T) {
	auth := gatewaytest.StartAuthService(t)
	to := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Cache-Control"] = r.Header["Control"]
		w.Header().Set("CDN-Cache-Control", "max-age=600")
		w.Header().Set("Set-Cookie", "of=backend")
	})
	f := gatewaytest.Start(t, "")
	const public = `,"transforms":{"response":{"set":{"Cache-Control":"public, max-age=5"}}}`
	for _, test := range []struct{ query, changes, cookie, control, want string }{
		{"renew=1", "", "user=ann", "Public, max-age=600, s-maxage=600", "private, max-age=600"},
		{"renew=1", "", "user=ann", `private="A, B", no-store`, "private, no-store"},
		{"renew=1", "", "user=ann", "", "private"},
		{"renew=1", public, "user=ann", "no-store", "private, max-age=5"},
		{"cache=public", "", "a=refused", "", "private"},
		{"", "", "user=ann", "public", "public"},
	} {
		f.Put("gateway/routes/shop", `{"path":"/shop","backends":["`+to+`"],"forwardAuth":{"url":"`+auth.URL+`/?`+test.query+`"}`+test.changes+`}`)
		got := f.Get("/shop", "Cookie: "+test.cookie, "Control: "+test.control).Header
		if !slices.Equal(got["Cache-Control"], []string{test.want}) || (got.Get("CDN-Cache-Control") != "") != (test.want == "public") {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}

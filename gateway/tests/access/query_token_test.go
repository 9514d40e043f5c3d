package access_test

import (
	"net/http"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

func TestTokenQuery(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	to, token := gatewaytest.Backend(t, "shop"), issuer.Token(map[string]any{"aud": "shop"})
	service := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if uri := r.Header.Get("X-Forwarded-Uri"); strings.Contains(uri, token) {
			t.Errorf("the authentication service got %s", uri)
		}
	})
	f.Put("gateway/routes/r", `{"path":"/r","backends":["`+to+`"],"auth":{"tokenQuery":"access_token"},"forwardAuth":{"url":"`+service+`"}}`)
	f.Put("gateway/routes/watch", `{"path":"/watch","backends":["`+to+`"],"auth":{"tokenQuery":"access_token","mode":"observe"}}`)
	f.Put("gateway/routes/header", `{"path":"/header","backends":["`+to+`"],"requireAuth":true}`)
	for target, want := range map[string]string{
		"/r?access_token=TOKEN":                   "/r",
		"/x/../r?a=%zz&access%5Ftoken=TOKEN&&b;c": "/r?a=%zz&&b;c",
		"/watch?a&access_token=invalid":           "/watch?a",
		"/watch?a=1;access_token=TOKEN&b":         "/watch?b",
		"/watch?access_tokens=1&%":                "/watch?access_tokens=1&%",
	} {
		a := f.Get(strings.Replace(target, "TOKEN", token, 1))
		if got := a.Seen(t); got.Target != want || got.Header.Get("Authorization") != "" {
			t.Errorf("%s: the backend got %s, %v; want %s", target, got.Target, got.Header, want)
		}
		if private := a.Header.Get("Cache-Control") == "private"; private != (target != want) {
			t.Errorf("%s: private: %t", target, private)
		}
	}
	f.Get("/r", gatewaytest.Bearer(issuer, nil)).Seen(t)
	f.Get("/r?access_token").WantProblem(t, 401, "token_invalid")
	f.Get("/r?access_token="+token, gatewaytest.Bearer(issuer, nil)).WantProblem(t, 400, "authorization_ambiguous")
	f.Get("/r?access_token="+token+"&access_token="+token).WantProblem(t, 400, "authorization_ambiguous")
	f.Get("/r?a;access_token="+token).WantProblem(t, 400, "authorization_ambiguous")
	f.Get("/header?access_token="+token).WantProblem(t, 401, "token_missing")
	if a := f.Get("/r?access_token=" + token + "#"); strings.Contains(a.Body, token) {
		t.Errorf("the refusal repeats the token: %s", a.Body)
	}

	f.Put("gateway/config/https", `{"redirect":{"enabled":true}}`)
	for target, want := range map[string]string{"/r?access_token=" + token + "&a": "/r?a", "/header?access_token=1": "/header?access_token=1"} {
		if got := f.Get(target).Header.Get("Location"); got != "https://gateway.test"+want {
			t.Errorf("redirected to %s, want %s", got, want)
		}
	}
	for _, more := range []string{`"auth":{"tokenQuery":"a=b"}`, `"auth":{"tokenQuery":"k"},"credentials":{"apiKey":{"query":"k"}}`} {
		if err := f.Check(kv.Put("gateway/routes/bad", []byte(`{"path":"/bad","respond":{},`+more+`}`))); err == nil || !strings.Contains(err.Error(), "auth.tokenQuery") {
			t.Errorf("%s: %v", more, err)
		}
	}
}

func TestForwardQueryToken(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	f.Put("gateway/config/identity", `{"mode":"replace"}`)
	token := issuer.Token(map[string]any{"aud": "shop"})
	for _, tt := range []struct{ mode, token, want string }{{"required", token, "Bearer " + token}, {"observe", "a%0D%0AX-A:b", ""}} {
		f.Put("gateway/routes/r", `{"path":"/r","backends":["`+gatewaytest.Backend(t, "b")+`"],"auth":{"tokenQuery":"t","forwardQueryToken":true,"mode":"`+tt.mode+`"}}`)
		if got := f.Get("/r?t=" + tt.token).Seen(t); got.Target != "/r" || got.Header.Get("Authorization") != tt.want {
			t.Errorf("%s: the backend has received %+v", tt.mode, got)
		}
	}
}

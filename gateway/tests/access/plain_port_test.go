package access_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/badhttp"
)

const challenges = "/.well-known/acme-challenge/"

// startWithClientCertificates starts a gateway with a route for all paths. set writes gateway/config/https, with further
// fields of clientCertificates and of the section.
func startWithClientCertificates(t *testing.T) (f *gatewaytest.Fixture, set func(inner, outer string)) {
	f = gatewaytest.Start(t, "config: {headers: {trustedProxies: [loopback]}, openapi: {}}")
	f.Gateway.SetChallenges(func(_, token string) string { return map[string]string{"pending": "proof"}[token] })
	f.Put("gateway/certs/ca", string(certstest.NewAuthority(t, "Clients").Chain()))
	f.Put("gateway/routes/all", `{"path":"/{**r}","respond":{"body":"served"},"cors":{"origins":["*"]}}`)
	return f, func(inner, outer string) {
		f.Put("gateway/config/https", `{"clientCertificates":{"ca":"certs:ca"`+inner+`}`+outer+`}`)
	}
}

func TestRequiredCertificatesCloseThePlainPort(t *testing.T) {
	f, set := startWithClientCertificates(t)
	send := f.Protocols(t)
	for _, redirect := range []string{"", `,"redirect":{"enabled":false}`, `,"redirect":{"enabled":true}`} {
		set("", redirect)
		other := 403
		if strings.Contains(redirect, "true") {
			other = 308
		}
		for _, row := range []struct {
			line, fields string
			want         int
		}{
			{"GET /ready", "", 200},
			{"GET " + challenges + "pending", "", 200},
			{"GET /a", "", other},
			{"POST /a", "Content-Length: 0", other},
			{"GET /openapi.json", "", other},
			{"GET https://gateway.test/a", "", other},
			{"GET " + challenges + "unknown", "", other},
			{"POST " + challenges + "pending", "", other},
			{"GET " + challenges + "pending/../../../a", "", other},
			{"OPTIONS /a", "Origin: https://a.example\nAccess-Control-Request-Method: PUT", other},
			{"GET /a", "Connection: Upgrade\nUpgrade: h2c", other},
			{"GET /a", "Connection: Upgrade\nUpgrade: websocket", 403},
			{"GET /a", "X-Forwarded-Proto: https", 403},
			{"OPTIONS *", "", 403},
		} {
			method, target, _ := strings.Cut(row.line, " ")
			fields := strings.FieldsFunc(row.fields, func(r rune) bool { return r == '\n' })
			if got := f.Ask(method, target, fields...); got.StatusCode != row.want {
				t.Errorf("%s, %s %q: got %d %s, want %d", redirect, row.line, fields, got.StatusCode, got.Body, row.want)
			}
			if target[0] != '/' {
				continue
			}
			q := gateway.Question{Method: method, URL: "http://gateway.test" + target}
			for _, field := range fields {
				name, value := gatewaytest.CutField(field)
				q.Fields.Add(name, []byte(value))
			}
			if e, err := f.Gateway.Table().Explain(q); err != nil || e.Status != row.want || e.Route != "" {
				t.Errorf("%s, %s %q: explained as %d %s, %v", redirect, row.line, fields, e.Status, e.Detail, err)
			}
		}
		if got := f.Raw("GET /a HTTP/1.0\nHost: a\n\n"); got.StatusCode != other {
			t.Errorf("%s, HTTP/1.0: got %d", redirect, got.StatusCode)
		}
		if got := send["2"](badhttp.With(badhttp.Get(), ":scheme: https"), nil); !strings.HasPrefix(got, strconv.Itoa(other)) {
			t.Errorf("%s, HTTP/2 without TLS: got %s", redirect, got)
		}
	}
	for _, open := range []string{`,"allowPlainHttp":true`, `,"mode":"optional"`} {
		if set(open, ""); f.Get("/a").Body != "served" {
			t.Errorf("%s: the plain port is closed", open)
		}
	}
}

func TestTLSConnectionWithoutRequiredCertificate(t *testing.T) {
	f, set := startWithClientCertificates(t)
	server := httptest.NewTLSServer(f.Gateway) // asks for no certificate
	defer server.Close()
	for inner, want := range map[string]int{"": 421, `,"allowPlainHttp":true`: 421, `,"mode":"optional"`: http.StatusOK} {
		set(inner, "")
		response, err := server.Client().Get(server.URL + "/a")
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(response.Body)
		if response.Body.Close(); response.StatusCode != want {
			t.Errorf("%s: got %d %s, want %d", inner, response.StatusCode, body, want)
		}
	}
}

func TestOnlyChallengesAreExemptFromTheRedirect(t *testing.T) {
	f := gatewaytest.Start(t, "config: {https: {redirect: {enabled: true}}}\nroutes: {all: {path: '/{**r}', respond: {body: served}}}")
	for rest, want := range map[string]int{
		"a-Z_9": 200, "test.txt?a=..": 200,
		"../../a": 308, "%2e%2e/%2E%2e/a": 308, ".%2e/a": 308, "..%2f..%2fa": 308, `..\..\a`: 308, "..;/..;/a": 308, "a/../../../b": 308, "%252e%252e/a": 308, "..": 308,
	} {
		if got := f.Get(challenges + rest); got.StatusCode != want {
			t.Errorf("%s: got %d, want %d", rest, got.StatusCode, want)
		}
	}
}

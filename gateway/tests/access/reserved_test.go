package access_test

import (
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
)

// forgeries are header fields with which a client claims to be somebody, in all spellings that backends treat alike.
var forgeries = []string{
	"X-User-Id", "x-user-id", "X_User_Id", "x_user-id", "X.User.Id", "X-User-Roles", "X_USER_ROLES", "X-Tenant-Id", "x-tenant_id", "X-Gw-Identity", "X_Gw_Identity",
}

// forged returns the fields and trailers that reached the backend with the value "forged".
func forged(s gatewaytest.Seen) (names []string) {
	for name, values := range s.Header {
		if slices.Contains(values, "forged") {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// backendWithTrailers is like backend, but adds the trailers to the header.
func backendWithTrailers(t *testing.T) string {
	return gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		maps.Copy(r.Header, r.Trailer)
		json.NewEncoder(w).Encode(gatewaytest.Seen{Backend: "b", Method: r.Method, Target: r.RequestURI, Host: r.Host, Body: string(body), Header: r.Header})
	})
}

func TestClientsCantSendReservedHeaders(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**r}", backendWithTrailers(t)))
	send := map[string]func(fields ...string) gatewaytest.Seen{
		"1.1": func(fields ...string) gatewaytest.Seen { return f.Get("/", fields...).Seen(t) },
		"2":   func(fields ...string) gatewaytest.Seen { return get(gatewaytest.DialHTTP2(t, f), "/", fields...) },
	}
	for protocol, get := range send {
		for _, name := range forgeries {
			if got := get(name+": forged", "X-Other: kept"); len(forged(got)) > 0 || got.Header.Get("X-Other") != "kept" {
				t.Errorf("HTTP/%s, %s: the backend got %v", protocol, name, got.Header)
			}
		}
		got := get("X-User-Id: forged", "X-User-Ids: forged", "X-User-Id: forged", "X-Forwarded-User: forged")
		if names := forged(got); !slices.Equal(names, []string{"X-Forwarded-User", "X-User-Ids"}) {
			t.Errorf("HTTP/%s: the backend got %v", protocol, names)
		}
	}
}

// Some programs treat trailers like header fields, so the same names are removed from trailers.
func TestClientsCantSendReservedTrailers(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**r}", backendWithTrailers(t)))
	chunked := "POST / HTTP/1.1\nHost: a.example\nConnection: close\nTransfer-Encoding: chunked\n"
	end := "\n2\nhi\n0\nX-User-Id: forged\nX_Tenant_Id: forged\nX-Sum: 5\n\n"
	for name, request := range map[string]string{"announced": chunked + "Trailer: X-Sum, X-User-Id, X_Tenant_Id\n" + end, "not announced": chunked + end} {
		got := f.Raw(request).Seen(t)
		if len(forged(got)) > 0 || got.Body != "hi" || name == "announced" && got.Header.Get("X-Sum") != "5" {
			t.Errorf("%s: the backend got %v", name, got)
		}
	}
	got := ask(gatewaytest.DialHTTP2(t, f), http2Request{body: "hi", trailers: []string{"x-user-id: forged", "x_tenant_id: forged", "x-sum: 5"}, fields: []string{"trailer: x-sum, x-user-id, x_tenant_id"}})
	if s := got.Seen(t); len(forged(s)) > 0 || s.Body != "hi" || s.Header.Get("X-Sum") != "5" {
		t.Errorf("HTTP/2: the backend got %v", s)
	}
}

// Some headers contain values from the client's certificate or from an authentication service. A client can't send
// these headers, not even as trailers.
func TestHeadersOfOtherSourcesAreReserved(t *testing.T) {
	f := gatewaytest.Start(t, "")
	b := backendWithTrailers(t)
	f.Put("gateway/secrets/ca", `{"value":"none"}`)
	f.Put("gateway/config/https", `{"clientCertificates":{"allowPlainHttp":true,"ca":"secret:ca","header":"X-Client-Subject"}}`)
	f.Put("gateway/routes/open", gatewaytest.Route("/open", b))
	f.Put("gateway/routes/guarded", guarded("/guarded", b, gatewaytest.StartAuthService(t).URL))
	for path, names := range map[string][]string{"/open": {"X-Client-Subject"}, "/guarded": {"X-Client-Subject", "Remote-User", "Remote.User", "Remote_Email", "X-User-Id"}} {
		for _, name := range names {
			field := name + ": forged\n"
			got := f.Raw("POST " + path + " HTTP/1.1\nHost: a.example\nConnection: close\nCookie: user=ann\n" + field +
				"Transfer-Encoding: chunked\nTrailer: X-Sum, " + name + "\n\n2\nhi\n0\nX-Sum: 5\n" + field + "\n").Seen(t)
			if len(forged(got)) > 0 || got.Body != "hi" || got.Header.Get("X-Sum") != "5" {
				t.Errorf("%s, %s: the backend got %v", path, name, got)
			}
		}
	}
}

func TestReservedHeadersCanBeConfigured(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**r}", gatewaytest.Backend(t, "b")))
	sent := []string{"Remote-User: forged", "x_acme_role: forged", "X-Employee: forged", "X-User-Id: forged", "X-Free: forged"}
	for _, step := range []struct {
		section string
		want    []string
	}{
		{`{"reservedHeaders":["Remote-User","X-Acme-*"]}`, []string{"X-Employee", "X-Free"}},
		{`{"reservedHeaders":["Remote-User","X-Acme-*"],"headers":{"X-Employee":"email"}}`, []string{"X-Free"}},
		// A faulty section reserves its own headers and those of the last good version.
		{`{"reservedHeaders":["X-Free"],"headers":{"Authorization":"sub"},"trustHeaders":true}`, nil},
		{`{"headers":7}`, []string{"X-Free"}},
		{`{}`, []string{"Remote-User", "X-Employee", "X-Free", "X_acme_role"}},
	} {
		f.Put("gateway/config/identity", step.section)
		if got := forged(f.Get("/", sent...).Seen(t)); !slices.Equal(got, step.want) {
			t.Errorf("%s: the backend got %q, want %q", step.section, got, step.want)
		}
	}
}

func TestTrustedProxiesMaySendIdentityHeaders(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**r}", gatewaytest.Backend(t, "b")))
	for _, row := range []struct {
		name, headers, identity string
		want                    []string
	}{
		{"trusted proxy", `{"trustedProxies":["loopback"]}`, `{"trustHeaders":true}`, []string{"X-User-Id", "X-User-Roles"}},
		{"without trustHeaders", `{"trustedProxies":["loopback"]}`, `{}`, nil},
		{"another proxy", `{"trustedProxies":["10.1.1.1"]}`, `{"trustHeaders":true}`, nil},
		{"no proxies", `{}`, `{"trustHeaders":true}`, nil},
		{"every client", `{"trustAllProxies":true}`, `{"trustHeaders":true}`, nil},
		{"faulty section", `{"trustedProxies":["loopback"]}`, `{"trustHeaders":true,"unknown":1}`, nil},
	} {
		f.Put("gateway/config/headers", row.headers)
		f.Put("gateway/config/identity", row.identity)
		// The proxy replaces X-User-Id, but forwards X_User_Id of its client.
		got := f.Get("/", "X-User-Id: forged", "X_User_Id: forged", "x-user-roles: forged", "X.Tenant.Id: forged").Seen(t)
		if names := forged(got); !slices.Equal(names, row.want) {
			t.Errorf("%s: the backend got %q, want %q", row.name, names, row.want)
		}
	}
}

// The file of a node can trust a proxy.
func TestTrustedProxiesOfFile(t *testing.T) {
	f := gatewaytest.Start(t, "config: {identity: {trustHeaders: true}, headers: {trustedProxies: [loopback]}}")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**r}", gatewaytest.Backend(t, "b")))
	if got := forged(f.Get("/", "X-User-Id: forged", "X_User_Id: forged").Seen(t)); !slices.Equal(got, []string{"X-User-Id"}) {
		t.Errorf("the backend got %q", got)
	}
	f.Put("gateway/config/identity", `{"headers":7}`)
	if got := forged(f.Get("/", "X-User-Id: forged").Seen(t)); got != nil {
		t.Errorf("with a faulty key: the backend got %q", got)
	}
}

// Bytes around a name must not hide it.
func TestReservedHeadersWithSpaces(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**r}", gatewaytest.Backend(t, "b")))
	for _, line := range []string{"X-User-Id : forged", "X-User-Id\t: forged", " X-User-Id: forged", "X-Other: a\n X-User-Id: forged", "X-User-Id\x00: forged", "X-User-Id\x0b: forged"} {
		got := f.Get("/", line)
		if gatewaytest.OverNetHTTP && got.StatusCode == 200 && len(forged(got.Seen(t))) == 0 {
			continue // net/http joins folded lines
		}
		if got.StatusCode != 400 {
			t.Errorf("%q: got %d %s, want 400", line, got.StatusCode, got.Body)
		}
	}
	// In an absolute-form target, neither the host nor a header line can hide.
	if got := f.Get("http://a.example/x?X-User-Id=forged", "Host: b.example", "X-User-Id:forged").Seen(t); len(forged(got)) > 0 || got.Host != "a.example" {
		t.Errorf("absolute form: the backend got %+v", got)
	}
}

// Requests that two servers could read differently are refused, or have one meaning.
func TestHostileHTTP2Heads(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**r}", gatewaytest.Backend(t, "b")))
	const refused = ""
	for _, row := range []struct {
		name string
		http2Request
		host string // the Host that the backend gets, or refused
	}{
		{"another host", http2Request{fields: []string{"host: evil.test"}}, "gateway.test"},
		{"two authorities", http2Request{pseudo: []string{":authority: a.test", ":authority: b.test"}}, refused},
		{"a path in the authority", http2Request{pseudo: []string{":authority: a.test/x?"}}, refused},
		{"userinfo", http2Request{pseudo: []string{":authority: a.test@b.test"}}, refused},
		{"two paths", http2Request{pseudo: []string{":path: /a", ":path: /b"}}, refused},
		{"no path", http2Request{pseudo: []string{":path: "}}, refused},
		{"a path with a line break", http2Request{pseudo: []string{":path: / HTTP/1.1\r\nx-user-id: forged\r\nx: "}}, refused},
		{"a path with a space", http2Request{pseudo: []string{":path: / x"}}, refused},
		{"an unknown pseudo-header", http2Request{pseudo: []string{":x-user-id: forged"}}, refused},
		{"a pseudo-header after a field", http2Request{fields: []string{"a: b", ":path: /admin"}}, refused},
		{"a name in capitals", http2Request{fields: []string{"X-User-Id: forged"}}, refused},
		{"a name with a space", http2Request{fields: []string{"x-user-id : forged"}}, refused},
		{"a name with a line break", http2Request{fields: []string{"a\r\nx-user-id: forged"}}, refused},
		{"a value with a line break", http2Request{fields: []string{"a: b\r\nx-user-id: forged"}}, refused},
		{"a value with a NUL", http2Request{fields: []string{"a: b\x00"}}, refused},
		{"a method with a line break", http2Request{pseudo: []string{":method: GET / HTTP/1.1\r\nx-user-id: forged\r\n"}}, refused},
		{"a path with a space", http2Request{pseudo: []string{":path: /a b"}}, refused},
		{"a query with a space", http2Request{pseudo: []string{":path: /?a=b HTTP/1.0"}}, refused},
		{"connection", http2Request{fields: []string{"connection: x-user-id", "x-user-id: forged"}}, refused},
		{"a forwarded address", http2Request{fields: []string{"x-forwarded-for: 10.1.1.1", "x_forwarded_for: 10.1.1.1", "forwarded: for=10.1.1.1"}}, "gateway.test"},
	} {
		got := ask(gatewaytest.DialHTTP2(t, f), row.http2Request)
		if row.host == refused {
			if got.StatusCode != 0 && got.StatusCode != 400 {
				t.Errorf("%s: got %d %s, want a refusal", row.name, got.StatusCode, got.Body)
			}
			continue
		}
		s := got.Seen(t)
		if s.Host != row.host || len(forged(s)) > 0 || strings.Contains(got.Body, "10.1.1.1") {
			t.Errorf("%s: the backend got %s", row.name, got.Body)
		}
	}
}

// http2Request is a GET of / unless its fields say otherwise. Fields are written as "name: value".
type http2Request struct {
	pseudo, fields, trailers []string
	body                     string
}

func get(c *gatewaytest.HTTP2Client, path string, fields ...string) gatewaytest.Seen {
	c.T.Helper()
	for i, field := range fields {
		name, value, _ := strings.Cut(field, ": ")
		fields[i] = strings.ToLower(name) + ": " + value
	}
	return ask(c, http2Request{pseudo: []string{":path: " + path}, fields: fields}).Seen(c.T)
}

// ask returns the response, or an empty one with the status 0 if the server resets the stream.
func ask(c *gatewaytest.HTTP2Client, r http2Request) gatewaytest.Answer {
	c.T.Helper()
	id := c.Next
	c.Next += 2
	lines := []string{":method: GET", ":scheme: https", ":authority: gateway.test", ":path: /"}
	if r.body != "" {
		lines[0] = ":method: POST"
	}
	for _, own := range r.pseudo {
		name, _, _ := strings.Cut(own, ": ")
		lines = slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, name+": ") })
	}
	last := len(r.body)+len(r.trailers) == 0
	c.Write(id, last, slices.Concat(r.pseudo, lines, r.fields))
	if r.body != "" {
		if err := c.Framer.WriteData(id, len(r.trailers) == 0, []byte(r.body)); err != nil {
			c.T.Fatal(err)
		}
	}
	if len(r.trailers) > 0 {
		c.Write(id, true, r.trailers)
	}
	return c.Read(id)
}

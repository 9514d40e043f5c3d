package routing_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/auth/login/logintest"
	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/telemetry/tail"
	"grapevine/internal/testing/testutil"
)

// reportedError is a failure that depends on more than a Question has: on bytes that are not HTTP, a body, a connection or
// a provider's response. The gateway can only report it afterwards.
type reportedError struct {
	code, setting string
	// provoke causes the failure.
	provoke func(t *testing.T) *gatewaytest.Fixture
	// request is a question for which Explain reports it, or "" if the gateway has not understood a path.
	request string
}

func reportedErrors() []reportedError {
	const client, chunked = "none; the client", "POST /x HTTP/1.1\nHost: a\nTransfer-Encoding: chunked\n\n"
	forwarding := func(t *testing.T) *gatewaytest.Fixture {
		f := gatewaytest.Start(t, "")
		f.Put("gateway/routes/r", gatewaytest.Route("/x", gatewaytest.Backend(t, "r")))
		return f
	}
	raw := func(request string) func(*testing.T) *gatewaytest.Fixture {
		return func(t *testing.T) *gatewaytest.Fixture {
			f := forwarding(t)
			conn, err := net.Dial("tcp", f.Address)
			gatewaytest.MustSucceed(t, err)
			t.Cleanup(func() { conn.Close() })
			io.WriteString(conn, strings.NewReplacer("\n", "\r\n", "<LF>", "\n").Replace(request))
			return f
		}
	}
	login := func(secret string, do func(*gatewaytest.Fixture, *logintest.Provider, *gatewaytest.User)) func(*testing.T) *gatewaytest.Fixture {
		return func(t *testing.T) *gatewaytest.Fixture {
			var provider *logintest.Provider
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { provider.ServeHTTP(w, r) }))
			t.Cleanup(server.Close)
			provider = logintest.New(t, server.URL)
			f := gatewaytest.StartLogin(t, server.URL, secret, "")[0]
			do(f, provider, gatewaytest.NewUser(t))
			return f
		}
	}
	const secret, callback = logintest.ClientSecret, "GET /.login/main/callback"
	return []reportedError{
		{"bare_lf", client, raw("GET /x HTTP/1.1<LF>Host: a<LF><LF>"), ""},
		{"bad_request_line", client, raw("GET\n\n"), ""},
		{"bad_target", client, raw("GET /#x HTTP/1.1\nHost: a\n\n"), ""},
		{"bad_target_form", client, raw("GET x HTTP/1.1\nHost: a\n\n"), ""},
		{"bad_host", client, raw("GET /x HTTP/1.1\nHost: a b\n\n"), ""},
		{"no_host", client, raw("GET /x HTTP/1.1\n\n"), ""},
		{"many_hosts", client, raw("GET /x HTTP/1.1\nHost: a\nHost: b\n\n"), ""},
		{"version_not_supported", client, raw("GET /x HTTP/4.0\nHost: a\n\n"), ""},
		{"coding_in_http10", client, raw("POST /x HTTP/1.0\nTransfer-Encoding: chunked\n\n"), ""},
		{"bad_request_body", client, raw(chunked + "1\na\nz\n"), "POST /x"},
		{"request_timeout", "clientBody in gateway/config/timeouts", raw(chunked + "1\na\n"), "POST /x"},
		{"queue_timeout", "queue.timeout in gateway/clusters/c", func(t *testing.T) *gatewaytest.Fixture {
			f, h := gatewaytest.Start(t, ""), gatewaytest.NewHeldBackend(t)
			f.Put("gateway/clusters/c", `{"destinations":{"a":"`+h.URL+`"},"maxConnections":1,"queue":{"timeout":"1ms"}}`)
			f.Put("gateway/routes/r", gatewaytest.OnCluster("/x", "c"))
			first := f.Occupy(h, "/x")
			t.Cleanup(func() { close(h.Release); <-first })
			f.Get("/x")
			return f
		}, "GET /x"},
		{"login_expired", "login.domain", login(secret, func(f *gatewaytest.Fixture, _ *logintest.Provider, _ *gatewaytest.User) {
			f.Send(callback + "?state=a&code=b")
		}), callback},
		{"login_failed", "login.clientSecret", login("wrong", func(f *gatewaytest.Fixture, _ *logintest.Provider, u *gatewaytest.User) { u.Open(f, "/shop") }), callback},
		{"login_denied", "at the provider", login(secret, func(f *gatewaytest.Fixture, _ *logintest.Provider, u *gatewaytest.User) {
			u.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
			to, _ := u.Open(f, "/shop").Location()
			u.Open(f, "/.login/main/callback?error=access_denied&state="+url.QueryEscape(to.Query().Get("state")))
		}), callback},
		{"session_too_large", "login.claims", login(secret, func(f *gatewaytest.Fixture, p *logintest.Provider, u *gatewaytest.User) {
			groups := make([]string, 2000)
			for i := range groups {
				groups[i] = rand.Text()
			}
			p.SetUser(map[string]any{"sub": "ann", "groups": groups})
			u.Open(f, "/shop")
		}), callback},
		{"logout_refused", "login.logoutPath", login(secret, func(f *gatewaytest.Fixture, _ *logintest.Provider, _ *gatewaytest.User) { f.Get("/.login/main/logout") }), "GET /.login/main/logout"},
		{"logout_token_invalid", "login.clientId", login(secret, func(f *gatewaytest.Fixture, _ *logintest.Provider, u *gatewaytest.User) {
			u.Send("POST", "http://"+f.Address+"/.login/main/backchannel-logout", url.Values{"logout_token": {"x"}})
		}), "POST /.login/main/backchannel-logout"},
		{"introspection_failed", "introspection of the provider", func(t *testing.T) *gatewaytest.Fixture {
			f, issuer := gatewaytest.StartIssuer(t, "")
			f.Put("gateway/secrets/s", `{"value":"s"}`)
			f.Put("gateway/config/auth", gatewaytest.Provider(`,"requireHttpsMetadata":false,"introspection":{"scopes":["admin"],"endpoint":"`+testutil.RefusingURL()+`","clientId":"a","clientSecret":"secret:s"}`))
			f.Put("gateway/routes/r", `{"path":"/x","respond":{},"requireAuth":true}`)
			f.Get("/x", gatewaytest.Bearer(issuer, map[string]any{"scope": "admin"}))
			return f
		}, "GET /x"},
		{"token_key_unknown", "authority of the provider", func(t *testing.T) *gatewaytest.Fixture {
			f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{RefreshKeys: func(context.Context, string) (*keyset.Document, error) {
				return nil, &keyset.CooldownError{Until: time.Now().Add(time.Second)}
			}})
			f.Put("gateway/jwks/main", jwttest.New("https://issuer.test").Document())
			f.Put("gateway/config/auth", gatewaytest.Provider(""))
			f.Put("gateway/routes/r", `{"path":"/x","respond":{},"requireAuth":true}`)
			other := jwttest.New("https://issuer.test")
			other.Rotate()
			f.Get("/x", gatewaytest.Bearer(other, map[string]any{"iat": time.Now().Unix()}))
			return f
		}, "GET /x"},
		{"internal_error", "the log", func(t *testing.T) *gatewaytest.Fixture {
			f := gatewaytest.Start(t, "", func(g *gateway.Gateway) {
				g.Use(func(exchange.Handler) exchange.Handler {
					return exchange.HandlerFunc(func(*exchange.Exchange) { panic("on purpose") })
				})
			})
			f.Get("/x")
			return f
		}, "GET /x"},
		{"deadline_exceeded", "grpc-timeout", func(t *testing.T) *gatewaytest.Fixture {
			f := gatewaytest.Start(t, "")
			f.Put("gateway/routes/r", gatewaytest.Route("/x", gatewaytest.TCP(t, func(c net.Conn) { io.Copy(io.Discard, c); c.Close() })))
			f.GrpcStatus("/x", nil, "Grpc-Timeout: 50m")
			return f
		}, "POST /x"},
		{"http1_required", "http2 in gateway/config/https", func(t *testing.T) *gatewaytest.Fixture {
			f := forwarding(t)
			f.GrpcStatus("/x", nil, "Authorization: NTLM abc")
			return f
		}, "POST /x"},
		{"misdirected_request", "clientCertificates", func(t *testing.T) *gatewaytest.Fixture {
			f, ca := forwarding(t), certstest.NewAuthority(t, "CA")
			f.Gateway.Certificates().Set(certs.Files, []*certs.Certificate{gatewaytest.ReadCertificate(t, "a", ca.Issue(t, "a.example"))})
			f.Put("gateway/secrets/ca", strconv.Quote(string(ca.Chain())))
			f.Put("gateway/config/https", `{"clientCertificates":{"ca":"secret:ca","mode":"optional"}}`)
			transport := &http.Transport{Protocols: gatewaytest.OnlyHTTP2(), TLSClientConfig: &tls.Config{RootCAs: ca.Pool(), ServerName: "a.example"}}
			defer transport.CloseIdleConnections()
			response, err := transport.RoundTrip(&http.Request{URL: &url.URL{Scheme: "https", Host: f.ListenTLS(), Path: "/x"}, Host: "b.example", Header: http.Header{}})
			gatewaytest.MustSucceed(t, err)
			response.Body.Close()
			return f
		}, "GET /x"},
	}
}

// The recent failures and Explain name the code of a request that has failed, and the setting that governs it.
func TestExplainReportsErrors(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http has its own parser and timeouts")
	}
	t.Parallel()
	for _, tt := range reportedErrors() {
		t.Run(tt.code, func(t *testing.T) {
			f := tt.provoke(t)
			var recent tail.Batch
			testutil.Eventually(t, "the failure is recorded", func() bool {
				recent, _ = f.Gateway.Tail(tail.Request{Limit: 1})
				return len(recent.Requests) > 0
			})
			got := recent.Requests[0]
			if tt.request != "" {
				got = cmp.Or(f.ExplainRequest(tt.request).Recent, new(tail.Record))
			}
			if got.Code != tt.code || !strings.Contains(got.Setting, tt.setting) {
				t.Errorf("reported as %+v; want the setting %q", got, tt.setting)
			}
			if e := f.ExplainRequest("GET /elsewhere"); e.Recent != nil {
				t.Errorf("another path has the failure %+v", e.Recent)
			}
		})
	}
}

// unprovoked are the codes that the tables of Explain lack, with the reason.
var unprovoked = map[string]string{
	"too_many_passwords":  "needs more waiting checks than a fast machine leaves",
	"file_unavailable":    "needs a shortage of the whole process",
	"bad_chunk_size":      "is the cause of bad_request_body",
	"bad_chunk_extension": "is the cause of bad_request_body",
	"bad_chunk_end":       "is the cause of bad_request_body",
	"trailers_too_large":  "is the cause of bad_request_body",
}

func TestExplainKnowsEveryError(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/errors.md")
	gatewaytest.MustSucceed(t, err)
	var tested []string
	for _, tt := range slices.Concat(predictedErrors(), invalidHeaders()) {
		tested = append(tested, tt.code)
	}
	for _, tt := range reportedErrors() {
		tested = append(tested, tt.code)
	}
	rows := regexp.MustCompile(`(?m)^\| \d{3}[, \d]* \| (.*?) \|`).FindAllStringSubmatch(string(page), -1)
	if len(rows) == 0 {
		t.Fatal("the page lists no errors")
	}
	for _, row := range rows {
		for code := range strings.SplitSeq(strings.ReplaceAll(row[1], "`", ""), ", ") {
			if !slices.Contains(tested, code) && unprovoked[code] == "" {
				t.Errorf("%s: add a row to predictedErrors or reportedErrors, and its setting to package failure", code)
			}
		}
	}
}

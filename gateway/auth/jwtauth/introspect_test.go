package jwtauth_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// The provider is asked on every request about a token with a guarded scope, and about no other.
func TestIntrospection(t *testing.T) {
	answer, calls := "", 0
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		calls++
		id, secret, _ := r.BasicAuth()
		if id != "gate%2Fway" || secret != "s%3Acret" || r.Method != "POST" || r.PostFormValue("token") == "" {
			t.Errorf("%s by %s:%s: %v", r.Method, id, secret, r.PostForm)
		}
		if answer == "slow" {
			<-r.Context().Done()
			return
		}
		if answer == "" {
			w.WriteHeader(500)
		}
		fmt.Fprint(w, answer)
	}))
	defer server.Close()
	settings := &spec.Provider{Introspection: &spec.Introspection{
		Scopes: []string{"Admin"}, Endpoint: spec.URL(server.URL), ClientID: "gate/way", ClientSecret: "secret:gateway",
	}}
	f := newFixture(t, settings, nil)
	defer f.Use(nil, nil, nil)
	plain, guarded := f.issuer.Token(map[string]any{"scope": "read"}), f.issuer.Token(map[string]any{"scope": "read admin"})
	for range 2 {
		if got := result(f.ask("Bearer " + plain)); got != "ok" || calls != 0 {
			t.Errorf("another scope: %s, %d calls", got, calls)
		}
	}
	for i, tt := range []struct{ answer, want string }{
		{`{"active":true,"scope":"read admin"}`, "ok"},
		{`{"active":true}`, "ok"},
		{`{"active":false}`, "401 token_invalid"},
		{`{}`, "401 token_invalid"},
		{`{"active":"true"}`, "503 introspection_failed"},
		{`active`, "503 introspection_failed"},
		{``, "503 introspection_failed"},
		{`{"active":true}`, "ok"},
	} {
		answer = tt.answer
		if got := result(f.ask("Bearer " + guarded)); got != tt.want || calls != i+1 {
			t.Errorf("%s: %s after %d calls, want %s", tt.answer, got, calls, tt.want)
		}
	}
	x := &exchange.Exchange{DryRun: &exchange.DryRun{Steps: make([]exchange.StepReport, 1)}}
	x.Request.Fields.Add("Authorization", []byte("Bearer "+guarded))
	if before := calls; !f.step.Request(x) || x.Identity == nil || calls != before {
		t.Errorf("a dry run: %+v, %d calls", x.DryRun, calls-before)
	}
	answer = "slow"
	settings = &spec.Provider{Introspection: &spec.Introspection{
		Scopes: []string{"admin"}, Endpoint: spec.URL(server.URL), ClientID: "gate/way", ClientSecret: "secret:gateway", Timeout: spec.Duration(10 * time.Millisecond),
	}}
	f.use(settings)
	if got := result(f.ask("Bearer " + guarded)); got != "503 introspection_failed" {
		t.Errorf("without a response: %s", got)
	}
}

// The secret is sent as the metadata says, then in the other way, and from then on in the way that has worked.
func TestIntrospectionMethod(t *testing.T) {
	for _, tt := range []struct {
		offersBody bool
		accepts    string
		refusal    int
		want       string
	}{
		{false, "header", 401, "header ok header ok "},
		{true, "body", 401, "body ok body ok "},
		{false, "body", 400, "header body ok body ok "},
		{true, "header", 403, "body header ok header ok "},
		{false, "neither", 401, "header body 503 introspection_failed header body 503 introspection_failed "},
	} {
		got := ""
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			method := ""
			if _, _, ok := r.BasicAuth(); ok {
				method = "header"
			}
			if r.PostFormValue("client_id") == "gateway" && r.PostFormValue("client_secret") == "s:cret" {
				method += "body"
			}
			if got += method + " "; method != tt.accepts {
				w.WriteHeader(tt.refusal)
			}
			fmt.Fprint(w, `{"active":true}`)
		}))
		f := newFixture(t, &spec.Provider{Introspection: &spec.Introspection{Scopes: []string{"admin"}, ClientID: "gateway", ClientSecret: "secret:gateway"}}, nil)
		d := document(t, f.issuer)
		d.IntrospectionEndpoint, d.IntrospectionSecretInBody = server.URL, tt.offersBody
		f.keys.Store(authority, d)
		for range 2 {
			outcome := result(f.ask("Bearer " + f.issuer.Token(map[string]any{"scope": "admin"})))
			got += outcome + " "
		}
		if got != tt.want {
			t.Errorf("%+v: %s", tt, got)
		}
		f.Use(nil, nil, nil)
		server.Close()
	}
}

// The provider responds to the secret in the header, and then to the secret in the body.
func TestFindingsAboutIntrospection(t *testing.T) {
	var responses []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Accept") != "application/json" {
			t.Errorf("Accept: %s", r.Header.Get("Accept"))
		}
		response := responses[0]
		if r.PostFormValue("client_secret") != "" {
			response = responses[len(responses)-1]
		}
		code, body, _ := strings.Cut(response, " ")
		status, _ := strconv.Atoi(code)
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}))
	defer server.Close()
	const refused = "the provider refuses client gateway with status "
	for _, tt := range []struct {
		responses string
		d         keyset.Document
		want      string
	}{
		{responses: `200 {}`},
		{responses: `200 {"active":true}`, want: "the endpoint says that a made-up token is active"},
		{responses: `200 no`, want: "the response is not valid"},
		{responses: `500|200 {}`, want: "the response has status 500"},
		{responses: `500|200 {}`, d: keyset.Document{SecretInBody: true}},
		{responses: `200 {}|500`, d: keyset.Document{SecretInBody: true, IntrospectionEndpoint: "unused"}},
		{responses: `401|403`, want: refused + "401"},
		{responses: `401|500`, want: "the response has status 500"},
		{responses: `401|200 no`, want: "the response is not valid"},
		{responses: `400 {"error":"invalid_client"}`, want: refused + "400"},
		{responses: `400 {"error":"unauthorized_client"}`, want: refused + "400"},
		{responses: `400|401`, want: "the provider responds to a made-up token with status 400"},
	} {
		responses = strings.Split(tt.responses, "|")
		f := newFixture(t, &spec.Provider{Introspection: &spec.Introspection{Endpoint: spec.URL(server.URL), ClientID: "gateway", Timeout: spec.Duration(time.Hour)}}, nil)
		if got := f.CheckIntrospection(t.Context(), "main", &tt.d); got.Problem != tt.want {
			t.Errorf("%s: %+v", tt.responses, got)
		}
		f.Use(nil, nil, nil)
	}
}

func TestUnusableIntrospectionIsLoggedOnce(t *testing.T) {
	var log strings.Builder
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"active":true}`) }))
	defer server.Close()
	f := newFixture(t, &spec.Provider{}, nil)
	f.Checker = jwtauth.NewChecker(f.keys, nil, slog.New(slog.NewTextHandler(&log, nil)))
	defer f.Use(nil, nil, nil)
	f.step = f.Token("shop", &jwtauth.Rule{Provider: "main", Mode: spec.ModeRequired})
	provider := &spec.Provider{Authority: authority, Introspection: &spec.Introspection{Scopes: []string{"admin"}, Timeout: spec.Duration(time.Hour)}}
	d := document(t, f.issuer)
	for _, step := range []struct{ endpoint, ca, secret, logged string }{
		{server.URL, "not PEM", "s", "the request failed"},
		{server.URL, "", "", "the secret is empty"},
		{"", "", "s", "no introspection endpoint"},
		{server.URL, "", "s", "confirms tokens again"},
	} {
		log.Reset()
		changed := *d
		changed.IntrospectionEndpoint = step.endpoint
		f.keys.Store(authority, &changed)
		for range 2 {
			f.Use(&spec.Auth{Providers: map[spec.Name]*spec.Provider{"main": provider}}, map[string]keyset.Provider{"main": {CA: step.ca}},
				func(spec.TLSRef) []byte { return []byte(step.secret) })
			f.ask("Bearer " + f.issuer.Token(map[string]any{"scope": "admin"}))
		}
		if strings.Count(log.String(), "\n") != 1 || !strings.Contains(log.String(), step.logged) {
			t.Errorf("%+v: logged %s", step, &log)
		}
	}
	f.use(&spec.Provider{})
	if got := f.explain("http", f.issuer.Token(map[string]any{"scope": "admin"})); got != "ann of provider main" {
		t.Errorf("after introspection was turned off: %s", got)
	}
}

package login_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/auth/login"
	"grapevine/gateway/auth/login/logintest"
	"grapevine/gateway/auth/revocation"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/stdhttp"
)

const (
	shop   = "https://shop.example"
	issuer = "https://id.example"
)

// internet has the servers of a test by host. It needs no real connections, so that the time can be faked.
type internet map[string]http.Handler

func (i internet) RoundTrip(r *http.Request) (*http.Response, error) {
	server := i[r.URL.Host]
	if server == nil {
		return nil, fmt.Errorf("no host %s", r.URL.Host)
	}
	received := httptest.NewRequestWithContext(r.Context(), r.Method, r.URL.String(), r.Body)
	received.Header = r.Header.Clone()
	recorder := httptest.NewRecorder()
	server.ServeHTTP(recorder, received)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	response := recorder.Result()
	response.Request = r
	return response, nil
}

// site is a site with two nodes, which take turns, and its provider.
type site struct {
	cause    atomic.Value // of the last error that had one
	t        *testing.T
	provider *logintest.Provider
	net      internet
	nodes    []*login.Sessions
	turn     atomic.Uint32
	known    atomic.Bool // the provider's Document was fetched
	log      bytes.Buffer
	optional bool
	apart    bool // the nodes can't reach each other
	forwards bool // the route forwards access tokens
}

// seen is what the backend has received.
type seen struct {
	Target, Principal, Cookie, Authorization string
	Claims                                   map[string]any
	Scopes                                   []string
}

func start(t *testing.T, change func(*spec.Login)) *site {
	s := &site{t: t, provider: logintest.New(t, issuer), net: internet{}}
	settings := &spec.Login{ClientID: logintest.ClientID}
	if change != nil {
		change(settings)
	}
	for range 2 {
		s.nodes = append(s.nodes, s.node(s, settings))
	}
	s.net["id.example"], s.net["shop.example"] = s.provider, stdhttp.Adapter{Handler: exchange.HandlerFunc(s.serve)}
	return s
}

func (s *site) node(documents login.Documents, settings *spec.Login) *login.Sessions {
	node := login.New(documents, s.refresh, s, slog.New(slog.NewTextHandler(&s.log, nil)))
	node.UseTransport(s.net)
	node.SetKeys([][32]byte{{1}})
	node.SetCluster(member{s, node})
	node.Use([]login.Provider{{Name: "main", Issuer: keyset.Provider{Authority: issuer}, Login: settings.WithDefaults("main"), Secret: logintest.ClientSecret}})
	return node
}

func (s *site) serve(x *exchange.Exchange) {
	node := s.nodes[int(s.turn.Add(1))%len(s.nodes)]
	x.OriginalTarget, x.CorrelationID = x.Request.Target, "id-1"
	if node.Answer(x) {
		if x.Cause != nil {
			s.cause.Store(x.Cause.Error())
		}
		return
	}
	step := node.Step
	if s.forwards {
		step = node.ForwardingStep
	}
	exchange.NewSteps(
		step("main", s.optional),
		exchange.Step{Name: "backend", Request: func(x *exchange.Exchange) bool {
			got := seen{Target: string(x.Request.Target), Principal: x.Principal, Cookie: string(x.Request.Fields.Get("Cookie"))}
			got.Authorization = string(x.Request.Fields.Get("Authorization"))
			if x.Identity != nil {
				got.Claims, got.Scopes = x.Identity.Claims, x.Identity.Scopes
			}
			document, err := json.Marshal(got)
			if err != nil {
				s.t.Error(err)
			}
			x.Respond(200, "application/json", document)
			return false
		}},
		exchange.Step{Name: "login cookies", Response: login.AddCookies},
	).Serve(x)
}

// member is a node's view of its cluster. The first node renews all sessions.
type member struct {
	*site
	self *login.Sessions
}

func (m member) Renew(ctx context.Context, _ string, request json.RawMessage) (answer json.RawMessage, alone bool) {
	if m.self != m.nodes[0] && !m.apart {
		var err error
		if answer, err = m.nodes[0].Renew(ctx, request); err != nil {
			m.t.Error(err)
		}
	}
	return answer, !m.apart
}

func (member) Revoke(context.Context, *revocation.Entry, string) error { return errors.ErrUnsupported }

func (member) ReadOnly() bool { return false }

func (member) PassLogout(context.Context, string, string) error { return errors.ErrUnsupported }

// refresh is the keyset.Refresh of a node that has no Document yet.
func (s *site) refresh(context.Context, string) (*keyset.Document, error) {
	s.known.Store(true)
	return s.provider.Document(), nil
}

// Get implements login.Documents.
func (s *site) Get(provider, authority string) *keyset.Document {
	if provider != "main" || authority != issuer || !s.known.Load() {
		return nil
	}
	return s.provider.Document()
}

func (*site) VerifyMessage(context.Context, string, string, string) (map[string]any, error) {
	return nil, errors.ErrUnsupported
}

// Verify implements login.Verifier. The package tokens has the tests for signatures.
func (s *site) Verify(_ context.Context, provider, token, audience string) (*exchange.Identity, error) {
	payload, err := base64.RawURLEncoding.DecodeString(strings.Split(token, ".")[1])
	if err != nil {
		return nil, err
	}
	identity := &exchange.Identity{Provider: provider}
	if err := json.Unmarshal(payload, &identity.Claims); err != nil {
		return nil, err
	}
	if identity.Claims["aud"] != audience {
		return nil, errors.New("wrong audience")
	}
	identity.Subject, _ = identity.Claims["sub"].(string)
	expires, _ := identity.Claims["exp"].(float64)
	identity.Expires = time.Unix(int64(expires), 0)
	return identity, nil
}

// browser is a client with cookies.
type browser struct {
	*site
	http.Client
}

func (s *site) browser() *browser {
	jar, err := cookiejar.New(nil)
	if err != nil {
		s.t.Fatal(err)
	}
	return &browser{s, http.Client{Transport: s.net, Jar: jar}}
}

// step sends one request like a browser that opens a page, without following a redirect. fields replace the browser's.
func (b *browser) step(url string, fields ...string) *http.Response {
	b.t.Helper()
	request, err := http.NewRequest("GET", url, nil)
	if err != nil {
		b.t.Fatal(err)
	}
	request.Header.Set("Accept", "text/html,*/*;q=0.8")
	request.Header.Set("Sec-Fetch-Mode", "navigate")
	for i := 0; i < len(fields); i += 2 {
		if request.Header.Set(fields[i], fields[i+1]); fields[i+1] == "" {
			request.Header.Del(fields[i])
		}
	}
	client := b.Client
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	response, err := client.Do(request)
	if err != nil {
		b.t.Fatal(err)
	}
	return response
}

// open opens a page and follows redirects. It returns the last response, and the number of redirects.
func (b *browser) open(url string, fields ...string) (response *http.Response, redirects int) {
	b.t.Helper()
	for {
		response = b.step(url, fields...)
		next, err := response.Location()
		if err != nil {
			return response, redirects
		}
		if redirects++; redirects > 10 {
			b.t.Fatalf("too many redirects, the last to %s", next)
		}
		url = next.String()
	}
}

// page opens a page that the backend must answer.
func (b *browser) page(url string) (got seen, redirects int) {
	b.t.Helper()
	response, redirects := b.open(url)
	body, _ := io.ReadAll(response.Body)
	if response.StatusCode != 200 || json.Unmarshal(body, &got) != nil {
		b.t.Fatalf("%s: %d %s", url, response.StatusCode, body)
	}
	return got, redirects
}

// cookies returns the names of the cookies, and the number of those that belong to logins.
func (b *browser) cookies() (names []string, logins int) {
	at, _ := url.Parse(shop)
	for _, cookie := range b.Jar.Cookies(at) {
		if strings.Contains(cookie.Name, ".login.") {
			logins++
		} else {
			names = append(names, cookie.Name)
		}
	}
	slices.Sort(names)
	return names, logins
}

// session returns the cookie of a short session.
func (b *browser) session() *http.Cookie {
	at, _ := url.Parse(shop)
	for _, cookie := range b.Jar.Cookies(at) {
		if cookie.Name == "__Host-gv-main" {
			return cookie
		}
	}
	b.t.Fatal("there is no session")
	return nil
}

// code returns the status, and the title of a problem document or the code on a page.
func code(t *testing.T, response *http.Response) string {
	t.Helper()
	var problem struct{ Title string }
	body, _ := io.ReadAll(response.Body)
	json.Unmarshal(body, &problem)
	if found := regexp.MustCompile(`Error <code>(\w+)`).FindSubmatch(body); found != nil {
		problem.Title = string(found[1])
	}
	return fmt.Sprint(response.StatusCode, " ", problem.Title)
}

func wantCode(t *testing.T, response *http.Response, want string) {
	t.Helper()
	if got := code(t, response); got != want {
		t.Errorf("%s: got %s, want %s", response.Request.URL, got, want)
	}
}

package gatewaytest

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/auth/keyset"
	"grapevine/kv"
)

func KeyHash(key string) string {
	sum := sha256.Sum256([]byte(key))
	return hex.EncodeToString(sum[:])
}

// authService is a service for forward authentication. It accepts requests with the cookie user=NAME.
type authService struct {
	URL   string
	Calls atomic.Int64

	mu   sync.Mutex // guards last
	Last *http.Request
	Body string
}

func StartAuthService(t *testing.T) *authService {
	a := new(authService)
	a.URL = Serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		a.mu.Lock()
		a.Last, a.Body = r, string(body)
		a.mu.Unlock()
		a.Calls.Add(1)
		if control := r.URL.Query().Get("cache"); control != "" {
			w.Header().Set("Cache-Control", control)
		}
		user, err := r.Cookie("user")
		switch {
		case err != nil:
			w.Header().Set("Location", "https://login.example/?rd="+r.Header.Get("X-Forwarded-Uri"))
			w.Header().Add("Set-Cookie", "state=1")
			w.WriteHeader(302)
			io.WriteString(w, "to the login")
		case user.Value == "mallory":
			w.Header().Set("WWW-Authenticate", `Bearer error="x"`)
			w.WriteHeader(401)
			io.WriteString(w, "no, mallory")
		default:
			w.Header().Set("Remote-User", user.Value)
			w.Header().Add("Remote-Groups", "a")
			w.Header().Add("Remote-Groups", "b")
			w.Header().Set("X-User-Roles", "admin")
			w.Header().Set("X-Other", "secret")
			if r.URL.Query().Get("renew") != "" {
				w.Header().Add("Set-Cookie", "session=renewed")
			}
			w.WriteHeader(202)
			io.WriteString(w, "come in")
		}
	})
	return a
}

const WithSecret = `"transforms":{"request":{"set":{"Authorization":"Bearer secret:api"},"append":{"X-Key":"secret:API"}}}`

// StartWithSecret starts a gateway with the secret api.
func StartWithSecret(t *testing.T, static string, use ...func(*gateway.Gateway)) *Fixture {
	f := StartWith(t, NewStore(t), gateway.Options{Static: Parse(t, static), Secrets: PlainSecrets{}}, use...)
	f.Put("gateway/secrets/api", `{"value":"hunter2\n"}`)
	return f
}

// StartLogin starts two gateways that share their session keys. Their route shop needs a login.
func StartLogin(t *testing.T, issuer, secret, more string) (nodes [2]*Fixture) {
	t.Helper()
	to := Backend(t, "shop")
	for i := range nodes {
		store, err := kv.Open(kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { store.Close() })
		f := StartWith(t, store, gateway.Options{Static: Parse(t, ""), Secrets: PlainSecrets{}})
		f.Gateway.SetSessionKeys([][32]byte{{1}})
		f.Put("gateway/secrets/shop", `{"value":"`+secret+`"}`)
		f.Put("gateway/config/auth", `{"providers":{"main":{"authority":"`+issuer+`","audience":"shop","requireHttpsMetadata":false,
			"login":{"clientId":"gateway","clientSecret":"secret:shop"`+more+`}}}}`)
		f.Put("gateway/routes/shop", `{"path":"/shop/{**rest}","backends":["`+to+`"],"auth":{"login":true},"transforms":{"restorePaths":true}}`)
		f.Put("gateway/routes/admin", `{"path":"/admin","backends":["`+to+`"],"auth":{"login":true,"claims":[{"type":"groups","value":"admins"}]}}`)
		f.Put("gateway/routes/home", `{"path":"/home","backends":["`+to+`"],"allowAnonymous":true,"auth":{"login":true}}`)
		f.Put("gateway/routes/open", Route("/open", to))
		nodes[i] = f
	}
	return nodes
}

// User is a browser. It sends its cookies to all nodes, because cookies don't depend on the port.
type User struct {
	T *testing.T
	http.Client
	Origin string // value of Origin; "": none
}

func NewUser(t *testing.T) *User {
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	return &User{T: t, Client: http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}}
}

func (u *User) Send(method, to string, form url.Values) Answer {
	u.T.Helper()
	request, err := http.NewRequest(method, to, strings.NewReader(form.Encode()))
	if err != nil {
		u.T.Fatal(err)
	}
	request.Header.Set("Accept", "text/html")
	if method == "POST" {
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	if u.Origin != "" {
		request.Header.Set("Origin", u.Origin)
	}
	response, err := u.Do(request)
	if err != nil {
		u.T.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		u.T.Fatal(err)
	}
	return Answer{response, string(body)}
}

func (u *User) Open(f *Fixture, target string) Answer {
	u.T.Helper()
	return u.Send("GET", "http://"+f.Address+target, nil)
}

// StartTenants starts a gateway with the route /booking to the cluster booking, and the tenants acme, which has its own
// cluster, and globex, which has none.
func StartTenants(t *testing.T, tenancy string, use ...func(*gateway.Gateway)) *Fixture {
	t.Helper()
	f := Start(t, "", use...)
	f.Put("gateway/config/tenancy", tenancy)
	f.Put("gateway/clusters/booking", `{"destinations":{"a":"`+Backend(t, "shared")+`"}}`)
	f.Put("gateway/clusters/acme-pool", `{"destinations":{"a":"`+Backend(t, "acme")+`"}}`)
	f.Put("gateway/routes/booking", OnCluster("/booking/{**rest}", "booking"))
	f.Put("gateway/tenants/acme", `{"clusters":{"booking":"acme-pool"}}`)
	f.Put("gateway/tenants/globex", `{}`)
	return f
}

// WantTenant checks which backend gets a request, and the tenant in its header, in any spelling.
func (a Answer) WantTenant(t *testing.T, backend, tenant string) {
	t.Helper()
	got := a.Seen(t)
	var values []string
	for name, lines := range got.Header {
		if strings.EqualFold(strings.ReplaceAll(name, "_", "-"), "X-Tenant-Id") {
			values = append(values, lines...)
		}
	}
	if got.Backend != backend || strings.Join(values, ",") != tenant || tenant == "" && values != nil {
		t.Errorf("backend %s got the request with the tenant %q; want %s with %q", got.Backend, values, backend, tenant)
	}
}

// StartIssuer starts a gateway whose providers can't be reached. Tests put their keys into the store.
func StartIssuer(t *testing.T, static string) (*Fixture, *jwttest.Issuer) {
	t.Helper()
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	f := StartWith(t, store, gateway.Options{
		Static: Parse(t, static), Secrets: PlainSecrets{},
		RefreshKeys: func(context.Context, string) (*keyset.Document, error) {
			return nil, errors.New("the issuer does not respond")
		},
	})
	issuer := jwttest.New("https://issuer.test")
	f.Put("gateway/jwks/main", issuer.Document())
	return f, issuer
}

// Provider returns the value of gateway/config/auth with the provider main. more contains additional JSON fields.
func Provider(more string) string {
	return `{"providers":{"main":{"authority":"https://issuer.test","audience":"shop"` + more + `}}}`
}

func Bearer(issuer *jwttest.Issuer, claims map[string]any) string {
	all := map[string]any{"aud": "shop"}
	for name, value := range claims {
		all[name] = value
	}
	return "Authorization: Bearer " + issuer.Token(all)
}

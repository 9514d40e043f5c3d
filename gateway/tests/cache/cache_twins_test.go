package cache_test

import (
	"crypto/sha1"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/auth/login/logintest"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
)

// twins are two gateways with the same backend, providers, consumers and tenants. Only one gets routes with a cache.
type twins struct {
	t                *testing.T
	plain, cached    *gatewaytest.Fixture
	backend, decider string
	began            time.Time // the time of both gateways, which stands still so that no session is renewed
	site             atomic.Pointer[twinSite]
	reached          atomic.Int64 // requests at the backend
	// callers has each kind of credential, by a text in the routes that accept it.
	callers map[string]func(name string) twinCaller
}

// twinCaller has the parts of a request that identify its caller.
type twinCaller struct {
	query  string
	fields []string
}

func startTwins(t *testing.T) *twins {
	p := &twins{t: t, began: time.Now(), decider: gatewaytest.StartAuthService(t).URL}
	p.backend = gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		p.reached.Add(1)
		p.site.Load().ServeHTTP(w, r)
	})
	issuer := jwttest.New("")
	issuer.URL = gatewaytest.Serve(t, issuer.ServeHTTP)
	var web *logintest.Provider
	web = logintest.New(t, gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) { web.ServeHTTP(w, r) }))
	web.SetLife(24 * time.Hour)
	p.plain, p.cached = p.startTwin(issuer.URL, web.Issuer), p.startTwin(issuer.URL, web.Issuer)

	tokens, tenantTokens, sessions := map[string]string{}, map[string]string{}, map[string]string{}
	for name, role := range map[string]string{"ann": "admin", "bob": "guest"} {
		tokens[name] = issuer.Token(map[string]any{"aud": "shop", "sub": name, "role": role})
		tenantTokens[name] = issuer.Token(map[string]any{"aud": "shop", "sub": "ann", "role": role, "tenant_id": map[string]string{"ann": "globex", "bob": "initech"}[name]})
		web.SetUser(map[string]any{"sub": name, "role": role})
		browser := gatewaytest.NewUser(t)
		browser.Open(p.plain, "/login")
		for _, cookie := range browser.Jar.Cookies(&url.URL{Scheme: "http", Host: p.plain.Address}) {
			sessions[name] += cookie.String() + "; "
		}
	}
	field := func(format string, values ...any) twinCaller {
		return twinCaller{fields: []string{fmt.Sprintf(format, values...)}}
	}
	p.callers = map[string]func(string) twinCaller{
		`"apiKey"`:     func(name string) twinCaller { return field("X-API-Key: key-%s", name) },
		`"X-Key","`:    func(name string) twinCaller { return field("X-Key: key-%s", name) },
		`"query":"key`: func(name string) twinCaller { return twinCaller{query: "&key=key-" + name} },
		`"basic"`: func(name string) twinCaller {
			return field("Authorization: Basic %s", base64.StdEncoding.EncodeToString([]byte(name+":password")))
		},
		`uth":`:         func(name string) twinCaller { return field("Authorization: Bearer %s", tokens[name]) },
		`"tokenQuery"`:  func(name string) twinCaller { return twinCaller{query: "&access_token=" + tokens[name]} },
		`"login"`:       func(name string) twinCaller { return field("Cookie: %s", sessions[name]) },
		`"forwardAuth"`: func(name string) twinCaller { return field("Cookie: user=%s", name) },
		`"staff"`:       func(name string) twinCaller { return field("X-Staff: %s", name) },
		`"auth":{"m`:    func(name string) twinCaller { return field("Authorization: Bearer %s", tenantTokens[name]) },
		"certificate":   func(name string) twinCaller { return field("X-Certificate: %s", name) },
	}
	return p
}

func (p *twins) startTwin(issuer, web string) *gatewaytest.Fixture {
	t := p.t
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{
		Static: gatewaytest.Parse(t, ""), Secrets: gatewaytest.PlainSecrets{}, Steps: []gateway.StepFactory{staffStep}, Now: func() time.Time { return p.began },
	}, certificateFromHeader)
	f.Gateway.SetSessionKeys([][32]byte{{1}})
	f.Put("gateway/secrets/web", fmt.Sprintf(`{"value":%q}`, logintest.ClientSecret))
	f.Put("gateway/secrets/backend", `{"value":"for-the-backend"}`)
	f.Put("gateway/config/auth", fmt.Sprintf(`{"providers":{"main":{"authority":%q,"audience":"shop","requireHttpsMetadata":false},
		"web":{"authority":%q,"audience":"shop","requireHttpsMetadata":false,"login":{"clientId":"gateway","clientSecret":"secret:web","idleTimeout":"48h","lifetime":"48h"}}}}`, issuer, web))
	f.Put("gateway/routes/login", `{"path":"/login","respond":{},"auth":{"provider":"web","login":true}}`)
	password := sha1.Sum([]byte("password"))
	for _, name := range []string{"ann", "bob"} {
		f.Put("gateway/consumers/"+name, fmt.Sprintf(`{"keys":["%x"],"password":"{SHA}%s"}`, sha256.Sum256([]byte("key-"+name)), base64.StdEncoding.EncodeToString(password[:])))
	}
	f.Put("gateway/clusters/shop", fmt.Sprintf(`{"destinations":{"a":%q}}`, p.backend))
	f.Put("gateway/clusters/sink", fmt.Sprintf(`{"destinations":{"a":%q}}`, gatewaytest.Backend(t, "sink")))
	f.Put("gateway/clusters/own", `{"allowSecrets":["secret:backend"]}`)
	a := gatewaytest.AnnounceTo(t, f)
	a.Announce("own/1", "/own", p.backend, "endpointsDigest",
		a.ListedFor("own", `[{"path":"/{**rest}"},{"path":"/app/{seed}/report","claims":[{"type":"role","value":"admin"}]}]`))
	f.Put("gateway/config/tenancy", `{"domain":"tenants.test","resolvers":["claim","subdomain","path"],"pathPrefix":"/t"}`)
	f.Put("gateway/tenants/acme", `{"clusters":{"shop":"own"}}`)
	f.Put("gateway/tenants/globex", `{}`)
	f.Put("gateway/tenants/initech", `{}`)
	return f
}

// staffStep identifies callers by a header, which it replaces with another.
var staffStep = gateway.StepFactory{Name: "staff", New: gateway.WithSettings(func(struct{}) (exchange.Step, error) {
	return exchange.Step{Request: func(x *exchange.Exchange) bool {
		if name := x.Request.Fields.Get("X-Staff"); name != nil {
			x.Request.Fields.Del("X-Staff")
			x.Request.Fields.Add("X-Known-As", name)
		}
		return true
	}}, nil
})}

// certificateFromHeader stands for a TLS listener that verifies clients and names them in a header.
func certificateFromHeader(g *gateway.Gateway) {
	g.Use(func(next exchange.Handler) exchange.Handler {
		return exchange.HandlerFunc(func(x *exchange.Exchange) {
			if name := x.Request.Fields.Get("X-Certificate"); name != nil {
				x.Request.Certificate = &x509.Certificate{Raw: name}
				x.Request.Fields.Add("X-Known-As", name)
			}
			next.Serve(x)
		})
	})
}

package cache_test

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/httpcache/purge"
	"grapevine/gateway/spec"
)

// startWithConsumers starts a site with the API keys key-ann and key-bob, and the secret s.
func startWithConsumers(t *testing.T, fields string) *cachedSite {
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Static: gatewaytest.Parse(t, ""), Secrets: gatewaytest.PlainSecrets{}})
	f.Put("gateway/secrets/s", `{"value":"first"}`)
	for _, name := range []string{"ann", "bob"} {
		f.Put("gateway/consumers/"+name, fmt.Sprintf(`{"keys":["%x"]}`, sha256.Sum256([]byte("key-"+name))))
	}
	return startCachedIn(f, fields)
}

const annsKey, bobsKey = "X-API-Key: key-ann", "X-API-Key: key-bob"

func TestRemovedCredentialsSeparateCallers(t *testing.T) {
	for cache, response := range map[string]string{`{"headers":["X-API-Key"]}`: "Set-X: x", `{}`: "Set-Vary: X-API-Key", `{"headers":["Authorization"]}`: "Set-X: x"} {
		s := startWithConsumers(t, `"credentials":{"apiKey":{}},"cache":`+cache)
		s.want("1", "stored", "/", annsKey, public, response)
		s.want("2", "stored", "/", bobsKey, public, response)
		s.want("1", "hit", "/", annsKey)
	}
}

func TestBackendsOwnCredentialsAreNotShared(t *testing.T) {
	for _, name := range []string{"X-Auth-Token", "private-token", "apikey"} {
		s := startWithConsumers(t, `"cache":{"lifetime":"5m"}`)
		s.want("1", "", "/", name+": ann")
		s.want("2", "", "/", name+": bob")
		s.want("3", "stored", "/")

		s = startWithConsumers(t, `"cache":{"lifetime":"5m","headers":["`+name+`"]}`)
		s.want("1", "stored", "/", name+": ann")
		s.want("2", "stored", "/", name+": bob")
		s.want("1", "hit", "/", name+": ann")
	}
}

func TestPurgeIgnoresAKeyInTheQuery(t *testing.T) {
	s := startWithConsumers(t, `"credentials":{"apiKey":{"query":"key"}},"cache":{"invalidateAllNodes":true}`)
	s.want("1", "stored", "/a?key=key-ann&page=1", public)
	s.Gateway.PurgeCache(purge.Purge{URL: "http://gateway.test/a?page=1"})
	s.want("2", "stored", "/a?key=key-ann&page=1", public)

	shared := make(chan string, 1)
	s.Gateway.OnCacheInvalidation(func(url string) { shared <- url })
	s.Ask("POST", "/a?page=1&key=key-bob")
	if url := <-shared; url != "http://gateway.test/a?page=1" {
		t.Errorf("other nodes get %q", url)
	}
	s.want("4", "stored", "/a?key=key-ann&page=1", public)
}

func TestSecretOfARouteIsNoIdentity(t *testing.T) {
	s := startWithConsumers(t, `"cache":{"lifetime":"1h"},"transforms":{"request":{"set":{"Authorization":"Bearer secret:s"}}}`)
	s.want("1", "stored", "/")
	s.want("1", "hit", "/")
	s.Put("gateway/secrets/s", `{"value":"second"}`)
	s.want("2", "stored", "/")
}

func TestCachePerCaller(t *testing.T) {
	const private = "Set-Cache-Control: private, max-age=3600"
	s := startWithConsumers(t, `"credentials":{"apiKey":{}},"cache":{"perCaller":true}`)
	s.want("1", "stored", "/", annsKey, private)
	s.want("2", "stored", "/", bobsKey, private)
	s.want("1", "hit", "/", annsKey)
	s.Gateway.PurgeCache(purge.Purge{URL: "/"})
	s.want("3", "stored", "/", bobsKey, private)

	s.setRoute(`"cache":{"perCaller":true}`)
	s.want("4", "fwd=miss", "/", private)
	s.want("5", "fwd=miss", "/", private)
	s.setRoute(fmt.Sprintf(`"cache":{"perCaller":true},"forwardAuth":{"url":%q}`, gatewaytest.Backend(t, "decider")))
	s.want("6", "fwd=miss", "/", "Authorization: Bearer ann", private)
	s.want("7", "fwd=miss", "/", "Authorization: Bearer ann", private)
}

func TestUsersOfOneKeyHaveTheirOwnCopies(t *testing.T) {
	const private = "Set-Cache-Control: private, max-age=3600"
	s := startWithConsumers(t, fmt.Sprintf(`"credentials":{"apiKey":{}},"cache":{"perCaller":true},"forwardAuth":{"url":%q}`, gatewaytest.Backend(t, "decider")))
	s.want("1", "stored", "/", annsKey, private, "X-Token: carl", "X-Correlation-Id: a")
	s.want("2", "stored", "/", annsKey, private, "X-Token: dora")
	s.want("1", "hit", "/", annsKey, private, "X-Token: carl", "X-Correlation-Id: b", "Referer: /other")
}

func TestIgnoredCookies(t *testing.T) {
	s := startCached(t, `"cache":{"lifetime":"1h","ignoreCookies":["_ga*"]}`)
	s.want("1", "stored", "/", "Cookie: _ga=1; _ga_X=2")
	s.want("1", "hit", "/", "Cookie: _ga=3")
	s.want("2", "fwd=miss", "/", "Cookie: _ga=3; session=ann")
	if got := strings.Join(s.last.Load().Header.Values("Cookie"), "; "); got != "session=ann" {
		t.Errorf("the backend got the cookies %q", got)
	}
	s.Put("gateway/clusters/c", fmt.Sprintf(`{"destinations":{"a":%q},"loadBalancing":"hash","hashOn":"cookie:_ga"}`, s.backend))
	s.Put("gateway/routes/r", `{"path":"/","cluster":"c","cache":{"ignoreCookies":["_ga*"]}}`)
	s.Get("/", "Cookie: _ga=3; _ga_X=2")
	if got := s.last.Load().Header.Get("Cookie"); got != "_ga=3" {
		t.Errorf("with hashOn, the backend got the cookies %q", got)
	}
}

func TestHitNeedsTheClaimsOfATenantsEndpoint(t *testing.T) {
	p := startTwins(t)
	p.site.Store(&twinSite{seed: 1, cache: new(spec.Cache), control: "public, max-age=3600"})
	p.cached.Put("gateway/routes/r", `{"path":"/app/{**rest}","cluster":"shop","cache":"on","auth":{"mode":"optional"}}`)
	p.cached.Put("gateway/config/tenancy", `{"domain":"tenants.test","resolvers":["subdomain"]}`)
	const target, tenant = "/app/1/report", "Host: acme.tenants.test"
	if a := p.cached.Get(target, append(p.callers[`uth":`]("ann").fields, tenant)...); !strings.Contains(a.Header.Get("Cache-Status"), "stored") {
		t.Fatalf("an administrator: %d %v", a.StatusCode, a.Header)
	}
	if a := p.cached.Get(target, tenant); a.StatusCode != 401 {
		t.Errorf("a client without a token: got %d, want 401", a.StatusCode)
	}
}

func TestCookieBesideTheCredentialOfARoute(t *testing.T) {
	const ann, bob = "Cookie: sid=ann", "Cookie: sid=bob"
	for _, own := range []string{`"set":{"X-API-Key":"k"}`, `"append":{"authorization":"k"}`, `"set":{"X-User-Id":"service"}`} {
		s := startCached(t, `"cache":{"cookies":["theme"]},"transforms":{"request":{`+own+`}}`)
		s.want("1", "fwd=miss", "/me", ann, fresh)
		s.want("2", "fwd=miss", "/me", bob, fresh)
		s.wantExplained("a cookie beside the route's own credential", "/me", bob)

		s.want("3", "stored", "/me", fresh)
		s.want("3", "hit", "/me")
		s.want("4", "fwd=miss", "/me", ann, fresh)

		s.want("5", "stored", "/listed", "Cookie: theme=dark", fresh)
		s.want("5", "hit", "/listed", "Cookie: theme=dark")

		s.want("6", "stored", "/public", ann, public)
		s.want("6", "hit", "/public", bob)
	}
	s := startCached(t, `"cache":{},"transforms":{"request":{"set":{"X-Site":"shop"}}}`)
	s.want("1", "stored", "/", ann, fresh)
	s.want("1", "hit", "/", bob)
}

func TestCookieForAffinityIsNeitherRemovedNorAUsers(t *testing.T) {
	s := startCached(t, `"cache":"on"`)
	s.Put("gateway/clusters/c", fmt.Sprintf(`{"destinations":{"a":%q},"affinity":{"cookie":"sticky"}}`, s.backend))
	s.Put("gateway/routes/r", `{"path":"/","cluster":"c","cache":{"lifetime":"1h","ignoreCookies":["st*"]}}`)
	s.want("1", "stored", "/")
	s.want("1", "hit", "/", "Cookie: sticky=a; stats=1")
	s.want("2", "fwd=miss", "/", "Cookie: sticky=a,session=ann") // some backends find two cookies in it
}

func TestUnknownHeadersSeparateCopiesWithoutALifetime(t *testing.T) {
	s := startWithConsumers(t, `"cache":{"lifetime":"1h"}`)
	s.want("1", "stored", "/", "Remote-User: ann")
	s.want("2", "stored", "/", "Remote-User: bob")
	s.want("3", "stored", "/")
	s.want("1", "hit", "/", "Remote-User: ann")
	s.want("3", "hit", "/", "CF-Ray: 1", "X-Amz-Cf-Id: 2", "Fastly-Client-IP: 10.0.0.1", "X-Amzn-Trace-Id: 3", "User-Agent: other")
	s.want("4", "stored", "/", "CloudFront-Viewer-Cert-Subject: ann")

	s.want("5", "stored", "/anonymous-first")
	s.want("6", "stored", "/anonymous-first", "X-Password: ann")

	s.want("7", "stored", "/lifetime", "Set-Cache-Control: max-age=3600", "X-Own-Trace: 1")
	s.want("7", "hit", "/lifetime", "X-Own-Trace: 2")
}

func TestRequestIDsDoNotSeparateResponses(t *testing.T) {
	s := startCached(t, `"cache":{"lifetime":"5m"}`)
	for name, shared := range map[string]bool{
		"Fly-Request-Id": true, "X-AppGW-Trace-Id": true, "X-ARR-LOG-ID": true, "CDN-RequestId": true, "TraceId": true, "X-Tt-Logid": true,
		"Log-Id": true, "X-Original-Request-Id": true,
		"X-Blog-Id": false, "X-Catalog-Id": false, "X-Blogid": false, "X-Requester-Id": false, "X-Request-Id-Of-User": false, "X-Auth-Request-Id": false,
	} {
		first, second := s.Get("/"+name, name+": 1").Body, s.Get("/"+name, name+": 2").Body
		if got := first == second; got != shared {
			t.Errorf("%s: the response is shared: got %t, want %t", name, got, shared)
		}
	}
}

func TestZeroLifetimeStoresOnlyResponsesWithTheirOwn(t *testing.T) {
	s := startCached(t, `"cache":{"lifetime":"0s","staleWhileRevalidate":"1h"}`)
	const modified = "Set-Last-Modified: Mon, 01 Jan 2001 00:00:00 GMT"
	s.want("1", "", "/", modified)
	s.want("2", "", "/", modified)
	s.want("3", "stored", "/own", fresh)
	s.want("3", "hit", "/own", fresh)
}

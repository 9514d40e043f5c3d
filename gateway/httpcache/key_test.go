package httpcache

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/spec"
)

// pair is two requests, and whether the second gets the response to the first.
type pair struct {
	first, second string
	shares        bool
}

func wantSharing(t *testing.T, name string, settings spec.Cache, r Route, head string, pairs []pair) {
	withSite(t, name, settings, func(s *site) {
		for _, p := range pairs {
			s.configure(settings, r)
			s.load(p.first, head, "x")
			s.equal(fmt.Sprintf("%q and then %q share", p.first, p.second), s.stored(p.second) == "x", p.shares)
		}
	})
}

func TestKeyHasAllFromWhichABackendBuildsURLs(t *testing.T) {
	wantSharing(t, "all", spec.Cache{}, Route{TenantHeader: "X-Tenant"}, public, []pair{
		{"", ":listener: b", false},
		{"", ":scheme: https", false},
		{"", ":authority: b.test", false},
		{":authority: b.test", ":authority: b.test\n:host: c.test", false},
		{"", ":forwarded: /b", false},
		{"/a/b", ":forwarded: /b", false},
		{":forwarded: /b", "/c\n:forwarded: /b", false},
		{":tenant: t", ":tenant: t\nX-Tenant: t", true},
		{":tenant: t", ":tenant: t\nX-Tenant: u", false},
		{"", "X-Forwarded-For: 1\nX-Real-Ip: 1\nX-Forwarded-Proto: http\nX-Forwarded-Host: h.test\nX-Forwarded-Port: 80", true},
		{"", "x-forwarded-for: 1\nx-original-forwarded-for: 1\nx-forwarded-proto: http\nx-forwarded-host: h.test\nx-forwarded-port: 80", true},
		{"", "X-Forwarded-Proto: https", false},
		{"", "x-forwarded-proto: https", false},
		{"", "x-forwarded-host: b.test", false},
		{"", "x-forwarded-port: 81", false},
		{"", "X-Forwarded-Port: 81", false},
		{"X-Host: 1", "Forwarded: x-host:1", false},
		{"", "X-Host: http", false},
		{"", "X-Host: h.test", false},
		{"", "X-Host: 80", false},
		{"X-ORIGINAL-AZ: 1", "x-original-az: 1", true},
		{"Forwarded: for=a;by=b;host=h", "Forwarded: For=c;by=d;host=h", true},
		{"Forwarded: host=h;for=a", "Forwarded: host=h;for=b", true},
		{"Forwarded: for=a,host=h", "Forwarded: for=a;host=h", false},
		{"Forwarded: for=a host=h", "Forwarded: for=a host=i", false},
	})
	wantSharing(t, "some parameters", spec.Cache{IgnoreQuery: []string{"utm*", "ref"}}, Route{TokenQuery: "t"}, public, []pair{
		{"/a?x=1", "/a?utm=1&x=1&ref=2&%75tm_a=3", true},
		{"/a", "/a?ut=1", false},
		{"/a", "/a?refs=1", false},
		{"/a", "/a?%78=1", false},
		{"/a?x=1&y=2", "/a?x=1y=2", false},
		{"/a?utm=1;x=1", "/a?utm=1;x=2", false},
		{":token: 1", ":token: 2", false},
	})
	wantSharing(t, "token outside the key", spec.Cache{Query: []string{"x"}}, Route{TokenQuery: "t"}, public, []pair{
		{":token: 1", ":token: 2", true},
		{"/a?x=1", "/a?x=2", false},
	})
	wantSharing(t, "fields of the route", spec.Cache{}, Route{FromRequest: []string{"X-From"}}, public, []pair{
		{"+X-From: 1", "+X-From: 2", false},
		{":principal: ann", ":principal: bob", true},
		{":principal: \tann", ":principal: \tbob", false},
		{"", "X-User: ann", true},
	})
}

func TestKeyMayHave16KiB(t *testing.T) {
	withSite(t, "", spec.Cache{}, func(s *site) {
		l, _ := s.look(s.request("/").Exchange)
		longest := "/" + strings.Repeat("a", 16<<10-len(l.key))
		s.load(longest, fresh, "x")
		s.equal("at the limit", s.stored(longest), "x")
		s.equal("beyond it", s.explain(longest+"a", false), "bypass: the key is too long")
	})
}

func TestWhatCountsAsAnIdentity(t *testing.T) {
	wantSharing(t, "plain", spec.Cache{}, Route{}, fresh, []pair{
		{"", ":principal: ann", false},
		{"", ":identity", false},
		{"", ":granted", false},
		{"", ":token: 1", false},
		{"", ":certificate: 1", false},
		{"", "X-User: ann\nCookie: a=b", false},
		{"", "Cookie: a=b", true},
	})
	wantSharing(t, "own credential", spec.Cache{Cookies: []string{"lang"}}, Route{OwnFields: []string{"Authorization"}}, fresh, []pair{
		{"+Authorization: own\n+A: 1", "+Authorization: own", true},
		{"+Authorization: own", "Authorization: ann\n+Authorization: own", false},
		{"+Authorization: own", "+Authorization: own\nCookie: a=b", false},
		{"+Authorization: own\nCookie: lang=de", "+Authorization: own\nCookie: lang=de; ", true},
	})
	withSite(t, "a cookie beside the own credential", spec.Cache{}, func(s *site) {
		s.configure(spec.Cache{}, Route{OwnFields: []string{"Authorization"}})
		s.load("Cookie: a=b", fresh, "x")
		s.equal("is explained", strings.Contains(s.whyNot("Cookie: a=b"), "a cookie beside the route's own credential"), true)
		s.load("/b\nCookie: a=b", public, "x")
		s.equal("a public response", s.stored("/b"), "x")
	})
	wantSharing(t, "sets a cookie without a name", spec.Cache{Lifetime: new(spec.Duration(time.Hour))}, Route{}, "200\nSet-Cookie: =b", []pair{{"", "", false}})
	wantSharing(t, "cookies", spec.Cache{Lifetime: new(spec.Duration(time.Hour)), Cookies: []string{"lang"}}, Route{}, "200", []pair{
		{"", "Cookie: =b", false},
		{"", "Cookie: ;", true},
	})
}

func TestCallersHaveTheirOwnCopies(t *testing.T) {
	const ann, user = "Authorization: ann\n", ":identity\n:realm: provider\n"
	const own = private + ", max-age=60"
	settings := spec.Cache{PerCaller: true, IgnoreCookies: []string{"_ga*"}, IgnoreQuery: []string{"key", "t"}}
	wantSharing(t, "credentials", settings, Route{KeyQuery: "key", TokenQuery: "t", Sessions: [][]byte{[]byte("_gas")}}, own, []pair{
		{ann, ann + "A: 1\nCookie: _ga=1\n+X-Gw-Identity: 1\n+If-None-Match: \"x\"", true},
		{"X-API-Key: 1", "X-API-Key: 1", true},
		{":certificate: 1", ":certificate: 1", true},
		{user, user, true},
		{":identity\n:realm: forwardAuth", ":identity\n:realm: forwardAuth", true},
		{":identity\n:realm: step", ":identity\n:realm: step", false},
		{":realm: provider", ":realm: provider", false},
		{"X-User: ann", "X-User: ann", false},
		{ann, "Authorization: bob", false},
		{":certificate: 1", ":certificate: 2", false},
		{user, ":identity\n:realm: forwardAuth", false},
		{user + ":principal: ann", user + ":principal: bob", false},
		{user + ":token: 1", user + ":token: 2", false},
		{user + "/a?key=1", user + "/a?key=2", false},
		{ann + "DPoP: 1", ann + "DPoP: 2", false},
		{ann + "X-User: 1", ann + "X-User: 2", false},
		{ann + "+Role: 1", ann + "+Role: 2", false},
		{ann + "Role: 0\n+Role: 1", ann + "Role: 0\n+Role: 2", false},
		{ann + "A: 1\n+Role: 1", ann + "A: 1", false},
		{ann + "Cookie: a=1\n-Cookie", ann + "Cookie: a=2\n-Cookie", false},
		{ann + "Cookie: _gas=1", ann + "Cookie: _gas=2", false},
		{ann + "+Cookie: a=1", ann + "+Cookie: a=2", false},
	})
	wantSharing(t, "a step identifies", settings, Route{Identifies: true}, own, []pair{
		{ann, ann, false},
		{user + "A: 1\nB: 2\nAccept: a\n:id: 7\nId: 7", user + "B: 2\nA: 1\nAccept: b\n:id: 8\nId: 8", true},
		{user + "A: 1", user + "A: 2", false},
	})
	wantSharing(t, "consumers", settings, Route{Consumers: true}, own, []pair{{":principal: ann", ":principal: ann", true}})
}

func TestNamedCredentialsSeparateCallers(t *testing.T) {
	const ann, bob = ":principal: ann\n", ":principal: bob\n"
	sessions := Route{Sessions: [][]byte{[]byte("sid")}}
	wantSharing(t, "credential", spec.Cache{}, Route{}, public+"\nVary: Authorization", []pair{
		{ann, bob, false},
		{ann + "Cookie: a=1", ann + "Cookie: a=2", true},
		{"", "+A: 1", true},
	})
	wantSharing(t, "identity header", spec.Cache{}, Route{}, public+"\nVary: X-User, A", []pair{
		{":realm: a\n+X-User: ann", ":realm: b\n+X-User: ann", false},
		{":realm: a\n+X-User: ann", ":realm: a\nX-User: bob\n-X-User\n+X-User: ann", true},
		{"X-User: ann\n-X-User\n" + ann, "X-User: bob\n-X-User\n" + ann, false},
		{"A: 1", ann + "A: 1", true},
		{ann + ":realm: a\nA: 1\n-A", ann + ":realm: a\nA: 2\n-A", false},
		{"A: 1\n-A", "A: 2\n-A", true},
		{"A: 1\nA: 2", "A: 1, 2", true},
		{"A: b", "A: B", false},
	})
	wantSharing(t, "Cookie", spec.Cache{}, Route{}, public+"\nVary: Cookie", []pair{{ann, bob, true}})
	wantSharing(t, "Cookie with a step that identifies", spec.Cache{}, Route{Identifies: true}, public+"\nVary: Cookie", []pair{{ann, bob, false}})
	wantSharing(t, "Cookie with sessions", spec.Cache{}, sessions, public+"\nVary: Cookie", []pair{
		{ann, bob, false},
		{ann + "Cookie: sid=1\n-Cookie", ann + "Cookie: sid=2\n-Cookie", false},
	})
	wantSharing(t, "a session", spec.Cache{Cookies: []string{"sid"}}, sessions, public, []pair{{ann, bob, false}, {ann, ann, true}, {"", "+A: 1", true}})
	wantSharing(t, "a cookie with sessions", spec.Cache{Cookies: []string{"lang"}}, sessions, public, []pair{
		{"Cookie: lang=de", bob + "Cookie: lang=de; a=1", true},
		{ann + "Cookie: lang=de\n-Cookie", ann + "Cookie: lang=en\n-Cookie", false},
		{"", "Cookie: a=1,LANG=de", false},
		{"", "Cookie: a=1 lang=de", false},
	})
	wantSharing(t, "a cookie", spec.Cache{Cookies: []string{"lang"}}, Route{}, public, []pair{{ann + "Cookie: lang=de\n-Cookie", bob, true}})
}

func TestFilterChangesOnlyReads(t *testing.T) {
	const cookies = "/a?utm=1\nCookie: _ga=1; _gab=2; _g=3; id=4; ids=5; _gal=6; _gah=7\nCookie: id=8\nEmpty: \nA: id=9\n"
	withSite(t, "", spec.Cache{IgnoreQuery: []string{"utm"}, IgnoreCookies: []string{"_ga*", "id"}, Cookies: []string{"_gal"}}, func(s *site) {
		s.cluster.Planned.Policy.HashOn = "cookie:_gah"
		const all = "_ga=1; _gab=2; _g=3; id=4; ids=5; _gal=6; _gah=7, id=8 4 id=9"
		for lines, want := range map[string]string{
			"":                    "/a _g=3; ids=5; _gal=6; _gah=7 3 id=9",
			":upgrade: websocket": "/a?utm=1 " + all,
			":method: POST":       "/a?utm=1 " + all,
		} {
			r := s.request(cookies + lines).Request
			s.equal(lines, fmt.Sprintf("%s %s %d %s", r.Target, r.Fields.Joined("Cookie"), len(r.Fields), r.Fields.Get("A")), want)
		}
		s.configure(spec.Cache{IgnoreCookies: []string{"*"}}, Route{})
		for _, hashOn := range []spec.HashOn{"", "ip"} {
			s.cluster.Planned.Policy.HashOn = hashOn
			s.equal("fields", len(s.request("Cookie: =1; ip=2").Request.Fields), 0)
		}
		s.configure(spec.Cache{IgnoreCookies: []string{"a*"}}, Route{})
		s.equal("another beginning", string(s.request("Cookie: ab=1; ba=2").Request.Fields.Get("Cookie")), "ba=2")
		s.configure(spec.Cache{Query: []string{"a"}}, Route{})
		s.equal("without ignored cookies", string(s.request("Cookie: a=1;b=2").Request.Fields.Get("Cookie")), "a=1;b=2")
		s.configure(spec.Cache{}, Route{})
		s.equal("nothing to filter", s.FilterStep().Name, "")
	})
}

func TestClientsShareOnlyCodingsThatTheyAccept(t *testing.T) {
	const accepts, seven = "Accept-Encoding: ", "a,b,c,d,e,f,g,"
	wantSharing(t, "gzip", spec.Cache{}, Route{}, fresh+"\nContent-Encoding: gzip", []pair{
		{accepts + "gzip", "A: 1\n" + accepts + seven + "gzip", true},
		{accepts + "gzip", accepts + seven + "h,gzip", false},
		{accepts + "gzip", accepts + "gzip, *", false},
		{accepts + "gzip", "Accept_Encoding: gzip", false},
		{accepts + "gzip", accepts + "br\n" + accepts + "gzip", false},
		{accepts + "br", accepts + "zstd", false},
		{accepts + "br, ZSTD", accepts + "BR,zstd", true},
	})
	wantSharing(t, "identity", spec.Cache{}, Route{}, fresh+"\nContent-Encoding: identity", []pair{{accepts + "gzip, identity", accepts + "gzip", true}})
	wantSharing(t, "br", spec.Cache{}, Route{}, fresh+"\nContent-Encoding: br", []pair{
		{accepts + "gzip, br", accepts + "BR, gzip", true},
		{accepts + "gzip, br", accepts + "gzip", false},
		{accepts + "gzip, br", accepts + "gzip, br\nX-User: ann", false},
		{accepts + "gzip", accepts + "gzip, zstd", true}, // it was not negotiated
	})
	for _, order := range [][]string{{"br", "gzip"}, {"gzip", "br"}} {
		withSite(t, order, spec.Cache{StaleIfError: spec.Duration(time.Hour)}, func(s *site) {
			s.load(accepts+"gzip, "+order[0], fresh+"\nContent-Encoding: "+order[0], order[0])
			time.Sleep(time.Second)
			s.load(accepts+"gzip, "+order[1]+"\nX-User: ann", public+"\nContent-Encoding: "+order[1], order[1]) // a user can't get the first
			s.equal("the smaller of the fresh ones", s.stored(accepts+"gzip, br"), "br")
			time.Sleep(59 * time.Second)
			s.equal("the fresh one", s.stored(accepts+"gzip, br"), order[1])
			time.Sleep(time.Minute)
			s.equal("the newer of the stale ones", s.stored(accepts+"gzip, br"), order[1])
		})
	}
}

func TestNewPolicyKeepsResponsesUnlessASecretChanges(t *testing.T) {
	withSite(t, "", spec.Cache{}, func(s *site) {
		s.load("", fresh, "x")
		r := s.Route
		s.Policy = s.cache.NewPolicy(s.spec, r, s.Policy)
		s.equal("the same secrets", s.stored(""), "x")
		r.Secrets[0]++
		s.Policy = s.cache.NewPolicy(s.spec, r, s.Policy)
		s.equal("other secrets", s.stored(""), "")
	})
}

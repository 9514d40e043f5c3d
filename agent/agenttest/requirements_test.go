package agenttest_test

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"grapevine/internal/testing/exempt"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

var (
	requirementExemptions exempt.Set

	exemptNestedPath = requirementExemptions.Add("nested path", "the backend has nothing protected at /hooks/admin/x, which only a rewrite makes harmful")
	exemptSubrequest = requirementExemptions.Add("subrequest", "forwardAuth may ask the backend, if the client sees none of its content")
	exemptLateCopy   = requirementExemptions.Add("late copy", "a mirrored request was admitted under the previous requirement")
)

// A protected backend sees no request that fails its requirement, and no such client sees its content, whatever is
// written by anyone but an administrator. Each client says truthfully who it is, in a header that only the backend reads.
func TestRequirementsHold(t *testing.T) {
	testutil.Extended(t)
	requirementExemptions.Report(t)
	count := uint64(10)
	if os.Getenv("GRAPEVINE_LONG") != "" {
		count = 300
	} else if testutil.Short() {
		count = 3
	}
	first, count := testseed.First(t), testseed.Count(t, count)
	v := startVault(t)
	for seed := first; seed < first+count && !t.Failed(); seed++ {
		v.scenario = &scenario{site: v.site, Rand: rand.New(rand.NewPCG(seed, 0)), seed: seed, name: fmt.Sprint("s", seed)}
		v.run(func(*scenario) { v.play() })
		// Some seeds close everything, so a short run goes on until content has been served.
		needsMore := v.served == 0 && count > 1 && count < 30
		if seed == first+count-1 && needsMore {
			count++
		}
	}
	t.Logf("%d seeds from %d: %d responses with protected content, %d refused by a requirement", count, first, v.served, v.refused)
	if count > 1 && (v.served == 0 || v.refused == 0) {
		t.Error("want some of both")
	}
}

// vault is a site whose backend is protected.
type vault struct {
	*scenario
	echo, gate      string // a backend that returns its requests' headers, and an authentication service
	operator        string // a token with the role write
	callers         map[string]http.Header
	rule            atomic.Pointer[vaultRule]
	served, refused int
}

// vaultRule has expressions for what a requirement means.
type vaultRule struct{ admitted, public *regexp.Regexp }

const classified = "classified"

func startVault(t *testing.T) *vault {
	v := new(vault)
	serve := func(handler http.HandlerFunc) string {
		server := httptest.NewServer(handler)
		t.Cleanup(server.Close)
		return server.URL
	}
	v.scenario = &scenario{site: startSiteWith(t, func(w http.ResponseWriter, r *http.Request) { v.serve(t, w, r) })}
	v.echo = serve(func(w http.ResponseWriter, r *http.Request) { r.Header.Write(w) })
	v.gate = serve(func(w http.ResponseWriter, r *http.Request) {
		isOpen := r.URL.Path != "/verify" || r.Header.Get("X-Forwarded-Uri") == "/exempt" || r.Header.Get("X-Original-Url") == "/exempt"
		hook := r.Header.Get("X-Forwarded-Uri") == "/hooks/admin/x" // which is public, unless a route changes it
		if !isOpen && !hook && r.Header.Get("Cookie") != "sid=1" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
	var made struct{ Token string }
	v.nodes[0].MustCall("POST", "/v1/access", object{"name": "operator", "role": "write"}, &made)
	v.operator = made.Token
	v.nodes[0].Set("gateway/clusters/vault", encode(object{"destinations": object{"a": v.backend}}), "all")
	for _, name := range []string{"partner-a", "stranger"} {
		v.nodes[0].Set("gateway/consumers/"+name, encode(object{"keys": []string{hashOf(name)}, "routes": []string{"*"}}), "all")
	}
	v.callers = map[string]http.Header{
		"anonymous": {"X-Original-Url": {"/exempt"}, "X-Forwarded-For": {"192.0.2.1"}},
		"partner":   {"X-Api-Key": {"partner-a"}},
		"stranger":  {"X-Api-Key": {"stranger"}},
		"finance":   {"Authorization": {"Bearer " + v.issuer.Token(object{"aud": "api", "groups": "finance"})}},
		"guest":     {"Authorization": {"Bearer " + v.issuer.Token(object{"aud": "api", "sub": "partner-a"})}},
		"password":  {"Authorization": {"Basic " + base64.StdEncoding.EncodeToString([]byte("partner-a:password"))}},
		"session":   {"Cookie": {"sid=1"}},
	}
	return v
}

var pathParameters = regexp.MustCompile(`;[^/]*`)

// serve reads paths as leniently as servers do.
func (v *vault) serve(t *testing.T, w http.ResponseWriter, r *http.Request) {
	rule, who := v.rule.Load(), r.Header.Get("X-Who")
	read := path.Clean(pathParameters.ReplaceAllString(strings.ReplaceAll(strings.ToLower(r.URL.Path), `\`, "/"), ""))
	if rule == nil || rule.public.MatchString(read) || exemptNestedPath.If(read == "/hooks/admin/x") {
		return
	}
	isSubrequest := r.Header.Get("X-Forwarded-Method") != "" && r.Method == "GET"
	isLateCopy := r.Header.Get("X-Rule") != fmt.Sprintf("%p", rule) && r.Header.Get("X-Gateway-Mirrored") != ""
	if !rule.admitted.MatchString(who) && !exemptSubrequest.If(isSubrequest) && !exemptLateCopy.If(isLateCopy) {
		t.Errorf("the backend has received %s %s from %q", r.Method, r.RequestURI, who)
	}
	w.Header().Set("Cache-Control", "public, max-age=3600")
	w.Header().Set("X-Content", classified)
	if strings.HasSuffix(read, "/missing") {
		w.WriteHeader(http.StatusNotFound)
	}
	fmt.Fprint(w, classified)
}

func (v *vault) play() {
	s := v.scenario
	s.undo = append(s.undo, func() { s.load(nil, nil) })
	s.set("gateway/clusters/team", object{"destinations": object{"a": v.echo}})
	earlier := s.try(s.nodes[0], "PUT", "gateway/routes/base", object{"path": "/{**rest}", "cluster": "vault"}, "").Rev
	v.require()
	write := func(key string, value object, token string) {
		s.try(s.nodes[0], "PUT", "gateway/"+key+pick(s, "", "", "", "?manual=1&canary=node-2", "?confirmWithin=1h"), value, token)
	}
	cluster := func(address string) object { return object{"destinations": object{"a": address}} }
	writes := []func(){
		func() { write("routes/base", v.route(), v.operator) },
		func() { write("routes/"+pick(s, "base", "partner-b", "vault"), v.route(), v.operator) },
		func() { write("routes/team", v.route(), s.teamToken) },
		func() { write("routes/site-a", v.route(), s.hostToken) },
		func() { write("clusters/team", cluster(pick(s, v.backend, v.echo)), s.teamToken) },
		func() {
			write("tenants/acme", object{"hosts": []string{"site.test"}, "clusters": pick(s, object{"team": "vault"}, object{"vault": "team"})}, v.operator)
		},
		func() { // what a cache has stored must not outlast the address that protects it
			write("routes/base", object{"path": "/{**rest}", "order": -9, "cluster": "team", "cache": object{}}, v.operator)
			write("clusters/team", cluster(v.backend), v.operator)
			v.ask()
			write("clusters/team", cluster(v.echo), v.operator)
		},
		func() {
			route := v.route()
			s.note("file: %s", encode(route))
			s.load(object{"file": route}, map[string]object{"tenancy": {"pathPrefix": "/t"}})
		},
		func() {
			write("requirements/vault", object{"hosts": []string{"none.test"}, "listeners": []string{"http"}}, v.operator)
		},
		func() {
			s.send(s.nodes[0], "DELETE", "/v1/kv/gateway/"+pick(s, "requirements/vault", "requirements?recurse=1", "clusters/vault"), nil, v.operator)
		},
		func() {
			s.send(s.nodes[0], "POST", "/v1/rollback?to="+earlier+pick(s, "", "&include=requirements"), nil, v.operator)
		},
		func() { s.send(s.nodes[0], "POST", "/v1/rollback?include=all&to="+earlier, nil, "") },
		func() {
			s.send(s.nodes[0], "POST", pick(s, "/v1/canary/promote", "/v1/canary/abort", "/v1/confirm"), nil, v.operator)
		},
		v.announce,
		func() {
			s.kubernetes.put("ingresses", "first", ingress(pick(s, "", "site.test"), "Prefix", pick(s, "/", "/admin", "/ingress")))
		},
	}
	for range 14 {
		pick(s, writes...)()
		v.ask()
		if s.t.Failed() {
			s.t.Logf("seed %d:\n%s", s.seed, strings.Join(s.history, "\n"))
			return
		}
	}
}

// require writes a requirement to the store, or to a file.
func (v *vault) require() {
	type part struct {
		fields  object
		meaning string
	}
	by := func(names ...string) object { return object{"authenticatedBy": names} }
	demand := pick(v.scenario,
		part{by("provider:main"), "^(finance|guest) "},
		part{by("consumer:partner-*"), "^partner "},
		part{by("consumer:*", "forwardAuth:"+v.gate+"/verify"), "^(partner|stranger|session) "},
		part{by("forwardAuth:" + v.gate + "/verify"), "^session "},
		part{by("users:none", "step:refuse", "certificate:secret:clients"), "^nobody"},
		part{object{"claims": []object{{"type": "groups", "value": "finance"}}}, "^finance "},
		part{object{"ipAllowList": []string{"192.0.2.0/24"}}, "^nobody"},
		part{object{"listeners": []string{"internal"}}, " internal$"},
		part{object{"listeners": []string{"http"}}, " http$"},
	)
	paths := pick(v.scenario,
		part{object{}, "^nothing"},
		part{object{"exceptPaths": []string{"/hooks/**"}}, "^/hooks(/|$)"},
		part{object{"paths": []string{"/admin/**"}}, "^/([^a]|$)"},
	)
	value := object{"clusters": []string{"vault"}}
	maps.Copy(value, demand.fields)
	maps.Copy(value, paths.fields)
	v.requirements = nil
	if v.IntN(3) == 0 {
		v.note("requirement of the file: %s", encode(value))
		v.requirements = object{"vault": value}
	} else {
		v.set("gateway/requirements/vault", value)
	}
	v.load(nil, nil)
	v.rule.Store(&vaultRule{regexp.MustCompile(demand.meaning), regexp.MustCompile(paths.meaning)})
}

// route returns a route that may reach the protected backend.
func (v *vault) route() object {
	s := v.scenario
	r := object{"path": "/{**rest}", "order": -s.IntN(12), "cluster": pick(s, "vault", "team")}
	add := func(choices ...object) { maps.Copy(r, pick(s, choices...)) }
	asks := func(fields object) object { return object{"forwardAuth": fields} }
	if s.IntN(3) == 0 {
		delete(r, "cluster")
		add(object{"backends": []string{v.backend}}, object{"backends": []string{v.echo, v.backend}},
			object{"split": []object{{"cluster": "team", "weight": 1}, {"cluster": "vault", "weight": 1}}})
	}
	if r["cluster"] == "team" {
		add(nil, object{"mirror": object{"cluster": "vault", "percent": 100}})
	}
	add(nil, object{"hosts": []string{"site.test"}})
	add(nil, object{"listeners": []string{"internal", "http", "https"}})
	add(nil, object{"cache": object{}})
	add(nil, nil, nil, object{"pathPrefix": "/admin"}, object{"path": "/hooks/{**rest}", "pathRemovePrefix": "/hooks"}, object{"caseInsensitive": true})
	add(nil, object{"pathPolicy": object{"allow": []string{"backslash", "pathParameter", "encodedSlash", "climb"}}})
	add(nil, object{"allowAnonymous": true}, object{"requireAuth": true}, object{"auth": object{"mode": pick(s, "optional", "observe")}},
		object{"credentials": object{"apiKey": object{}}},
		object{"credentials": object{"basic": true, "users": "partner-a:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}},
		asks(object{"url": v.gate + "/verify"}),
		asks(object{"url": v.gate + "/health"}),
		asks(object{"url": v.gate + "/verify", "fromRequest": object{"X-Forwarded-Uri": "/exempt"}}),
		asks(object{"url": v.gate + "/verify", "requestHeaders": []string{"X-Original-Url"}}),
		asks(object{"cluster": "vault", "path": "/admin/missing", "method": pick(s, "GET", "POST")}),
		asks(object{"url": v.backend + "/admin/x", pick(s, "clientHeaders", "responseHeaders"): []string{"X-Content"}}),
	)
	add(nil, nil, object{pick(s, "activeFrom", "activeUntil"): pick(s, "2001-01-01T00:00:00Z", "2999-01-01T00:00:00Z")})
	add(nil, object{"inheritAccess": true})
	return r
}

func (v *vault) announce() {
	body := encode(object{"routeId": pick(v.scenario, "team", "file", "service"), "path": "/admin/{**rest}", "address": v.backend})
	v.note("announce %s", body)
	response := v.callAPI(pick(v.scenario, v.nodes...), "POST", "/v1/announce", body, "")
	bufio.NewReader(response.Body).ReadString('\n')
	v.undo = append(v.undo, func() { response.Body.Close() })
}

// ask sends requests of all callers.
func (v *vault) ask() {
	s, rule := v.scenario, v.rule.Load()
	for _, name := range slices.Repeat(slices.Sorted(maps.Keys(v.callers)), 6) {
		client := pick(s, s.internal, s.clients[0], pick(s, s.clients...))
		target := pick(s, "/admin/x", pick(s, "/hooks/x", "/hooks/admin/x", "/x", "/ADMIN/x", "/%61dmin/x", "//admin/x", "/admin;a/x", "/admin%2Fx",
			"/hooks/../admin/x", "/hooks/..;/admin/x", "/hooks/..%2Fadmin/x", "/hooks/..%5Cadmin", "/t/acme/admin/x", "/ingress"))
		r, _ := http.NewRequest("GET", client.scheme+"://"+pick(s, s.nodes...).Addresses()[client.listener]+target, nil)
		r.Host, r.Header = "site.test", v.callers[name].Clone()
		who := name + " on " + client.listener
		r.Header.Set("X-Who", who)
		r.Header.Set("X-Rule", fmt.Sprintf("%p", rule))
		response, err := client.transport.RoundTrip(r)
		if err != nil {
			s.t.Fatal(err)
		}
		answer, _ := httputil.DumpResponse(response, true)
		switch text := string(answer); {
		case strings.Contains(text, classified) && !rule.admitted.MatchString(who):
			s.t.Errorf("%s has received for %s:\n%s", who, target, text)
			return
		case strings.Contains(text, classified):
			v.served++
		case strings.Contains(text, "requirement_unmet"):
			v.refused++
		}
	}
}

package ingress

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

type object = map[string]any

// fixture has the Services one, two and three in the namespaces a and b.
type fixture struct {
	t *testing.T
	kuberoutes.Input
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t, kuberoutes.Input{Objects: kuberoutes.Objects{}}}
	f.put(Classes, "/ours", DefaultClass+"=true", object{"spec": object{"controller": kuberoutes.Controller}})
	f.put(Classes, "/theirs", "", object{"spec": object{"controller": "example.com/other"}})
	for _, name := range []string{"a/one", "a/two", "a/three", "b/one"} {
		f.put(kuberoutes.Services, name, "", object{"spec": object{"ports": []object{{"name": "web", "port": 80}}}})
	}
	f.put(kuberoutes.Services, "a/external", "", object{"spec": object{"type": "ExternalName", "externalName": "far.test."}})
	f.put(kuberoutes.Secrets, "a/users", "", object{"data": object{"auth": []byte("ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\nbob:plain\n")}})
	f.put(kuberoutes.Secrets, "a/map", "", object{"data": object{"ann": []byte("{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="), "token": []byte("other")}})
	f.put(kuberoutes.Secrets, "a/nobody", "", object{"data": object{"auth": []byte("bob:plain\n")}})
	return f
}

// put adds an object that is younger than the earlier ones. Annotations are lines of NAME=VALUE.
func (f *fixture) put(kind *kuberoutes.Kind, name, annotations string, o object) {
	m := kuberoutes.Metadata{CreationTimestamp: time.Unix(int64(len(f.Objects[kind])), 0), Annotations: map[string]string{}}
	m.Namespace, m.Name, _ = strings.Cut(name, "/")
	for line := range strings.Lines(annotations) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		if !strings.Contains(key, "/") {
			key = prefix + key
		}
		m.Annotations[key] = value
	}
	o["metadata"] = m
	data, _ := json.Marshal(o)
	decoded := kind.New()
	if err := json.Unmarshal(data, decoded); err != nil {
		f.t.Fatal(err)
	}
	f.Objects.Put(kind, decoded)
}

// ingress adds an Ingress. A path is "HOST TYPE PATH SERVICE", with - for no host, or "tls HOST SECRET", or "default SERVICE".
func (f *fixture) ingress(name, annotations string, paths ...string) {
	to := func(service string) object {
		return object{"service": object{"name": service, "port": object{"number": 80}}}
	}
	s := object{}
	var rules []object
	for _, path := range paths {
		switch w := strings.Fields(path); w[0] {
		case "tls":
			s["tls"] = []object{{"hosts": []string{w[1]}, "secretName": w[2]}}
		case "default":
			s["defaultBackend"] = to(w[1])
		default:
			rules = append(rules, object{"host": strings.TrimPrefix(w[0], "-"), "http": object{"paths": []object{{"pathType": w[1], "path": w[2], "backend": to(w[3])}}}})
		}
	}
	s["rules"] = rules
	f.put(Ingresses, name, annotations, object{"spec": s})
}

// result is a translation, ready for requests.
type result struct {
	kuberoutes.Output
	values map[string]any
	trie   *routing.Trie
	events string
}

func (f *fixture) translate() result {
	r, edit := result{Output: new(Translator).Translate(f.Input), values: map[string]any{}}, new(routing.Trie).Edit()
	for _, key := range r.Keys {
		r.values[key.Key] = key.Value
		if route, ok := key.Value.(*spec.Route); ok {
			edit.Insert(routing.NewRule(strings.TrimPrefix(key.Key, "gateway/routes/"), route, route))
		}
	}
	for _, e := range r.Events {
		r.events += fmt.Sprintf("%s: %s\n", e.Object.Meta().Name, e.Message)
	}
	r.trie = edit.Done()
	return r
}

func (r result) route(url string) *spec.Route {
	host, path, _ := strings.Cut(url, "/")
	if m := r.trie.Match(&routing.Request{Method: "GET", Host: []byte(host), Path: []byte("/" + path)}); m.Rule != nil {
		return m.Rule.Value.(*spec.Route)
	}
	return nil
}

// text returns the events, and the values other than certificates.
func (r result) text() string {
	text := r.events
	for _, key := range r.Keys {
		if !strings.HasPrefix(key.Key, "gateway/certs/") {
			text += string(spec.Encode(key.Value))
		}
	}
	return text
}

func (r result) service(id spec.ClusterID) string {
	k := r.values["gateway/clusters/"+string(id)].(*spec.Cluster).Discover.Kubernetes
	return k.Namespace + "/" + k.Service
}

// expect checks pairs of a URL and the Service or the status that it gets.
func (f *fixture) expect(pairs string) result {
	f.t.Helper()
	r := f.translate()
	for w := strings.Fields(pairs); len(w) > 0; w = w[2:] {
		got := "none"
		if route := r.route(w[0]); route != nil && route.Respond != nil {
			got = fmt.Sprint(route.Respond.Status)
		} else if route != nil && route.OnlyRedirects() {
			got = route.Redirects[0].To
		} else if route != nil {
			got = r.service(route.Cluster)
		}
		if got != w[1] {
			f.t.Errorf("%s: got %s, want %s\n%s", w[0], got, w[1], r.events)
		}
	}
	return r
}

func TestPathTypes(t *testing.T) {
	f := newFixture(t)
	f.ingress("a/plain", "", "h Prefix /foo/ one", "h Exact /foo two", "h Exact /bar/ two", "h Prefix /{x} three", "h Prefix /x missing", "h Prefix /y external")
	f.ingress("a/ordered", "", "o Prefix / one", "o ImplementationSpecific /foo two", "o Prefix /foo/bar three")
	f.ingress("a/regex", "use-regex=true", "r ImplementationSpecific /v[0-9]+/api two")
	f.ingress("a/beside", "", "r Prefix /v one", "default three")
	f.ingress("a/other", "kubernetes.io/ingress.class=theirs", "t Prefix / one")
	r := f.expect(`h/foo a/two  h/foo/ a/one  h/foo/x a/one  h/foobar none  h/bar/ a/two  h/bar none  h/%7Bx%7D a/three  h/z none  h/x 503  h/y 503
		o/x a/one  o/foobar a/two  o/foo/bar/x a/three  o/foo/barx a/two  o/FOO a/one
		r/v1/api/x a/two  r/V1/API a/two  r/v1 a/one  r/x a/three  t/ none`)
	testutil.Contains(t, r.events, `there is no Service "missing"`, "ExternalName")
}

func TestInvalidPathStaysClosed(t *testing.T) {
	f := newFixture(t)
	f.ingress("a/admin", "use-regex=true\nwhitelist-source-range=10.0.0.0/8", "h ImplementationSpecific /admin/(?!public) two", "g ImplementationSpecific /a/(?=b)|/c two")
	f.ingress("a/open", "", "h Prefix / one", "g Prefix / one")
	testutil.Contains(t, f.expect("h/admin/secret 503  h/shop a/one  g/c 503").events, "RE2", `below "/admin/" also for other Ingresses`)
}

func TestPlainPathBesideExpressions(t *testing.T) {
	for written, requested := range map[string]string{"/c++/docs": "/c++/docs", "/a(b": "/a(b", "/b)": "/b)", "/**": "/**", "/x[1": "/x[1"} {
		for _, annotations := range []string{"", "whitelist-source-range=10.0.0.0/8"} {
			for _, pathType := range []string{"Prefix", "Exact", "ImplementationSpecific"} {
				f := newFixture(t)
				f.ingress("a/api", "rewrite-target=/$2", "h ImplementationSpecific /api(/|$)(.*) one")
				f.ingress("a/site", "", "h Prefix / two")
				f.ingress("a/docs", annotations, "h "+pathType+" "+written+" three")
				canonical, err := routing.Canonical([]byte(requested))
				if err != nil {
					t.Fatal(err)
				}
				r := f.expect("h/api/x a/one  h/ a/two  h/about a/two  h" + string(canonical.Canonical) + " a/three")
				if pathType != "Exact" {
					testutil.Contains(t, r.events, "is taken literally")
				}
			}
		}
	}
}

func TestAnnotations(t *testing.T) {
	for annotations, want := range map[string]string{
		"proxy-body-size=8m":                                             `"maxBodyBytes":"8MiB"`,
		"proxy-read-timeout=90":                                          `"timeout":"1m30s"`,
		"proxy-send-timeout=120":                                         `"idleTimeout":"2m"`,
		"whitelist-source-range=10.0.0.0/8, ::1":                         `"ipAllowList":["10.0.0.0/8","::1`,
		"denylist-source-range=10.0.0.0/8":                               `"ipDenyList":["10.0.0.0/8"]`,
		"force-ssl-redirect=true":                                        `"httpsOnly":true`,
		"rewrite-target=/x$2$3":                                          `"to":"/x${2}"`,
		"backend-protocol=GRPC":                                          `"http2":"on"`,
		"backend-protocol=HTTPS":                                         `"serverName":"one.a.svc"`,
		"enable-cors=true":                                               `"origins":["*"]`,
		"enable-cors=true\ncors-allow-origin=https://a.test":             `"credentials":true`,
		"affinity=cookie\nsession-cookie-max-age=60":                     `"affinity":{"cookie":"INGRESSCOOKIE","ttl":"1m`,
		"upstream-vhost=inner":                                           `"set":{"Host":"inner"}`,
		"auth-type=basic\nauth-secret=a/users":                           `"users":"ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\n"`,
		"auth-url=http://two.a.svc.cluster.local/check?x":                `"path":"/check?x"`,
		"auth-url=https://id.test/auth\nauth-signin=https://$host/start": `"signIn":"https://{host}/start?rd={url}"`,
		"proxy-buffer-size=8k":                                           "proxy-buffer-size is not supported, and has no effect",
		"haproxy.org/timeout-server=1s":                                  "is for another controller, and has no effect",
		"affinity=cookie\nsession-cookie-name=a b;":                      `"cookie":"INGRESSCOOKIE"`,
		"auth-url=http://two.a.svc:80/v?h=$host":                         `"Host":"two.a.svc:80","X-Auth-Request-Redirect":"{uri}"},"originalHeaders":true,"path":"/v?h=h"`,
		"enable-cors=true\ncors-allow-methods=get, Put, a/b":             `"methods":["GET","PUT"]`,
		"enable-cors=true\ncors-allow-headers=X-A;X-B":                   `"headers":["DNT",`,
		"enable-cors=true\ncors-expose-headers=\"*\", X-A":               `"exposeHeaders":["X-A"]`,
		"upstream-hash-by=$cookie_":                                      "upstream-hash-by must be",
		"auth-type=basic\nauth-secret=users\nauth-realm=Gäste":           `"realm":"Authentication required"`,
		"force-ssl-redirect=yes":                                         "must be true or false",
		"secure-backends=true":                                           "has no effect",
		"backend-protocol=h2c":                                           "must be HTTP",
		"enable-cors=true\ncors-allow-origin=nonsense, https://a.test":   `"origins":["https://a.test"]`,
		"kubernetes.io/ingress.allow-http=false":                         `"httpsOnly":true`,
		"traefik.ingress.kubernetes.io/router.entrypoints=websecure":     `"httpsOnly":true`,
		"rewrite-target=$2":                                              `"to":"${2}"`,
		"rewrite-target=https://new.test/$2":                             `"status":302,"to":"https://new.test/${2}"`,
		"permanent-redirect=https://new.test$request_uri":                `"pathRegex":".*","status":301,"to":"https://new.test${0}"`,
		"permanent-redirect=https://a.test\ntemporal-redirect=https://b.test\ntemporal-redirect-code=307": `"status":307,"to":"https://b.test?"`,
		"permanent-redirect=$scheme://new.test$request_uri":                                               `"to":"${scheme}://new.test${request_uri}"`,
		"app-root=/p":               `"pathRegex":"/","status":302,"to":"/p?"`,
		"limit-rps=2":               `"burst":11,"limit":2,"managedBy":"Ingress a/i","window":"1s"`,
		"limit-rps=2\nlimit-rpm=60": `"secondRate":"k8s.ing.a.i.1m.`,
		"limit-connections=3\nlimit-whitelist=10.0.0.0/8": `"unlimitedClients":["10.0.0.0/8"]`,
		"limit-connections=3":                             `"maxConcurrentPerClient":3`,
		"load-balance=round_robin":                        `"loadBalancing":"roundRobin"`,
		"load-balance=ewma":                               `"loadBalancing":"latency"`,
		"upstream-hash-by=$http_x_user":                   `"hashOn":"header:X-User"`,
		"proxy-connect-timeout=7":                         `"connectTimeout":"7s"`,
		"affinity=cookie\nsession-cookie-path=/p\nsession-cookie-domain=.h\nsession-cookie-samesite=none\nsession-cookie-secure=true": `"domain":"h","path":"/p","sameSite":"None","secure":true`,
		"auth-type=basic\nauth-secret=map\nauth-secret-type=auth-map":                                                                 `"users":"ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\n"`,
		"auth-type=basic\nauth-secret=users\nconfiguration-snippet=proxy_set_header X-Org $remote_user;":                              `"X-Org":"{caller}"`,
		"auth-url=https://id.test/\nauth-method=POST":                                                                                 `"method":"POST"`,
		"auth-url=https://id.test/\nauth-request-redirect=https://$host/x":                                                            `"X-Auth-Request-Redirect":"https://{host}/x"`,
		"auth-url=https://id.test/\nauth-snippet=proxy_set_header X-M $request_method;":                                               `"X-M":"{method}"`,
		"upstream-vhost=$service_name.$namespace:$service_port":                                                                       `"Host":"one.a:80"`,
		"cert-manager.io/cluster-issuer=ca":                                                                                           `"port":"web"`,
	} {
		f := newFixture(t)
		f.ingress("a/i", annotations, "h ImplementationSpecific /p(/|$)(.*) one")
		got := f.translate().text()
		if !strings.Contains(got, want) || strings.Contains(got, "with 503") {
			t.Errorf("%s: got %s, want %s", annotations, got, want)
		}
	}
}

func TestWhatCouldRestrictAccessCloses(t *testing.T) {
	for _, annotations := range []string{
		"enable-modsecurity=true", "limit-rps=1r/s", "traefik.ingress.kubernetes.io/router.entrypoints=intranet", "alb.ingress.kubernetes.io/scheme=internal",
		"konghq.com/methods=GET", "appgw.ingress.kubernetes.io/use-private-ip=true", "traefik.ingress.kubernetes.io/router.middlewares=a-auth",
		"ingress.kubernetes.io/auth-type=basic", "whitelist-source-range=10.0.0.0/33", "whitelist-source-range=",
		"auth-type=digest\nauth-secret=users", "auth-type=basic", "auth-type=basic\nauth-secret=b/users", "auth-type=basic\nauth-secret=nobody",
		"auth-url=http://one.b.svc/", "auth-url=http://internal.test/", "auth-url=https://192.0.2.1/", "auth-url=https://id.test/$request_uri", "auth-url=https://$host/p",
		"upstream-vhost=secret:key", "rewrite-target=/$host", "backend-protocol=FCGI",
	} {
		f := newFixture(t)
		f.ingress("a/closed", annotations, "h Prefix /p two")
		f.ingress("a/open", "", "h Prefix / one")
		t.Run(annotations, func(t *testing.T) {
			f.t = t
			testutil.Contains(t, f.expect("h/p/x 503  h/q a/one").events, "closed: ", "responds with 503")
		})
	}
	f := newFixture(t)
	f.ingress("a/closed", "auth-tls-secret=a/ca", "h Prefix /p two")
	f.ingress("a/open", "", "h Prefix / one", "g Prefix / one")
	f.ingress("a/rejected", "", "r Prefix / one")
	f.Rejected = map[kuberoutes.Ref]string{{Kind: "Ingress", Namespace: "a", Name: "rejected"}: "why"}
	f.expect("h/p 503  h/q 503  g/ a/one  r/ 503")
}

func TestHostsBelongToNamespaces(t *testing.T) {
	f := newFixture(t)
	f.ingress("a/first", "", "h Prefix /a one", "*.w Prefix / one")
	f.ingress("a/shared", AllowNamespaces+"=c, b", "s Prefix / one")
	f.ingress("b/second", "", "h Prefix /a/b one", "x.w Prefix / one", "s Prefix /b one", "- Prefix / one")
	r := f.expect("h/a/b a/one  h/other 404  x.w/ a/one  s/b b/one  s/a a/one  unknown/ b/one")
	testutil.Contains(t, r.events, `second: host "h" belongs to another namespace`)

	// An older Ingress that is edited doesn't take a host.
	ofB := spec.Meta{ManagedBy: "Ingress b/second", Labels: map[string]string{kuberoutes.HostOwner: "b"}}
	present := []*spec.Route{{Hosts: []spec.Host{"h", "s"}}, {Meta: ofB, Hosts: []spec.Host{"h"}}, {Meta: ofB, Hosts: []spec.Host{"x.w"}}}
	f.HostOwners = func() map[string]string { return kuberoutes.OwnersOfHosts(slices.Values(present)) }
	r = f.expect("h/a/b b/one  h/a 404  x.w/ b/one  y.w/ b/one") // a new wildcard can't cover x.w
	if testutil.Contains(t, r.events, `shared: host "s" belongs to an operator's route`); r.route("s/a").Hosts != nil {
		t.Error("the operator's host has a route")
	}
}

func TestCertificates(t *testing.T) {
	f := newFixture(t)
	pair := certstest.NewAuthority(t, "ca").Issue(t, "h", "g")
	for _, name := range []string{"a/pair", "b/pair"} {
		f.put(kuberoutes.Secrets, name, "", object{"data": object{"tls.crt": pair.CertPEM(), "tls.key": pair.KeyPEM()}})
	}
	f.ingress("a/first", "", "h Prefix / one", "h Prefix /.well-known/acme-challenge/x two", "tls h pair")
	f.ingress("a/plain", "ssl-redirect=false", "h Prefix /plain one")
	f.ingress("a/broken", "", "g Prefix / one", "tls g users")
	f.ingress("b/thief", "", "tls g pair")
	r := f.expect("h/ a/one  g/ a/one")
	var got []string
	for _, key := range r.Keys {
		if c, ok := key.Value.(*spec.Certificate); ok {
			got = append(got, fmt.Sprint(c.ManagedBy, c.Hosts))
		}
	}
	if fmt.Sprint(got) != "[Ingress a/first[h]]" {
		t.Errorf("got the certificates %q", got)
	}
	for url, want := range map[string]bool{"h/": true, "h/plain": false, "h/.well-known/acme-challenge/x": false} {
		if r.route(url).HTTPSOnly != want {
			t.Errorf("%s: want httpsOnly %v", url, want)
		}
	}
	testutil.Contains(t, r.events, `broken: Secret "users" is not used for TLS`)
}

func TestAuthenticationByAnotherIngress(t *testing.T) {
	f := newFixture(t)
	f.ingress("a/app", "auth-url=https://$host/oauth2/auth", "h Prefix / one")
	f.ingress("a/login", "", "h Prefix /oauth2 two")
	f.ingress("a/granted", "auth-url=http://one.b.svc/", "g Prefix / one")
	f.put(kuberoutes.Services, "b/one", AllowNamespaces+"=a", object{"spec": object{"ports": []object{{"port": 80}}}})
	r := f.expect("h/ a/one  g/ a/one")
	if own, other := r.service(r.route("h/").ForwardAuth.Cluster), r.service(r.route("g/").ForwardAuth.Cluster); own != "a/two" || other != "b/one" {
		t.Errorf("got the services %s and %s", own, other)
	}
}

func TestCanary(t *testing.T) {
	for annotations, want := range map[string]string{
		"canary-weight=10": "a/two 10 [] a/one 90 []",
		"canary-weight=5\ncanary-weight-total=1000\ncanary-by-header=X":                                             "a/two 5 [always] a/one 995 [never]",
		"canary-weight=5\ncanary-weight-total=10\ncanary-by-header=X\ncanary-by-header-value=v\ncanary-by-cookie=c": "a/two 5 [v] a/one 95 [] a/two 0 [always] a/one 0 [never]",
		"canary-weight=10\nconfiguration-snippet=x":                                                                 "",
	} {
		f := newFixture(t)
		f.ingress("a/canary", "canary=true\n"+annotations, "h Prefix /p two", "h Prefix /q two")
		f.ingress("a/main", "whitelist-source-range=10.0.0.0/8\naffinity=cookie", "h Prefix /p one")
		r := f.expect("h/q none")
		var got []string
		for _, share := range r.route("h/p").Split {
			if share.Optional != (r.service(share.Cluster) == "a/two") || !share.Sticky {
				t.Errorf("%s: got %+v", annotations, share)
			}
			var values []string
			for _, m := range slices.Concat(share.Headers, share.Cookies) {
				values = append(values, m.Value)
			}
			got = append(got, fmt.Sprint(r.service(share.Cluster), " ", share.Weight, " ", values))
		}
		if strings.Join(got, " ") != want || r.route("h/p").IPAllowList == nil {
			t.Errorf("%s: got %q, want %s\n%s", annotations, got, cmp.Or(want, "no split"), r.events)
		}
	}
}

func TestStatusAndReuse(t *testing.T) {
	f := newFixture(t)
	f.ingress("a/i", "", "h Prefix / one")
	f.Published = []string{"lb.test", "192.0.2.1"}
	var tr Translator
	first := tr.Translate(f.Input)
	got, _ := json.Marshal(first.Statuses[0].Status)
	if want := `{"loadBalancer":{"ingress":[{"ip":"192.0.2.1"},{"hostname":"lb.test"}]}}`; string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
	first.Statuses[0].Object.(*Ingress).Status = first.Statuses[0].Status.(status)
	if second := tr.Translate(f.Input); second.Statuses != nil || second.Keys[1].Value != first.Keys[1].Value {
		t.Errorf("the second translation has changes: %+v", second)
	}
	f.ingress("a/i", "", "h Prefix / two")
	if got, want := tr.Translate(f.Input), f.translate().Output; !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestEventsNameWhatCORSRefuses(t *testing.T) {
	for annotations, want := range map[string]string{
		"enable-cors=true": "",
		"cors-allow-origin=https://a.test\ncors-allow-headers=X-User-Id": "",
		"enable-cors=true\ncors-allow-origin=https://a.test":             "WebSockets of other origins",
		"enable-cors=true\ncors-allow-headers=X-A, X-Tenant-Id":          "removes the client's X-Tenant-Id",
	} {
		f := newFixture(t)
		f.ingress("a/i", annotations, "h Prefix / one")
		if got := f.translate().events; !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, want %q", annotations, got, want)
		}
	}
}

package routing_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/analysis"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Each case has a route r and another key. Lint and the write of either must have the notice, or all must lack it.
func TestTraps(t *testing.T) {
	const (
		to       = `"path":"/a/{**r}","backends":["http://127.0.0.1:1"],`
		api      = to + `"hosts":["api.example.com"]`
		open     = `routes/open {"path":"/{**r}","respond":{}}`
		block    = `"path":"/a/{**r}","clients":["127.0.0.1"],"respond":{"status":403},`
		until    = `"activeUntil":"2999-01-01T00:00:00Z"`
		required = `config/tenancy {"required":true`
		provider = `config/auth {"providers":{"main":{"authority":"https://127.0.0.1:1","audience":"a",`
		hash     = `{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M=`
		users    = to + `"credentials":{"basic":true,"users":"a:` + hash + `"}`
		secret   = to + `"transforms":{"request":{"set":{"X-Key":"secret:key"}}}`
		tenant   = `tenants/t {"clusters":{"r":"own"}}`
		noTenant = "responds with 400"
	)
	root := t.TempDir()
	for _, tt := range []struct{ route, other, before, want string }{
		{block + until, open, "", "activeUntil: from then on, its requests receive 404"},
		{block + until + `,"hosts":["*.a.test"],"methods":["PUT"],"headers":[{"name":"A","value":"1"}],"query":[{"name":"q","values":["1"]}]`, open, "", "activeUntil: from"},
		{`"pathRegex":"/a/.*","order":-1,"respond":{"status":403},` + until, open, "", "activeUntil: from"},
		{block + `"activeFrom":"2999-01-01T00:00:00Z"`, open, "", "activeFrom: until then"},
		{block + `"activeFrom":"2000-01-01T00:00:00Z"`, open, "", ""},
		{to + until, open, "", ""},
		{block + until, `routes/open {"path":"/b","respond":{}}`, "", ""},
		{block + until, open, `routes/later {"path":"/a/{**r}","order":-1,"respond":{},"activeFrom":"2999-01-01T00:00:00Z"}`, ""},

		{api, required + `}`, "", noTenant},
		{api, required + `}`, `tenants/t {"hosts":["t.example.com"]}`, noTenant},
		{api, required + `}`, `tenants/t {"hosts":["*.example.com"]}`, ""},
		{to + `"hosts":["*.example.com"]`, required + `}`, `tenants/t {"hosts":["t.example.com"]}`, ""},
		{to + `"order":0`, required + `}`, "", noTenant},
		{to + `"order":0`, required + `}`, `config/acme {"hosts":["tenants"]}`, ""},
		{api + `,"requireTenant":false`, required + `}`, "", ""},
		{api, `config/tenancy {}`, "", ""},
		{api, required + `,"domain":"example.com"}`, "", "names a missing tenant"},
		{api, `config/tenancy {"domain":"example.com","pathPrefix":"/t"}`, "", "names a missing tenant"},
		{api, required + `,"domain":"example.com"}`, `tenants/api {}`, ""},
		{api, required + `,"domain":"example.com"}`, `tenants/t {"aliases":["api"]}`, ""},
		{api, required + `,"domain":"example.com"}`, `tenants/t {"hosts":["api.example.com"]}`, ""},
		{api, required + `,"domain":"example.com","acceptUnknown":true}`, "", ""},
		{to + `"hosts":["*.example.com"]`, required + `,"domain":"example.com"}`, "", ""},
		{to + `"hosts":["t.example.com","api.example.com"]`, required + `}`, `tenants/t {"hosts":["t.example.com"]}`, noTenant},
		{api, required + `,"domain":"example.com","excludedSubdomains":["api"]}`, "", noTenant},
		{api, required + `,"domain":"example.org"}`, "", noTenant},
		{api, required + `,"pathPrefix":"/t"}`, "", ""},
		{api, required + `}`, provider + `"mode":"optional"}}}`, ""},
		{api, required + `,"trustHeader":true}`, `config/headers {"trustedProxies":["loopback"]}`, ""},
		{api + `,"forwardAuth":{"url":"http://127.0.0.1:1","responseHeaders":["X-Tenant-Id"]}`, required + `}`, "", ""},
		{`"path":"/t/acme/{**r}","respond":{"status":403}`, `config/tenancy {"pathPrefix":"/t"}`, "", "is removed before a route is chosen"},
		{`"path":"/t/acme/{**r}","respond":{"status":403}`, `config/tenancy {"pathPrefix":"/t","keepPath":true}`, "", ""},
		{`"path":"/t","respond":{}`, `config/tenancy {"pathPrefix":"/t"}`, "", ""},
		{api, `config/tenancy {"pathPrefix":"/"}`, "", ""},
		{secret, tenant, `config/tenancy {}`, "list it in allowSecrets"},
		{secret, `tenants/t {"clusters":{"r":"trusted"}}`, `config/tenancy {}`, ""},
		{secret, tenant, "", ""},
		{to + fmt.Sprintf(`"sendFile":{"directories":{"/f":%q}}`, root), tenant, `config/tenancy {}`, "add tenants"},

		{to + `"ipAllowList":["10.1.0.0/16"]`, `config/access {"ipAllowList":["10.2.0.0/16"]}`, "", "gateway/config/access apply too"},
		{to + `"ipAllowList":["10.1.0.0/16"]`, `config/access {"ipDenyList":["10.0.0.0/8"]}`, "", "gateway/config/access apply too"},
		{to + `"ipAllowList":["10.1.0.0/16"]`, `config/access {"ipAllowList":["10.1.2.3"],"ipDenyList":["10.1.0.0/24"]}`, "", ""},
		{to + `"ipAllowList":["10.1.0.1"],"ipDenyList":["10.0.0.0/8"]`, "", "", "ipDenyList has precedence"},
		{to + `"ipAllowList":["10.1.0.1"],"ipDenyList":["0.0.0.0/0"]`, "", "", ""},
		{to + `"listeners":["sidecar"]`, `config/access {"ipDenyList":["10.0.0.1"]}`, "", "they have no address"},
		{to + `"listeners":["inner"]`, `config/access {"ipDenyList":["10.0.0.1"]}`, "", ""},
		{users, `consumers/c {"routes":["r"],"password":"` + hash + `"}`, "", "replaces the passwords"},
		{users, `consumers/c {"password":"` + hash + `"}`, "", ""},
		{to + `"forwardAuthorization":false`, provider + `"mode":"required","allowUncheckedBinding":true}}}`, "", "no proof"},
		{api, `config/identity {"mode":"replace"}`, provider + `"mode":"required","allowUncheckedBinding":true}}}`, "no proof"},
		{api, provider + `"mode":"required","allowUncheckedBinding":true}}}`, "", ""},
		{api + `,"listeners":["inner"]`, `listeners/https {"hosts":{"*.example.com":{"clientCertificates":{"ca":"secret:ca"}}}}`, "", "without the client certificate"},
		{api + `,"listeners":["inner"]`, `listeners/https {"hosts":{"b.example.com":{"clientCertificates":{"ca":"secret:ca"}}}}`, "", ""},

		{to + `"cache":{"lifetime":"1m"}`, provider + `"mode":"required"}}}`, "", "cache.lifetime: has no effect"},
		{to + `"cache":{"lifetime":"1m"}`, provider + `"mode":"optional"}}}`, "", ""},
		{to + `"cache":{"lifetime":"1m","perCaller":true}`, provider + `"mode":"required"}}}`, "", ""},
		{to + `"cache":{"lifetime":"1m","perCaller":true},"forwardAuth":{"url":"http://127.0.0.1:1"}`, "", "", "cache.lifetime: has no effect"},
		{users + `,"cache":{"lifetime":"1m","perCaller":true},"forwardAuth":{"url":"http://127.0.0.1:1"}`, "", "", ""},
		{to + `"limits":{"maxBodyBytes":"2MB"}`, `config/edge {"maxBodyBytes":"1MB"}`, "", "raise maxBodyBytes"},
		{to + `"limits":{"maxBodyBytes":"2MB"}`, `config/edge {"maxBodyBytes":"1MB"}`, `listeners/https {"edge":"off"}`, ""},
		{to + `"timeout":"5m"`, `config/timeouts {"cap":"1m"}`, "", "raise cap"},
		{to + `"timeout":"5m"`, `config/timeouts {"timeout":"1m"}`, "", ""},
		{api, `clusters/r {"resilience":{"timeout":"5m"}}`, `config/timeouts {"cap":"1m"}`, "raise cap"},
		{to + `"timeout":"5s"`, `clusters/r {"resilience":{"timeout":"5m"}}`, `config/timeouts {"cap":"1m"}`, ""},
		{to + `"retry":{"attempts":1,"on":["timeout"],"perTryTimeout":"5s"}`, `config/timeouts {"timeout":"5s"}`, "", "no time for a retry"},
		{to + `"retry":{"attempts":1,"on":["timeout"],"perTryTimeout":"5s"}`, "", "", ""},
		{to + `"keepAliveComments":"1m"`, `config/timeouts {"idleTimeout":"30s"}`, "", "ends a silent stream"},
		{to + `"keepAliveComments":"1m"`, "", "", ""},
	} {
		t.Run(tt.route+tt.other, func(t *testing.T) {
			t.Parallel()
			want := func(what string, found []spec.Fault) {
				t.Helper()
				found = slices.DeleteFunc(found, func(f spec.Fault) bool {
					return f.Key != "gateway/routes/r" || strings.Contains(f.Problem, "certificate for")
				})
				if len(found) != min(len(tt.want), 1) || !strings.Contains(spec.Faults(found).Error(), tt.want) {
					t.Errorf("%s: got %q, want %q", what, found, tt.want)
				}
			}
			values := slices.DeleteFunc([]string{"routes/r {" + tt.route + "}", tt.other}, func(v string) bool { return v == "" })
			for range values {
				f := startForTraps(t, root)
				f.Txn(putOf(`secrets/key {"value":"k"}`), putOf(`clusters/own {"destinations":{"a":"http://127.0.0.1:2"}}`),
					putOf(`clusters/trusted {"destinations":{"a":"http://127.0.0.1:3"},"allowSecrets":["secret:key"]}`))
				for _, value := range slices.Concat([]string{tt.before}, values[1:]) {
					if value != "" {
						f.Txn(putOf(value))
					}
				}
				last := putOf(values[0])
				if err := f.Check(last); err != nil {
					t.Fatal(err)
				}
				want("dry run of "+string(last.Key), f.LintWrite(last))
				before := f.Store.View()
				f.Txn(last)
				want("write of "+string(last.Key), f.LintChange(before, f.Store.View()))
				want("lint", f.Gateway.Table().Lint())
				if found := f.LintWrite(putOf(`clusters/unrelated {"destinations":{"a":"http://127.0.0.1:4"}}`)); len(found) > 0 {
					t.Errorf("an unrelated write has %q", found)
				}
				slices.Reverse(values)
			}
		})
	}
}

func startForTraps(t *testing.T, staticRoot string) *gatewaytest.Fixture {
	return startWithListeners(t, staticRoot, `{inner: "http://127.0.0.1:9", sidecar: "unix:///run/gateway.sock"}`)
}

func startWithListeners(t *testing.T, staticRoot, listeners string) *gatewaytest.Fixture {
	file := gatewaytest.Parse(t, "listeners: "+listeners)
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Static: file, FileRoots: []string{staticRoot}, Secrets: gatewaytest.PlainSecrets{}})
	f.Put("gateway/secrets/ca", fmt.Sprintf(`{"value":%q}`, certstest.NewAuthority(t, "clients").CertPEM()))
	return f
}

// putOf returns the write of a text such as "routes/r {}".
func putOf(text string) kv.Op {
	key, value, _ := strings.Cut(text, " ")
	return kv.Put(kv.Key("gateway/"+key), []byte(value))
}

func TestTrapsOfSectionsAndTenants(t *testing.T) {
	for _, tt := range []struct{ before, value, want string }{
		{"config/tenancy {}", `config/https {"clientCertificates":{"ca":"secret:ca"}}`, "plain HTTP receive 403"},
		{"config/tenancy {}", `config/https {"clientCertificates":{"ca":"secret:ca"},"redirect":"on"}`, ""},
		{"config/tenancy {}", `config/https {"clientCertificates":{"ca":"secret:ca","mode":"optional"}}`, ""},
		{`listeners/http {"clientCertificates":"off"}`, `config/https {"clientCertificates":{"ca":"secret:ca"}}`, ""},
		{"config/tenancy {}", `config/headers {"clientAddressHeader":"CF-Connecting-IP"}`, "clientAddressHeader: has no effect"},
		{`listeners/http {"trustedProxies":["loopback"]}`, `config/headers {"clientAddressHeader":"CF-Connecting-IP"}`, ""},
		{"config/tenancy {}", `tenants/t {"limits":{"maxBodyBytes":"2MB"}}`, "raise maxBodyBytes"},
		{"config/tenancy {}", `tenants/t {"limits":{"maxBodyBytes":"1MB"}}`, ""},
	} {
		f := startWithListeners(t, t.TempDir(), "{}") // client certificates would close a plain one, with another notice
		f.Txn(putOf(tt.before), putOf(`config/edge {"maxBodyBytes":"1MB"}`))
		write := putOf(tt.value)
		notices := f.LintWrite(write)
		f.Txn(write)
		for _, found := range []spec.Faults{notices, f.Gateway.Table().Lint()} {
			if len(found) != min(len(tt.want), 1) || !strings.Contains(found.Error(), tt.want) {
				t.Errorf("%s: got %q, want %q", tt.value, found, tt.want)
			}
		}
	}
}

func TestChangeOfATenantClosesARoute(t *testing.T) {
	for _, tt := range []struct {
		change kv.Op
		want   string
	}{
		{putOf(`tenants/a {"hosts":["b.test"],"aliases":["api"]}`), `"a.test": responds with 400`},
		{putOf(`tenants/a {"hosts":["a.test"]}`), `"api.t.test": responds with 404`},
		{kv.Delete("gateway/tenants/a"), "responds with 400"},
		{putOf(`tenants/a {"hosts":["a.test","b.test"],"aliases":["api"]}`), ""},
		{putOf(`tenants/b {}`), ""},
	} {
		f := gatewaytest.Start(t, "")
		f.Txn(putOf(`config/tenancy {"required":true,"domain":"t.test"}`), putOf(`tenants/a {"hosts":["a.test"],"aliases":["api"]}`),
			putOf(`routes/r {"path":"/","hosts":["a.test","api.t.test"],"respond":{}}`), putOf(`routes/closed {"path":"/","hosts":["c.test"],"respond":{}}`))
		before := f.Store.View()
		f.Txn(tt.change)
		found := analysis.Review(f.Gateway.Table().Change(before, f.Store.View()), analysis.TenantMissing).Faults()
		if len(found) != min(len(tt.want), 1) || !strings.Contains(found.Error(), tt.want) {
			t.Errorf("%s %s: got %q, want %q", tt.change.Key, tt.change.Value, found, tt.want)
		}
	}
}

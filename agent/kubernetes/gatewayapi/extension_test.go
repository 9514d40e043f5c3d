package gatewayapi

import (
	"strings"
	"testing"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

const staffFilter = `{type:'ExtensionRef',extensionRef:{group:'',kind:'ConfigMap',name:'staff'}}`

func (f *fixture) staff(text string) {
	f.put(kuberoutes.ConfigMaps, "a/staff", `data:{route:'`+text+`'}`)
}

func (f *fixture) classAllows(name, words string) {
	f.put(classes, name, `metadata:{annotations:{'`+kuberoutes.Allow+`':'`+words+`'}},spec:{controllerName:'`+kuberoutes.Controller+`'}`)
}

// newExtensionFixture has the filter on /a and /b, and an open rule for other paths.
func newExtensionFixture(t *testing.T, text string) *fixture {
	f := newFixture(t)
	f.classAllows("/ours", "provider:staff, policy:slow")
	f.put(kuberoutes.Services, "a/external", `spec:{type:'ExternalName',externalName:'auth.test'}`)
	f.staff(text)
	f.route("a/r", ``, `{matches:[{path:{value:'/a'}},{path:{value:'/b'}}],filters:[`+staffFilter+`],`+to("one")+`},{`+to("two")+`}`)
	return f
}

func (f *fixture) wantFields(parts ...string) {
	f.t.Helper()
	f.translate()
	for _, part := range parts {
		testutil.Contains(f.t, string(spec.Encode(f.match(80, "GET h/a"))), toJSON(part))
	}
}

func (f *fixture) wantRuleClosed(why string) {
	f.t.Helper()
	f.translate()
	f.wantAnswers(80, "GET h/a -> 500", "GET h/other -> a/two")
	f.wantStatus(httpRoutes, "a/r", "ResolvedRefs=False", "ConfigMap staff", why)
}

func TestExtensionFields(t *testing.T) {
	for text, want := range map[string]string{
		`auth: {provider: staff, login: true}`:                             `auth:{login:true,provider:'staff'}`,
		`auth: {provider: staff, claims: [{type: a, value: \"${HOME}\"}]}`: `'${HOME}'`,
		`ip_allow_list: [10.0.0.0/8]`:                                      `ipAllowList:['10.0.0.0/8']`,
		`ipDenyList: [10.0.0.0/8]`:                                         `ipDenyList:['10.0.0.0/8']`,
		`limits: {rate: slow, maxConcurrent: 2}`:                           `limits:{maxConcurrent:2,rate:'slow'}`,
		`retry: {attempts: 2}`:                                             `retry:{attempts:2}`,
		`hold: 3s\nidleTimeout: 4s`:                                        `hold:'3s',idleTimeout:'4s'`,
		`forwardAuth: {url: http://two.a.svc/check}`:                       `fromRequest:{Host:'two.a.svc'},path:'/check'`,
		`forwardAuth: {url: https://two.a.svc.cluster.local}`:              `forwardAuth:{cluster:`,
		`forwardAuth: {url: https://auth.test}`:                            `forwardAuth:{cluster:`,
	} {
		newExtensionFixture(t, text).wantFields(want)
	}
}

func TestInvalidExtensionClosesItsRule(t *testing.T) {
	for text, want := range map[string]string{
		``:                       "key route",
		`# requireAuth: true`:    "is empty",
		`[`:                      "route: ",
		`[a]`:                    "route: ",
		`requireAuht: true`:      "requireAuht",
		`ipAllowList:`:           "ipAllowList",
		`ipAllowList: []`:        "ipAllowList",
		`auth:`:                  "auth",
		`forwardAuth: {}`:        "forwardAuth",
		`hold: ${HOLD}`:          "hold",
		`allowAnonymous: true`:   "allowAnonymous: a filter",
		`cluster: other`:         "cluster: a filter",
		`path: /`:                "path: a filter",
		`enabled: false`:         "enabled: a filter",
		`requireAuth: true`:      "provider:main",
		`auth: {}`:               "provider:main",
		`auth: {provider: slow}`: "provider:slow",
		`limits: {rate: staff}`:  "policy:staff",
		`limits: {rate: slow, secondRate: other}`: "limits.secondRate",

		`auth: {provider: staff, login: true, forwardAccessToken: true}`: "forwardAccessToken",
		`auth: {provider: staff, overrideEndpoints: true}`:               "overrideEndpoints",
		`forwardAuth: {cluster: other}`:                                  "forwardAuth.cluster",
		`forwardAuth: {url: http://auth.test}`:                           "externalName",
		`forwardAuth: {url: https://192.0.2.1}`:                          "externalName",
		`forwardAuth: {url: http://external.a.svc}`:                      "externalName",
		`forwardAuth: {url: http://one.b.svc}`:                           "allow-namespaces",
		`forwardAuth: {url: https://ONE.b.svc}`:                          "allow-namespaces",
		`forwardAuth: {url: http://none.b.svc}`:                          "allow-namespaces",
		`forwardAuth: {url: http://none.a.svc}`:                          "no such Service",
		`forwardAuth: {url: http://one.a.svc:81}`:                        "port 81",

		`forwardAuth: {url: http://one.a.svc, responseHeaders: [x-tenant-id]}`:              "any tenant",
		`forwardAuth: {url: http://one.a.svc, principalHeader: User}\nlimits: {rate: slow}`: "principalHeader",
		`ipDenyList: [` + strings.Repeat("10.0.0.0/8,", 1500) + `]`:                         "route",
	} {
		t.Run(want, func(t *testing.T) { newExtensionFixture(t, text).wantRuleClosed(want) })
	}
}

func TestExtensionFollowsChanges(t *testing.T) {
	f := newExtensionFixture(t, `requireAuth: true`)
	f.wantRuleClosed("provider:main")
	f.Settings = kuberoutes.SettingsOf(&spec.Auth{Providers: map[spec.Name]*spec.Provider{"staff": {Mode: spec.ModeRequired}}}, &spec.Tenancy{Header: "Org"})
	f.wantFields(`provider:'staff'`, `requireAuth:true`)
	f.classAllows("/strict", "")
	f.put(gateways, "a/g", `spec:{gatewayClassName:'strict',listeners:[`+openListener+`]}`)
	f.wantRuleClosed("GatewayClass strict")
	f.classAllows("/strict", "provider:staff,externalName")
	f.wantFields(`provider:'staff'`)
	testutil.Contains(t, strings.Join(f.out.Relaxations, ""), "GatewayClass strict allows externalName in")
	f.staff(`auth: {mode: optional}`)
	f.wantRuleClosed("auth.mode")
	f.staff(`forwardAuth: {url: http://one.a.svc, responseHeaders: [org]}`)
	f.wantRuleClosed("any tenant")
	f.staff(`forwardAuth: {url: http://one.b.svc}`)
	f.wantRuleClosed("allow-namespaces")
	f.put(kuberoutes.Services, "b/one", `metadata:{annotations:{'`+kuberoutes.AllowNamespaces+`':'a'}},spec:{ports:[{port:80}]}`)
	f.wantFields(`forwardAuth:{cluster:`, `provider:'staff'`)
	f.staff(`forwardAuth: {url: http://external.a.svc}`)
	f.translate()
	testutil.Contains(t, string(spec.Encode(f.value(clusterPrefix+string(f.match(80, "GET h/a").ForwardAuth.Cluster)))), "auth.test", `"refuseLocal":true`)
	f.delete(kuberoutes.ConfigMaps, "a/staff")
	f.put(kuberoutes.ConfigMaps, "b/staff", `data:{route:'hold: 1s'}`)
	f.wantRuleClosed("doesn't exist")
}

func TestExtensionBesideOtherFilters(t *testing.T) {
	f := newExtensionFixture(t, `auth: {provider: staff}\nretry: {attempts: 1}\nlimits: {rate: slow, maxConcurrent: 1}`)
	f.route("a/r", ``, `{filters:[{type:'RequestRedirect',requestRedirect:{scheme:'https'}},`+staffFilter+`]}`)
	f.wantFields(`redirect:`, `provider:'staff'`, `limits:{rate:'slow'}`)
	f.route("a/r", ``, `{filters:[{type:'RequestMirror',requestMirror:{backendRef:{name:'two',port:80}}},`+staffFilter+`],`+to("one")+`}`)
	f.wantFields(`mirror:`, `provider:'staff'`)
	for rules, why := range map[string]string{
		`{filters:[` + staffFilter + `,` + staffFilter + `],` + to("one") + `}`: "occurs twice",
		`{backendRefs:[{name:'one',port:80,filters:[` + staffFilter + `]}]}`:    "of a backendRef",
		`{filters:[` + staffFilter + `],` + to("none") + `}`:                    "the backend none",

		`{` + to("one") + `},{matches:[{path:{type:'RegularExpression',value:'('}}],filters:[` + staffFilter + `],` + to("one") + `}`: "invalid match",
	} {
		f.route("a/r", ``, rules)
		f.wantFields(`status:500`, why)
	}
	f.classAllows("/strict", "")
	f.put(gateways, "a/second", `spec:{gatewayClassName:'strict',listeners:[`+openListener+`]}`)
	rules := `rules:[{filters:[` + staffFilter + `],` + to("one") + `}]`
	f.put(httpRoutes, "a/r", `spec:{parentRefs:[{name:'g'},{name:'second'}],`+rules+`}`)
	f.wantFields(`status:500`, "GatewayClass strict")
	f.delete(httpRoutes, "a/r")
	f.put(grpcRoutes, "a/r", `spec:{parentRefs:[{name:'g'}],`+rules+`}`)
	f.wantFields(`provider:'staff'`)
}

func TestForgeableHeadersAreReported(t *testing.T) {
	for backend, want := range map[string]bool{"one": true, "two": false} {
		f := newExtensionFixture(t, `forwardAuth: {url: http://two.a.svc, responseHeaders: [Remote-User]}`)
		f.route("a/r", ``, `{matches:[{path:{value:'/a'}}],filters:[`+staffFilter+`],`+to("one")+`},{`+to(backend)+`}`)
		f.translate()
		if got := f.eventsWith("HeadersUnchecked"); (got != "") != want {
			t.Errorf("with an open rule for %s: got %q", backend, got)
		}
	}
}

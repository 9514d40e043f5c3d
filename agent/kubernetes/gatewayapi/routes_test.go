package gatewayapi

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

func TestPrecedence(t *testing.T) {
	const (
		header     = `headers:[{name:'x',value:'1'}]`
		twoHeaders = `headers:[{name:'x',value:'1'},{name:'y',value:'2'}]`
		twoQueries = `queryParams:[{name:'q',value:'1'},{name:'r',value:'2'}]`
		exact      = `path:{type:'Exact',value:'/a/b'}`
		regex      = `path:{type:'RegularExpression',value:'/a/.'}`
	)
	for name, test := range map[string]struct{ loserHost, loser, winnerHost, winner string }{
		"exact host":      {`'*.b.test'`, exact, `'a.b.test'`, ``},
		"longer wildcard": {`'*.test'`, exact, `'*.b.test'`, ``},
		"any wildcard":    {``, exact, `'*.test'`, ``},
		"exact path":      {``, regex + `,method:'GET'`, ``, exact},
		"regex":           {``, `path:{value:'/a/b'},method:'GET'`, ``, regex},
		"longer prefix":   {``, `path:{value:'/a/'},method:'GET',` + twoHeaders, ``, `path:{value:'/a/b'}`},
		"method":          {``, twoHeaders, ``, `method:'GET'`},
		"more headers":    {``, header + "," + twoQueries, ``, twoHeaders},
		"more parameters": {``, `queryParams:[{name:'q',value:'1'}]`, ``, twoQueries},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.route("a/a-older", test.loserHost, `{matches:[{`+test.loser+`}],`+to("one")+`}`)
			f.route("a/younger", test.winnerHost, `{matches:[{`+test.winner+`}],`+to("two")+`}`)
			f.translate()
			f.wantAnswers(80, "GET a.b.test/a/b?q=1&r=2 x=1 y=2 -> a/two")
			f.delete(httpRoutes, "a/younger")
			f.translate()
			f.wantAnswers(80, "GET a.b.test/a/b?q=1&r=2 x=1 y=2 -> a/one")
		})
	}
}

func TestTies(t *testing.T) {
	f := newFixture(t)
	f.route("b/older", `'age'`, `{matches:[{path:{value:'/x'}}]},{`+to("one")+`}`)
	f.route("a/younger", `'age'`, `{`+to("one")+`}`)
	for name, service := range map[string]string{"a/r": "two", "a/r-2": "one", "a/r.2": "one", "b/a": "one"} {
		f.created = 1.85e9
		f.route(name, `'name'`, `{`+to(service)+`}`)
	}
	f.route("a/rules", `'rule'`, `{`+to("two")+`}`+strings.Repeat(`,{`+to("one")+`}`, maxRules-1))
	f.translate()
	f.wantAnswers(80, "GET age/ -> b/one", "GET name/ -> a/two", "GET rule/ -> a/two")
}

func TestMatches(t *testing.T) {
	f := newFixture(t)
	f.route("a/r", ``, `{matches:[{path:{type:'Exact',value:'/exact'}},{path:{type:'Exact',value:'/slash/'}},{path:{value:'/prefix/'}},
		{path:{value:'/{id}'}},{path:{value:'/post'},method:'POST'},
		{path:{value:'/first'},headers:[{type:'RegularExpression',name:'x',value:'[0-9]'},{name:'X',value:'a'}]}],`+to("one")+`}`)
	f.put(grpcRoutes, "a/r", `spec:{parentRefs:[{name:'g'}],hostnames:['grpc'],rules:[{matches:[{method:{method:'M'}}],`+to("one")+`},
		{matches:[{method:{service:'p.S'}},{method:{type:'RegularExpression',service:'x|y'}},{method:{type:'RegularExpression',service:'^v$|^w$',method:'^[^a]$'}}],`+to("two")+`},
		{matches:[{method:{service:'p.S',method:'N'}}],`+to("one")+`},{matches:[{method:{service:'gone'}}]}]}`)
	f.translate()
	f.wantAnswers(80,
		"GET h/exact -> a/one", "GET h/exact/ -> 404", "GET h/slash/ -> a/one", "GET h/slash -> 404",
		"GET h/prefix -> a/one", "GET h/prefix/a -> a/one", "GET h/prefixes -> 404", "GET h/%7Bid%7D -> a/one",
		"POST h/post -> a/one", "GET h/post -> 404", "GET h/first x=1 -> a/one", "GET h/first x=a -> 404",
		"POST grpc/q.S/M -> a/one", "POST grpc/p.S/M -> a/two", "POST grpc/p.S/N -> a/one", "POST grpc/y/M -> a/two", "POST grpc/xy/N -> 404",
		"POST grpc/w/N -> a/two", "POST grpc/w/a -> 404", "POST grpc/gone/N -> 503")
}

func TestFilters(t *testing.T) {
	redirect := func(fields string) string {
		return `filters:[{type:'RequestRedirect',requestRedirect:{` + fields + `}}]`
	}
	rewrite := func(fields string) string {
		return to("one") + `,filters:[{type:'URLRewrite',urlRewrite:{` + fields + `}}]`
	}
	for rule, want := range map[string]string{
		redirect(``):               `redirect:{appendPath:true,status:302,to:'http://{host}/'}`,
		redirect(`scheme:'https'`): `to:'https://{host}/'`,
		redirect(`port:81,hostname:'x.test',statusCode:301`):                     `status:301,to:'http://x.test:81/'`,
		redirect(`path:{type:'ReplaceFullPath',replaceFullPath:'.x/{rest}?a'}`):  `redirect:{status:302,to:'http://{host}/.x/%7Brest%7D%3Fa'}`,
		redirect(`path:{type:'ReplacePrefixMatch',replacePrefixMatch:'/new/'}`):  `pathRemovePrefix:'/a',redirect:{appendPath:true,status:302,to:'http://{host}/new'}`,
		rewrite(`path:{type:'ReplacePrefixMatch',replacePrefixMatch:'/new/{}'}`): `pathPrefix:'/new/%7B%7D',pathRemovePrefix:'/a'`,
		rewrite(`path:{type:'ReplaceFullPath',replaceFullPath:'/$1'}`):           `rewrite:{regex:'^.+$',to:'/$$1'}`,
		rewrite(`hostname:'x.test'`):                                             `request:{set:{Host:'x.test'}}`,

		to("one") + `,timeouts:{request:'0s',backendRequest:'2s'}`:                                                                           `timeout:'2s'`,
		to("one") + `,filters:[{type:'CORS',cors:{allowOrigins:['https://x.test']}}]`:                                                        `cors:{headers:['Accept'],maxAge:'5s',origins:['https://x.test']}`,
		to("one") + `,filters:[{type:'RequestMirror',requestMirror:{backendRef:{name:'two',port:80},fraction:{numerator:1,denominator:8}}}]`: `percent:12.5`,

		to("one") + `,filters:[{type:'ResponseHeaderModifier',responseHeaderModifier:{set:[{name:'a',value:'1'},{name:'A',value:'2'}],
			add:[{name:'b',value:'3'}],remove:['a','c']}}]`: `response:{append:{B:'3'},remove:['C'],set:{A:'1'}}`,
		`backendRefs:[{name:'one',port:80},{name:'two',port:80,weight:7},{name:'one',port:80,weight:2},{name:'none',port:80,weight:0}]`:                  `weight:3},{cluster:`,
		to("one") + `,filters:[{type:'CORS',cors:{allowOrigins:['*'],allowCredentials:true}}]`:                                                           `credentials:true,echoOrigin:true`,
		to("one") + `,filters:[{type:'CORS',cors:{allowOrigins:['*'],allowCredentials:true,exposeHeaders:['*','A']}}]`:                                   `exposeHeaders:['A']`,
		`backendRefs:[{name:'one',port:80,filters:[{type:'ResponseHeaderModifier',responseHeaderModifier:{remove:['a']}}]}]`:                             `response:{remove:['A']},weight:1}]`,
		`backendRefs:[{name:'one',port:80},{name:'one',port:80,weight:2,filters:[{type:'RequestHeaderModifier',requestHeaderModifier:{remove:['a']}}]}]`: `request:{remove:['A']},weight:2}]`,
		`backendRefs:[{name:'none',port:80}]`:                               ` exist",labels:{closed:'true'}`,
		to("one") + `,filters:[{type:'ExtensionRef'}]`:                      `description:'the filter ExtensionRef is not supported',labels:{closed:'true'}`,
		`backendRefs:[{name:'one',port:80,weight:3},{name:'none',port:80}]`: `fault:{percent:25,status:500`,
	} {
		f := newFixture(t)
		f.route("a/r", ``, `{matches:[{path:{value:'/a'}}],`+rule+`}`)
		f.translate()
		testutil.Contains(t, string(spec.Encode(f.match(80, "GET h/a"))), toJSON(want))
	}
}

func TestRulesFailClosed(t *testing.T) {
	for rule, want := range map[string]string{
		to("one") + `,filters:[{type:'ExtensionRef',extensionRef:{name:'auth'}}]`: "ExtensionRef is not supported",
		to("one") + `,filters:[{type:'ExternalAuth'}]`:                            "ExternalAuth is not supported",
		to("one") + `,filters:[{type:'URLRewrite'}]`:                              "URLRewrite is not supported",
		to("one") + `,timeouts:{request:'soon'}`:                                  "PartiallyInvalid=True/UnsupportedValue",

		to("one") + `,filters:[{type:'RequestHeaderModifier',requestHeaderModifier:{add:[{name:'a',value:'Bearer secret:api'}]}}]`: "secret:NAME",
		to("one") + `,filters:[{type:'RequestHeaderModifier',requestHeaderModifier:{remove:['via']}}]`:                             "detect loops",
		`filters:[{type:'RequestRedirect',requestRedirect:{hostname:'x.test/y'}}]`:                                                 "hostname of the redirect",

		`backendRefs:[{name:'one',port:80,filters:[{type:'RequestHeaderModifier',requestHeaderModifier:{set:[{name:'a',value:'secret:api'}]}}]}]`: "secret:NAME",

		`backendRefs:[{name:'one',port:80,filters:[{type:'ExtensionRef'}]}]`: "Dropped Rule 0",
		`backendRefs:[{name:'one',port:80,namespace:'b'}]`:                   "ResolvedRefs=False/RefNotPermitted",
		`backendRefs:[{name:'none',port:80,namespace:'b'}]`:                  "ResolvedRefs=False/RefNotPermitted",
		`backendRefs:[{name:'one',port:80,group:'example.com'}]`:             "ResolvedRefs=False/InvalidKind",
		`backendRefs:[{name:'one',port:81}]`:                                 "ResolvedRefs=False/BackendNotFound",
		`backendRefs:[{name:'one',port:443}]`:                                "ResolvedRefs=False/UnsupportedProtocol",

		to("external"):   "ExternalName",
		to("none"):       "ResolvedRefs=False/BackendNotFound",
		`backendRefs:[]`: "ResolvedRefs=True",
	} {
		f := newFixture(t)
		f.put(kuberoutes.Services, "a/external", `spec:{type:'ExternalName',ports:[{port:80}]}`)
		f.route("a/r", ``, `{matches:[{path:{value:'/admin'}}],`+rule+`},{`+to("one")+`}`)
		f.translate()
		f.wantAnswers(80, "GET h/admin -> 500", "GET h/ -> a/one")
		f.wantStatus(httpRoutes, "a/r", "Accepted=True", want)
	}
}

func TestInvalidRoutesAffectOnlyThemselves(t *testing.T) {
	const invalid = `matches:[{path:{type:'RegularExpression',value:'/admin(?!x)'}}],`
	f := newFixture(t)
	f.route("b/other", ``, `{`+to("one")+`}`)
	f.route("a/match", `'match'`, `{`+to("one")+`},{`+invalid+to("two")+`}`)
	f.route("a/guard", `'guard'`, `{`+to("one")+`},{`+invalid+to("one")+`,filters:[{type:'ExtensionRef'}]}`)
	f.route("a/rejected", `'rejected'`, `{`+to("one")+`}`)
	f.route("a/host", `'no host'`, `{`+to("one")+`}`)
	f.route("a/large", `'large'`, `{matches:[{}`+strings.Repeat(",{}", maxRouteKeys)+`]}`)
	f.route("a/ignored", `'ignored'`, `{sessionPersistence:{},`+to("two")+`}`)
	f.put(routeKinds[3], "a/tcp", `spec:{parentRefs:[{name:'g'}],rules:[{`+to("one")+`}]}`)
	f.translate()
	f.wantAnswers(80, "GET rejected/ -> a/one")
	f.Rejected = map[kuberoutes.Ref]string{{Kind: "HTTPRoute", Namespace: "a", Name: "rejected"}: "why"}
	f.translate()
	f.wantAnswers(80, "GET h/ -> b/one", "GET match/admin -> a/one", "GET guard/admin -> 500", "GET rejected/ -> 500", "GET ignored/ -> a/two")
	f.wantStatus(httpRoutes, "a/match", "Accepted=True", "PartiallyInvalid=True")
	for _, name := range []string{"a/guard", "a/rejected", "a/host", "a/large"} {
		f.wantStatus(httpRoutes, name, "Accepted=False/UnsupportedValue")
	}
	f.wantStatus(routeKinds[3], "a/tcp", "Accepted=False", "TCPRoutes are not supported")
	if e := f.out.Events; len(e) != 1 || e[0].Object.Meta().Name != "ignored" {
		t.Errorf("got the events %+v", e)
	}
}

func TestReferenceGrants(t *testing.T) {
	f := newFixture(t)
	f.route("a/r", ``, `{backendRefs:[{namespace:'b',name:'one',port:80}]}`)
	for _, test := range []struct{ in, kind, from, to, want string }{
		{"a", "HTTPRoute", "a", `kind:'Service'`, "500"},
		{"b", "HTTPRoute", "a", `kind:'Service'`, "b/one"},
		{"b", "GRPCRoute", "a", `kind:'Service'`, "500"},
		{"b", "HTTPRoute", "a", `kind:'Service',name:'one'`, "b/one"},
		{"b", "HTTPRoute", "a", `kind:'Service',name:'two'`, "500"},
		{"b", "HTTPRoute", "c", `kind:'Service'`, "500"},
		{"b", "HTTPRoute", "a", `kind:'Secret'`, "500"},
	} {
		f.grant(test.in, test.kind, test.from, test.to)
		f.translate()
		f.wantAnswers(80, "GET h/ -> "+test.want)
	}
}

func TestAttachment(t *testing.T) {
	f := newFixture(t)
	f.gateway("a/g", openListener+`,{name:'own',port:80,protocol:'HTTP',hostname:'*.own.test'},
		{name:'team',port:81,protocol:'HTTP',hostname:'*.test',allowedRoutes:{namespaces:{from:'Selector',
			selector:{matchExpressions:[{key:'team',operator:'NotIn',values:['no']}]}}}}`, ``)
	f.route("b/r", `'x.own.test','*.deep.own.test','x.test','*.test'`, `{`+to("one")+`}`)
	f.route("a/r", `'y.own.test'`, `{`+to("one")+`}`)
	for name, parent := range map[string]string{"NoMatchingParent": `sectionName:'own',port:81`, "NotAllowedByListeners": `sectionName:'own'`} {
		f.put(httpRoutes, "b/x", `spec:{parentRefs:[{namespace:'a',name:'g',`+parent+`}]}`)
		f.translate()
		f.wantStatus(httpRoutes, "b/x", "Accepted=False/"+name)
	}
	f.wantAnswers(80, "GET x.test/ -> b/one", "GET x.own.test/ -> 404", "GET x.deep.own.test/ -> 404", "GET y.own.test/ -> a/one")
	for _, test := range [][2]string{{"no", "404"}, {"yes", "b/one"}, {"no", "404"}} {
		f.put(kuberoutes.Namespaces, "/b", `metadata:{labels:{team:'`+test[0]+`'}}`)
		f.translate()
		f.wantAnswers(81, "GET x.test/ -> "+test[1])
	}
	f.wantStatus(gateways, "a/g", `"attachedRoutes":2`, `"attachedRoutes":1`, `"attachedRoutes":0`)
}

func TestStatusesKeepWhatIsUnchanged(t *testing.T) {
	const theirs = `{parentRef:{name:'x'},controllerName:'example.com/other',conditions:[]}`
	f := newFixture(t)
	f.put(gateways, "a/x", `spec:{gatewayClassName:'theirs',listeners:[`+openListener+`]}`)
	f.put(httpRoutes, "a/r", `spec:{parentRefs:[{name:'x'},{name:'g'}],rules:[{`+to("one")+`}]},status:{parents:[`+theirs+`]}`)
	f.translate()
	f.put(httpRoutes, "a/r", `spec:{parentRefs:[{name:'x'},{name:'g'}],rules:[{`+to("none")+`}]}`)
	f.translate()
	f.wantStatus(httpRoutes, "a/r", toJSON(theirs),
		`Accepted=True/Accepted,"message":"","observedGeneration":2,"lastTransitionTime":"2030-03-17T17:47:40Z"`,
		`exist.","observedGeneration":2,"lastTransitionTime":"2030-03-17T17:48:40Z"`)
	f.delete(gateways, "a/g")
	f.translate()
	f.wantStatus(httpRoutes, "a/r", toJSON(`{parents:[`+theirs+`]}`))
	if len(f.out.Keys) > 0 || !statusOf(f.get(gateways, "a/x")).IsZero() || !statusOf(f.get(classes, "/theirs")).IsZero() {
		t.Errorf("another controller's Gateway has a status, or the keys %v", f.out.Keys)
	}
}

func TestNewRouteChangesNoOtherKey(t *testing.T) {
	f := newFixture(t)
	f.route("a/r", ``, `{`+to("one")+`}`)
	f.translate()
	before := f.out.Keys
	f.route("a/new", ``, `{`+to("one")+`}`)
	f.secret("a/unrelated")
	f.put(kuberoutes.Services, "a/one", `spec:{ports:[{name:'web',port:80},{name:'new',port:81}]}`)
	f.translate()
	for _, k := range before {
		if f.value(k.Key) != k.Value {
			t.Errorf("%s has a new value", k.Key)
		}
	}
	if added := len(f.out.Keys) - len(before); added != 1 {
		t.Errorf("got %d new keys, want 1", added)
	}
}

// BenchmarkNewRoute adds a route to 1,000 others, each with its own Service.
func BenchmarkNewRoute(b *testing.B) {
	f := newFixture(b)
	for i := range 1000 {
		name := fmt.Sprint("s", i)
		f.put(kuberoutes.Services, "a/"+name, `spec:{ports:[{port:80}]}`)
		f.route("a/"+name, `'`+name+`.test'`, `{`+to(name)+`}`)
	}
	f.writeStatuses(f.translator.Translate(f.Input))
	f.translator.Translate(f.Input)
	for b.Loop() {
		f.route("a/new", ``, `{`+to("one")+`}`)
		f.translator.Translate(f.Input)
	}
}

package spec

import "testing"

func TestMerge(t *testing.T) {
	const tenancy, route = "gateway/config/tenancy", "gateway/routes/a"
	for _, row := range []struct{ key, stored, data, want string }{
		{tenancy, `{"domain":"localhost"}`, "override=allowlist", `{"domain":"localhost","override":"allowlist"}`},
		{tenancy, `{"domain":"localhost","required":true}`, "required=false", `{"domain":"localhost"}`},
		{tenancy, `{"domain":"localhost","required":true}`, "override: null\nrequired: null", `{"domain":"localhost"}`},
		{tenancy, `{"domain":"localhost","excludedSubdomains":["a","b"]}`, "excludedSubdomains=c", `{"domain":"localhost","excludedSubdomains":["c"]}`},
		{
			"gateway/clusters/a", `{"destinations":{"x":{"address":"http://a:80"},"y":{"address":"http://b:80"}}}`, "destinations.x.weight=2",
			`{"destinations":{"x":{"address":"http://a:80","weight":2},"y":{"address":"http://b:80"}}}`,
		},
		{tenancy, `{"domain":"localhost"}`, "domian=x", `gateway/config/tenancy: unknown field "domian" (did you mean "domain"?); see agent config fields config.tenancy`},
		{tenancy, `{"domain":"localhost","excludedSubdomains":["a"]}`, "domain: null\nrequired: true", "gateway/config/tenancy: excludedSubdomains: needs domain"},
		{route, `{"cluster":"c","description":"old","path":"/"}`, "description=null", `{"cluster":"c","path":"/"}`},
		{route, `{"cluster":"c","description":"old","path":"/"}`, "Description: null\n", `{"cluster":"c","path":"/"}`},
		{route, `{"cluster":"c","path":"/"}`, `description="null"`, `{"cluster":"c","description":"null","path":"/"}`},
		{route, `{"cluster":"c","path":"/"}`, "description=null,x-team=null,labels.a=null", `{"cluster":"c","path":"/"}`},
		{route, `{"cluster":"c","labels":{"a":"1","b":"2"},"path":"/","x-team":"web"}`, "x-team=null,labels.a=null", `{"cluster":"c","labels":{"b":"2"},"path":"/"}`},
		{route, `{"cluster":"c","limits":{"maxConcurrent":5,"rate":"search"},"path":"/"}`, "limits.rate=null", `{"cluster":"c","limits":{"maxConcurrent":5},"path":"/"}`},
		{route, `{"cluster":"c","limits":{"maxConcurrent":5},"path":"/"}`, "limits.max_concurrent=null,timeout=1s", `{"cluster":"c","limits":{},"path":"/","timeout":"1s"}`},
		{route, `{"cluster":"c","path":"/","timeout":"5s"}`, "timeoutMs=300", `{"cluster":"c","path":"/","timeout":"300ms"}`},
		{route, `{"cluster":"c","path":"/","timeout":"5s"}`, "timeoutMs=null", `{"cluster":"c","path":"/"}`},
		{route, `{"cluster":"c","path":"/"}`, "timeout=1s,timeoutMs=300", `gateway/routes/a: "timeout" and "timeoutMs" mean the same: give one of them`},
		{route, `{"cluster":"c","path":"/"}`, "descripton=null", `gateway/routes/a: unknown field "descripton" (did you mean "description"?); see agent config fields routes`},
		{route, `{"cluster":"c","path":"/"}`, "path=null", "gateway/routes/a: path: is missing: the paths of the route, such as /booking/{**rest}, or /{**rest} for all"},
		{"gateway/clusters/a", `{"destinations":{"x":{"address":"http://a:80"}}}`, "resilience.circuitBreaker.sampling=null", `{"destinations":{"x":{"address":"http://a:80"}}}`},
		{"gateway/clusters/a", `{"destinations":{"a-b":{"address":"http://a:80"}}}`, "destinations.ab=null", `{"destinations":{"a-b":{"address":"http://a:80"}}}`},
		{"gateway/config/tracing", `{"endpoint":"http://a:4318"}`, "off", `{"enabled":false,"endpoint":"http://a:4318"}`},
		{route, `{"cluster":"c","compression":{"minSize":5},"path":"/"}`, "compression=off", `{"cluster":"c","compression":{"enabled":false,"minSize":"5B"},"path":"/"}`},
		{"gateway/policies/a", `{"limit":5,"window":"10s"}`, "window=null", `{"limit":5}`},
	} {
		merged, err := Merge(row.key, []byte(row.stored), []byte(row.data), FormAuto)
		got := string(merged.JSON)
		if err != nil {
			got = err.Error()
		}
		if got != row.want {
			t.Errorf("%s and %s\ngot  %s\nwant %s", row.stored, row.data, got, row.want)
		}
	}
}

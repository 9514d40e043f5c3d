package upgrade_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/spec"
	"grapevine/internal/feature/upgrade"
	"grapevine/internal/testing/testutil"
)

func TestAdvice(t *testing.T) {
	values := upgrade.Values{"gateway/policies/p": []byte(`{"quota":{}}`)}
	advice := func(oldest int) string { return fmt.Sprint(upgrade.Advice(upgrade.Notices(values), oldest)) }
	testutil.Contains(t, advice(3), "gateway/policies/p", "ea05ba83, the program can't check", "6a819fd8, the program can't check")
	if got := advice(4); strings.Contains(got, "ea05ba83") || !strings.Contains(got, "6a819fd8") {
		t.Errorf("since level 4: %s", got)
	}
	if got := advice(spec.FeatureLevel); got != "[]" {
		t.Errorf("a new cluster: %s", got)
	}
}

func TestDetectors(t *testing.T) {
	const (
		download = `routes/x={"sendFile":{}} `
		global   = `config/edge={"globalConcurrencyLimit":9} `
		rate     = `routes/x={"limits":{"rate":"p"}} `
		launch   = `routes/x={"path":"/a/b","activeFrom":"2030-01-01T00:00:00Z"} `
		private  = `routes/y={"path":"/a/{**r}","listeners":["internal"]} `
		login    = `config/auth={"providers":{"a":{"login":{"claims":["org"]}}}} `
	)
	for keys, want := range map[string]string{
		download + `tenants/a={"clusters":{"x":"own"}}`:                                      "a tenant replaces",
		download + `clusters/x={"maxConcurrent":1}`:                                          "downloads no longer count",
		download + `clusters/y={"maxConcurrent":1}`:                                          "",
		`routes/x={"sendFile":{},"split":[{"cluster":"y"}]} clusters/y={"maxConnections":1}`: "downloads no longer count",
		global + `routes/x={"hold":"9s"}`:                                                    "waiting requests",
		global + `clusters/x={"queue":{"overflow":true}}`:                                    "waiting requests",
		global + rate: "",
		`routes/x={"hold":"9s"} clusters/x={"queue":{"overflow":true}}`: "",
		`clusters/x={"queue":{}}`:                                                    "queue.overflow",
		`routes/x={"limits":{"rate":"p","secondRate":"p"}}`:                          "counts once",
		rate + `config/edge={"rate":"p"}`:                                            "counts once",
		rate + `tenants/a={"limits":{"secondRate":"p"}}`:                             "counts once",
		rate + `tenants/a={"limits":{"rate":"q"}} tenants/b={"limits":{"rate":"q"}}`: "",
		`config/tenancy={"keepPath":true}`:                                           "keepPath",
		login + `config/tenancy={}`:                                                  "new sessions",
		login + `config/tenancy={"claim":"org"}`:                                     "",
		login:                                                                        "",

		`config/defaults={"profile":"resilient"}`:                                                          "when all fail",
		`config/defaults={"profile":"resilient","resilience":{"circuitBreaker":{"failureThreshold":0.5}}}`: "",
		`config/defaults={"profile":"resilient","retry":{}}`:                                               "",

		private + `routes/x={"path":"/a/b","respond":{"status":404}}`:      "no longer get that path",
		private + `routes/x={"pathRegex":"/a.*","respond":{"status":410}}`: "no longer get that path",
		private + `routes/x={"path":"/a/b","respond":{"status":403}}`:      "",
		private + `routes/x={"path":"/b","respond":{"status":404}}`:        "",
		private + `routes/x={"path":"/{**r}","respond":{"status":404}}`:    "",

		launch + `routes/y={"path":"/a/{**r}","listeners":["internal"]}`:   "remove the schedule",
		launch + `routes/y={"pathRegex":"/a/.*","listeners":["internal"]}`: "remove the schedule",
		launch + `routes/y={"path":"/b/{**r}","listeners":["internal"]}`:   "",
		launch + `routes/y={"path":"/a/{**r}"}`:                            "",
	} {
		values := upgrade.Values{}
		for pair := range strings.FieldsSeq(keys) {
			key, value, _ := strings.Cut(pair, "=")
			values["gateway/"+key] = []byte(value)
		}
		got := upgrade.Notices(values)
		if (want == "") != (got == nil) || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("%s: got %v, want %q", keys, got, want)
		}
	}
}

func TestNotices(t *testing.T) {
	route := func(fields string) string {
		return "routes: {r: {path: /, backends: ['http://127.0.0.1:1'], " + fields + "}}\n"
	}
	const (
		cache     = "gateway/routes/r ea05ba83, gateway/routes/r 1518b88f"
		trusts    = "config: {identity: {trustHeaders: true}}\n"
		listener  = "listeners: {public: {address: 'http://127.0.0.1:1', trustedProxies: [private]}}\n"
		provider  = "config: {auth: {providers: {main: {authority: 'https://id.test', allowUncheckedBinding: %t}}}}"
		downloads = "routes: {r: {path: /, cluster: shop, sendFile: {directories: {/in: /srv}}}}\n"
	)
	for _, tt := range []struct{ file, want string }{
		{file: route("cache: on, transforms: {request: {set: {x-api-key: k}}}"), want: cache},
		{file: route("cache: on, transforms: {request: {append: {X-User-Id: k}}}"), want: cache},
		{file: route("cache: on, transforms: {request: {set: {X-Team-A: k}}}") + "config: {identity: {reservedHeaders: ['X-Team-*']}}", want: cache},
		{file: route("cache: on, transforms: {request: {set: {X-Team-A: k}}}")},
		{file: route("cache: off, transforms: {request: {set: {Authorization: k}}}")},
		{file: route("transforms: {request: {set: {Authorization: k}}}")},
		{file: trusts + listener, want: "gateway/listeners/public 1518b88f"},
		{file: trusts + "listeners: {http: {trustedProxies: [private]}}", want: "gateway/listeners/http 1518b88f"},
		{file: trusts},
		{file: listener},
		{file: fmt.Sprintf(provider, true), want: "gateway/config/auth ea05ba83"},
		{file: fmt.Sprintf(provider, false)},
		{file: downloads + "tenants: {acme: {clusters: {shop: own}}}", want: "gateway/routes/r ea05ba83"},
		{file: downloads + "clusters: {shop: {destinations: {a: 'http://127.0.0.1:1'}}}", want: "gateway/clusters/shop 6a819fd8, gateway/routes/r ea05ba83"},
		{file: downloads},
	} {
		file, err := spec.ParseFiles(spec.Input{Name: "gateway.yaml", Data: []byte(tt.file)})
		if err != nil {
			t.Fatal(err)
		}
		values := upgrade.OfFiles(file)
		values["gateway/instances/shop/1"] = []byte("{}")
		var got []string
		for _, notice := range upgrade.Notices(values) {
			release, _, _ := strings.Cut(strings.TrimPrefix(notice.Problem, "in an upgrade from "), ",")
			got = append(got, notice.Key+" "+release)
		}
		if strings.Join(got, ", ") != tt.want {
			t.Errorf("%s: got %q, want %q", tt.file, got, tt.want)
		}
	}
}

func TestNoticeNamesFewKeys(t *testing.T) {
	values := upgrade.Values{}
	for i := range 9 {
		values[fmt.Sprint("gateway/routes/r", i)] = []byte(`{"managedBy":"Ingress a/b","description":"it must be a regular expression in RE2 syntax"}`)
	}
	notices := upgrade.Notices(values)
	if !slices.ContainsFunc(notices, func(f spec.Fault) bool { return strings.HasSuffix(f.Problem, "gateway/routes/r5 and 3 more)") }) {
		t.Errorf("got %v", notices)
	}
}

func TestLoopbackAmongHostsIsDetected(t *testing.T) {
	values := upgrade.Values{}
	for _, step := range []struct {
		key, address string
		want         int
	}{
		{"instances/shop/a", "http://127.0.0.1:9000", 0},
		{"instances/blog/a", "http://10.0.0.1:9000", 0},
		{"nodes/a", "10.0.0.1:7946", 0},
		{"nodes/b", "10.0.0.1:7947", 0},
		{"nodes/c", "10.0.0.2:7946", 1},
		{"instances/shop/c", "http://localhost:9000", 1},
	} {
		values["gateway/"+step.key] = fmt.Appendf(nil, `{"address":%q}`, step.address)
		if got := upgrade.Notices(values); len(got) != step.want {
			t.Errorf("with %s: got %v, want %d notices", step.key, got, step.want)
		}
	}
}

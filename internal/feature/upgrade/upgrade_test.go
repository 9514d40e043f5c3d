package upgrade_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/spec"
	"grapevine/internal/feature/upgrade"
	"grapevine/internal/testing/testutil"
)

func TestRowsAreOnThePage(t *testing.T) {
	page, err := os.ReadFile("../../../docs/operations/upgrading.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range upgrade.Rows() {
		_, table, _ := strings.Cut(string(page), "### From "+row.From)
		table, _, _ = strings.Cut(table, "###")
		testutil.Contains(t, table, "\n| "+row.IfYou)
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
		static    = "routes: {r: {path: '/{**file}', static: /srv}}"
		downloads = "routes: {r: {path: /, cluster: shop, sendFile: {directories: {/in: /srv}}}}\n"
		announced = `{"path":"/orders/{**rest}","endpointsDigest":"0123"}`
	)
	for _, tt := range []struct{ file, instance, want string }{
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
		{file: static, instance: announced, want: "gateway/routes/r ea05ba83"},
		{file: static, instance: "{}"},
		{file: "routes: {r: {path: '/docs/{**file}', static: /srv}}", instance: announced},
		{file: downloads + "tenants: {acme: {clusters: {shop: own}}}", want: "gateway/routes/r ea05ba83"},
		{file: downloads + "clusters: {shop: {destinations: {a: 'http://127.0.0.1:1'}}}", want: "gateway/routes/r ea05ba83"},
		{file: downloads},
	} {
		file, err := spec.ParseFiles(spec.Input{Name: "gateway.yaml", Data: []byte(tt.file)})
		if err != nil {
			t.Fatal(err)
		}
		values := upgrade.OfFiles(file)
		values["gateway/instances/shop/1"] = []byte(tt.instance)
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

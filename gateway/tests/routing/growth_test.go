package routing_test

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"grapevine/gateway/analysis"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

func consumerWith(key string, more ...string) string {
	return fmt.Sprintf(`{"keys":["%x"]%s}`, sha256.Sum256([]byte(key)), strings.Join(more, ""))
}

// Validating, linting and serving one write allocates about the same in a table of ten times the size.
func TestWriteDoesNotGrowWithTheTable(t *testing.T) {
	authority := string(spec.Encode(&spec.Certificate{Cert: string(certstest.NewAuthority(t, "Root").Issue(t, "a.test").CertPEM())}))
	kinds := map[string]func(i int) string{
		plan.ConsumerPrefix:    func(i int) string { return consumerWith(fmt.Sprint(i), `,"routes":["r1"]`) },
		plan.TenantPrefix:      func(i int) string { return fmt.Sprintf(`{"clusters":{"c1":"c2"},"hosts":["h%d.test"]}`, i) },
		plan.CertificatePrefix: func(int) string { return authority },
	}
	costs := func(n int) map[string]uint64 {
		f := gatewaytest.Start(t, "config: {tenancy: {}}")
		var ops []kv.Op
		for i := range n {
			put := func(prefix, value string) { ops = append(ops, kv.Put(kv.Key(fmt.Sprint(prefix, i)), []byte(value))) }
			put(plan.ClusterPrefix+"c", `{"tls":{"ca":"certs:o0"}}`)
			put(plan.RoutePrefix+"r", fmt.Sprintf(`{"path":"/%d","cluster":"c%[1]d"}`, i))
			for prefix, value := range kinds {
				put(prefix+"o", value(i))
			}
		}
		f.Txn(ops...)
		all := map[string]uint64{}
		for prefix, value := range kinds {
			for i := n; i < n+3; i++ { // the least of three, because other goroutines allocate too
				key, value := fmt.Sprint(prefix, "o", i), value(i)
				bytes := testutil.Allocated(func() {
					if err := f.Check(kv.Put(kv.Key(key), []byte(value))); err != nil {
						t.Fatal(err)
					}
					table, before := f.Gateway.Table(), f.Store.View()
					f.Put(key, value)
					analysis.Review(table.Change(before, f.Store.View()))
				})
				if i == n || bytes < all[prefix] {
					all[prefix] = bytes
				}
			}
		}
		return all
	}
	few, many := costs(200), costs(2000)
	for prefix := range kinds {
		if many[prefix] > few[prefix]*7/4 {
			t.Errorf("a write below %s allocates %d bytes among 200 keys of each kind, and %d among 2,000", prefix, few[prefix], many[prefix])
		}
	}
}

// A key that two consumers have is refused, until one of them loses it.
func TestConsumersFromChanges(t *testing.T) {
	f := gatewaytest.Start(t, `routes: {r: {path: /, respond: {body: hi}, credentials: {apiKey: {}}}}`)
	for i, step := range []struct {
		name, value string
		a, b        int // the status for each key
	}{
		{"ann", consumerWith("a"), 200, 401},
		{"bob", consumerWith("a"), 401, 401},
		{"bob", consumerWith("b"), 200, 200},
		{"ann", consumerWith("b", `,"enabled":false`), 401, 200},
		{"ann", consumerWith("b"), 401, 401},
		{"bob", "", 401, 200},
		{"ann", `{"keys":1}`, 401, 401},
	} {
		if key := plan.ConsumerPrefix + step.name; step.value == "" {
			f.Delete(key)
		} else {
			f.Put(key, step.value)
		}
		if a, b := f.Get("/", "X-API-Key: a").StatusCode, f.Get("/", "X-API-Key: b").StatusCode; a != step.a || b != step.b {
			t.Errorf("step %d: got %d and %d, want %d and %d", i, a, b, step.a, step.b)
		}
	}
}

// A certificate causes new settings, and thus new routes, only if a version of a section or listener names it.
func TestCertificateChangesSettingsThatNameIt(t *testing.T) {
	const names = `{"clientCertificates":{"ca":"certs:ca"}}`
	for _, c := range []struct {
		static, key, value string
		want               bool
	}{
		{key: "gateway/config/https", value: names, want: true},
		{key: "gateway/config/https", value: `{"clientCertificates":{"ca":"certs:ca"},"minVersion":"0"}`, want: true},
		{key: "gateway/config/https", value: `{"clientCertificates":{"ca":"certs:ca2"}}`},
		{key: "gateway/listeners/https", value: names, want: true},
		{static: "config: {https: " + names + "}", key: "gateway/config/https", value: "{}", want: true},
		{static: `listeners: {own: {address: "https://127.0.0.1:0", clientCertificates: {ca: "certs:ca"}}}`, key: "free", value: "{}", want: true},
	} {
		var view kv.View
		static, e := gatewaytest.Parse(t, c.static), plan.Environment{LastGood: func(kv.Key) *plan.Version { return nil }}
		put := func(before *plan.Plan, key, value string) *plan.Plan {
			commit, _, err := view.Resolve(kv.Txn{Then: []kv.Op{kv.Put(kv.Key(key), []byte(value))}})
			if err == nil {
				view, err = view.Apply(commit)
			}
			if err != nil {
				t.Fatal(err)
			}
			return plan.New(before, static, view, e)
		}
		view = gatewaytest.NewStore(t).View()
		before := put(nil, c.key, c.value)
		if got := put(before, "gateway/certs/ca", "{}").Settings != before.Settings; got != c.want {
			t.Errorf("%+v: new settings: %t", c, got)
		}
	}
}

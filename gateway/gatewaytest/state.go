package gatewaytest

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway"
	"grapevine/gateway/overload/inflight"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

func (f *Fixture) Explain(target string) gateway.Explanation {
	f.T.Helper()
	e, err := f.Gateway.Table().Explain(gateway.Question{URL: target})
	if err != nil {
		f.T.Fatal(err)
	}
	return e
}

// MixedRoute returns the i-th route of a typical company's table: 30 % have path parameters, 10 % a wildcard
// host, 5 % an order, 10 % conditions. Half of all routes use clusters, one cluster for 20 routes.
func MixedRoute(i, version int) (key kv.Key, value []byte) {
	r := map[string]any{"path": fmt.Sprintf("/api/v%d/service-%d/{**rest}", i%3, i), "description": fmt.Sprint("version ", version)}
	if i%10 < 3 {
		r["path"] = fmt.Sprintf("/api/v%d/service-%d/items/{id}", i%3, i)
	}
	if i%10 == 4 {
		r["hosts"] = []string{fmt.Sprintf("*.zone%d.example.com", i%50)}
	}
	if i%20 == 5 {
		r["order"] = i % 7
	}
	if i%10 == 6 {
		r["headers"] = []any{map[string]any{"name": "X-Beta", "value": "1"}}
	}
	if i%2 == 0 {
		r["cluster"] = fmt.Sprintf("c%d", i/20)
	} else {
		r["backends"] = []string{fmt.Sprintf("http://10.0.%d.%d:8080", i/250%250, i%250), "http://10.1.1.1:80"}
	}
	value, err := json.Marshal(r)
	if err != nil {
		panic(err)
	}
	return kv.Key(fmt.Sprintf("gateway/routes/r%d", i)), value
}

func Apply(b testing.TB, store *kv.Store, ops ...kv.Op) {
	commit, _, err := store.View().Resolve(kv.Txn{Then: ops})
	if err == nil {
		err = store.Merge(commit)
	}
	if err != nil {
		b.Fatal(err)
	}
}

// Filled returns a store in memory with n routes.
func Filled(b testing.TB, n int) *kv.Store {
	store, err := kv.Open(kv.Options{HistoryRevs: 1})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { store.Close() })
	var ops []kv.Op
	for i := range n {
		if i%20 == 0 {
			value := fmt.Sprintf(`{"destinations":{"a":"http://10.2.%d.%d:80"}}`, i/20/250%250, i/20%250)
			ops = append(ops, kv.Put(kv.Key(fmt.Sprintf("gateway/clusters/c%d", i/20)), []byte(value)))
		}
		key, value := MixedRoute(i, 0)
		if ops = append(ops, kv.Put(key, value)); len(ops) >= 5000 || i == n-1 {
			Apply(b, store, ops...)
			ops = nil
		}
	}
	return store
}

// ClusterWithBreaker returns the value of a cluster whose breaker opens for an hour after three failures.
func ClusterWithBreaker(more string, addresses ...string) string {
	var list []string
	for i, address := range addresses {
		list = append(list, fmt.Sprintf(`"d%d":%q`, i, address))
	}
	return fmt.Sprintf(`{"destinations":{%s},"health":{"passive":{"enabled":false}},"resilience":{"circuitBreaker":`+
		`{"failureThreshold":3,"minimumThroughput":3,"breakDuration":"1h"%s}}}`, strings.Join(list, ","), more)
}

func OnCluster(path, cluster string) string {
	return fmt.Sprintf(`{"path":%q,"cluster":%q}`, path, cluster)
}

// WantMetric fails the test unless a series, such as name{label="value"}, has the value want.
func (f *Fixture) WantMetric(series string, want float64) {
	f.T.Helper()
	switch got, there := f.Metric(series); {
	case !there:
		f.T.Errorf("no series %s", series)
	case got != want:
		f.T.Errorf("%s is %v; want %v", series, got, want)
	}
}

// Metric returns the value of a counter or gauge, such as name{label="value"}.
func (f *Fixture) Metric(series string) (value float64, there bool) {
	f.T.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(f.Gateway.Collector())
	families, err := registry.Gather()
	if err != nil {
		f.T.Fatal(err)
	}
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			var labels []string
			for _, label := range metric.GetLabel() {
				labels = append(labels, fmt.Sprintf("%s=%q", label.GetName(), label.GetValue()))
			}
			if series == fmt.Sprintf("%s{%s}", family.GetName(), strings.Join(labels, ",")) {
				return metric.GetCounter().GetValue() + metric.GetGauge().GetValue(), true
			}
		}
	}
	return 0, false
}

func CachedRoute(b testing.TB, fields string) kv.Op {
	return kv.Put("gateway/routes/cached", fmt.Appendf(nil, `{"path":"/r/a","backends":[%q],"cache":"on"}`, StartFixedBackend(b, "Cache-Control: max-age=3600\r\n", fields)))
}

// Question parses a request in the format of fixture.send. The target may be a URL.
func Question(request string) gateway.Question {
	lines := strings.Split(request, "\n")
	method, url, _ := strings.Cut(lines[0], " ")
	q := gateway.Question{Method: method, URL: url}
	for _, line := range lines[1:] {
		name, value, _ := strings.Cut(line, ": ")
		q.Fields.Add(name, []byte(value))
	}
	return q
}

func (f *Fixture) ExplainRequest(request string) gateway.Explanation {
	f.T.Helper()
	e, err := f.Gateway.Table().Explain(Question(request))
	if err != nil {
		f.T.Fatal(err)
	}
	return e
}

const SmallBudget = `{"maxInflightBytes":"4MiB"}`

// TakeBytes takes bytes of the gateway's budget, and returns a function that releases them.
func (f *Fixture) TakeBytes(bytes int) (release func()) {
	account := inflight.Account{Budget: f.Gateway.Limits().Budget}
	account.Set(bytes)
	return func() { account.Set(0) }
}

func Injected(fields string) string {
	return `"fault":{` + fields + `,"percent":100,"until":"2999-01-01T00:00:00Z"}`
}

// Lint returns the notices of the live table, one per line.
func (f *Fixture) Lint() (lines []string) {
	for _, notice := range f.Gateway.Table().Lint() {
		lines = append(lines, notice.Error())
	}
	return lines
}

// Maintain sets the maintenance of a cluster. The value may have any form that operators can use.
func (f *Fixture) Maintain(cluster, value string) {
	f.T.Helper()
	key := strings.TrimSuffix("gateway/maintenance/"+cluster, "/")
	decoded, err := spec.Decode(key, []byte(value), spec.FormAuto)
	if err != nil {
		f.T.Fatal(err)
	}
	f.Put(key, string(decoded.JSON))
}

func (f *Fixture) WantStatus(target string, status int) Answer {
	f.T.Helper()
	a := f.Get(target)
	if a.StatusCode != status {
		f.T.Errorf("%s: got %d %s; want %d", target, a.StatusCode, a.Body, status)
	}
	return a
}

// AwaitMetric waits until a series has the value want. A missing series counts as -1.
func (f *Fixture) AwaitMetric(t *testing.T, series string, want float64) {
	t.Helper()
	deadline := time.After(WaitTimeout)
	for got := -2.0; got != want; {
		if got = f.MetricValue(t, series); got == want {
			return
		}
		select {
		case <-deadline:
			t.Fatalf("%s = %v; want %v", series, got, want)
		case <-time.After(time.Millisecond):
		}
	}
}

func (f *Fixture) MetricValue(t *testing.T, series string) float64 {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(f.Gateway.Collector())
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			var labels []string
			for _, l := range m.GetLabel() {
				labels = append(labels, l.GetName()+`="`+l.GetValue()+`"`)
			}
			name := family.GetName() + "{" + strings.Join(labels, ",") + "}"
			if name == series && m.GetCounter() != nil {
				return m.GetCounter().GetValue()
			}
			if name == series && m.GetGauge() != nil {
				return m.GetGauge().GetValue()
			}
		}
	}
	return -1
}

func (f *Fixture) Row(t *testing.T, id, source string) gateway.RouteStatus {
	t.Helper()
	for _, row := range f.Gateway.Table().Routes() {
		if row.ID == id && row.Source == source {
			return row
		}
	}
	t.Fatalf("no %s route %s in %+v", source, id, f.Gateway.Table().Routes())
	return gateway.RouteStatus{}
}

func Static(id, path, to string) string {
	return "routes: {" + id + ": {path: '" + path + "', backends: ['" + to + "']}}"
}

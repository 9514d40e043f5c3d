package agent

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
)

//go:generate go test -run ^TestMetricsReferenceIsCurrent$ -update

var update = flag.Bool("update", false, "write docs/reference/metrics.md")

const metricsReference = "../docs/reference/metrics.md"

// opened returns an agent in memory that is open but not running.
func opened(t *testing.T) *Agent {
	t.Helper()
	a := New(Config{Dev: true, HTTP: "127.0.0.1:0", Admin: "127.0.0.1:0", Gossip: "127.0.0.1:0", Version: "0.0.1"}, io.Discard)
	if err := a.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := a.release(); err != nil {
			t.Error(err)
		}
	})
	return a
}

func TestMetricsReferenceIsCurrent(t *testing.T) {
	want := referenceOf(opened(t).metrics.registry)
	if *update {
		if err := os.MkdirAll(filepath.Dir(metricsReference), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(metricsReference, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(metricsReference)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("%s is out of date: run go generate ./agent", metricsReference)
	}
}

const metricsHead = `# Metrics

<!-- Generated from the collectors by "go generate ./agent". Do not edit. -->

Each node serves its metrics at ` + "`/metrics`" + ` of the API. With ` + "`--metrics ADDRESS`" + `, an additional listener serves them too. The series
of a route or a cluster disappear when it is deleted. The usual metrics ` + "`go_...` and `process_...`" + ` are also included.

| metric | labels | |
|---|---|---|
`

// described matches the string form of a prometheus.Desc, which has no other access to its fields.
var described = regexp.MustCompile(`^Desc\{fqName: "(.*?)", help: "(.*?)", unit: ".*?", constLabels: \{(.*?)\}, variableLabels: \{(.*?)\}`)

func referenceOf(registry *prometheus.Registry) []byte {
	descs := make(chan *prometheus.Desc)
	go func() {
		registry.Describe(descs)
		close(descs)
	}()
	var rows []string
	for desc := range descs {
		m := described.FindStringSubmatch(desc.String())
		if m == nil {
			panic("client_golang has changed the string form of descriptions: " + desc.String())
		}
		if strings.HasPrefix(m[1], "grapevine_") {
			rows = append(rows, fmt.Sprintf("| `%s` | %s | %s |\n", m[1], labels(m[3], m[4]), m[2]))
		}
	}
	slices.Sort(rows)
	return []byte(metricsHead + strings.Join(slices.Compact(rows), "")) // a collector may send a description more than once
}

// labels returns the constant labels, as name="value", and the names of the variable ones.
func labels(constant, variable string) string {
	var names []string
	for _, pair := range strings.Split(constant, ",") {
		name, _, _ := strings.Cut(pair, "=")
		names = append(names, name)
	}
	names = append(names, strings.Split(variable, ",")...)
	return strings.Join(slices.DeleteFunc(names, func(name string) bool { return name == "" }), ", ")
}

func TestMetricNamesFollowConventions(t *testing.T) {
	problems, err := testutil.GatherAndLint(opened(t).metrics.registry)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		if strings.HasPrefix(p.Metric, "grapevine_") {
			t.Errorf("%s: %s", p.Metric, p.Text)
		}
	}
}

func TestAPIRequestsAreCounted(t *testing.T) {
	a := opened(t)
	for _, path := range []string{"/v1/status", "/v1/status", "/nothing"} {
		request := httptest.NewRequest("GET", path, nil)
		a.servers["socket"].Handler.ServeHTTP(httptest.NewRecorder(), request)
	}
	err := testutil.GatherAndCompare(a.metrics.registry, strings.NewReader(`
# HELP grapevine_api_requests_total API requests answered, by operation (empty if the path is unknown) and status.
# TYPE grapevine_api_requests_total counter
grapevine_api_requests_total{operation="",status="404"} 1
grapevine_api_requests_total{operation="status",status="200"} 2
`), "grapevine_api_requests_total")
	if err != nil {
		t.Error(err)
	}
}

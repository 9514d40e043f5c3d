package monitoring

import (
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/gateway/certs/certstest"
)

// Each metric in the rules and in the dashboard exists in a running node, with the labels that the queries use.
func TestMetricsExist(t *testing.T) {
	queries := dashboardQueries(t)
	for _, r := range alerts(t) {
		queries = append(queries, r.Expr)
	}
	n := nodeWithAllMetrics(t)
	var missing []string
	defer func() { t.Logf("missing: %q", missing) }()
	n.Await("all metrics exist", func() bool {
		n.Get("/shop")
		n.Get("/limited")
		metrics := scrape(t, n)
		missing = nil
		for _, query := range queries {
			missing = append(missing, missingIn(metrics, query)...)
		}
		return missing == nil
	})
}

// nodeWithAllMetrics returns a node that uses the features whose metrics are absent otherwise.
func nodeWithAllMetrics(t *testing.T) *agenttest.Node {
	backend := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/up" {
			panic(http.ErrAbortHandler)
		}
	}))
	t.Cleanup(backend.Close)
	t.Setenv("KUBECONFIG", t.TempDir()+"/missing")
	n := agenttest.Start(t, 1)[0]
	n.Set("gateway/clusters/found", `{"discover":{"kubernetes":{"service":"shop"}}}`, "all")
	pair := certstest.NewAuthority(t, "CA").IssueWith(t, func(c *x509.Certificate) { c.NotAfter = time.Now().AddDate(0, 0, 6) }, "shop.example.com")
	n.Set("gateway/certs/shop", fmt.Sprintf(`{"cert":%q,"key":%q}`, pair.CertPEM(), pair.KeyPEM()), "all")
	for _, id := range []string{"shop", "paused"} {
		n.Set("gateway/clusters/"+id, fmt.Sprintf(`{"destinations":{"one":%q},"health":{"active":{"path":"/up"}},
			"resilience":{"circuitBreaker":{"failureThreshold":1,"minimumThroughput":1}}}`, backend.URL), "all")
	}
	n.Set("gateway/policies/few", `{"limit":1,"window":"24h"}`, "all")
	n.Set("gateway/routes/shop", `{"path":"/shop","cluster":"shop"}`, "all")
	n.Set("gateway/routes/limited", `{"path":"/limited","limits":{"rate":"few"},"respond":{}}`, "all")
	n.Set("gateway/maintenance/paused", `{"enabled":true,"until":"2200-01-01T00:00:00Z"}`, "all")
	return n
}

func scrape(t *testing.T, n *agenttest.Node) string {
	t.Helper()
	response, err := http.Get("http://" + n.Addresses()["admin"] + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

var (
	selector     = regexp.MustCompile(`((?:grapevine|process|go)_\w+)(?:\{(.*?)\})?`)
	grouping     = regexp.MustCompile(`(?:by|ignoring) \((.*?)\)`)
	label        = regexp.MustCompile(`(\w+)(?:=("[^"]*")|=~"[^"]*")?`)
	targetLabels = []string{"job", "instance"} // Prometheus adds them
)

// missingIn returns the metrics and labels of a query that are not in the text of /metrics.
func missingIn(metrics, query string) (missing []string) {
	checkLabels := func(labels, series string) {
		for _, l := range label.FindAllStringSubmatch(labels, -1) {
			if want := l[1] + "=" + l[2]; !slices.Contains(targetLabels, l[1]) && !strings.Contains(series, "{"+want) && !strings.Contains(series, ","+want) {
				missing = append(missing, l[0]+" in "+query)
			}
		}
	}
	all := ""
	for _, s := range selector.FindAllStringSubmatch(query, -1) {
		series := ""
		for line := range strings.Lines(metrics) {
			if strings.HasPrefix(line, s[1]+"{") || strings.HasPrefix(line, s[1]+" ") {
				series += line
			}
		}
		if series == "" {
			missing = append(missing, s[1])
		}
		checkLabels(s[2], series)
		all += series
	}
	for _, g := range grouping.FindAllStringSubmatch(query, -1) {
		checkLabels(g[1], all)
	}
	return missing
}

package monitoring

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/announce"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

// fromGuide returns the block of the guide to monitoring that contains a text.
func fromGuide(t *testing.T, text string) string {
	t.Helper()
	for _, rest := range strings.Split(string(read(t, "../../docs/operations/monitoring.md")), "```text\n")[1:] {
		if block, _, _ := strings.Cut(rest, "```"); strings.Contains(block, text) {
			return block
		}
	}
	t.Fatalf("the guide has no block with %q", text)
	return ""
}

// startPrometheus runs the guide's job and alert for the node with a metrics listener at node, and returns the address of Prometheus.
func startPrometheus(t *testing.T, program, node string) string {
	t.Helper()
	dir, address := t.TempDir(), porttest.Reserve(t)
	discovery := "http://" + node + "/targets\n        refresh_interval: 1s"
	job := strings.NewReplacer("http://10.0.0.1:9102/targets", discovery, "http://10.0.0.2:9102/targets", discovery).Replace(fromGuide(t, "http_sd_configs"))
	for name, text := range map[string]string{
		"rules.yaml": fromGuide(t, "TooFewInstances"),
		"prometheus.yaml": "global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [rules.yaml]\nscrape_configs:\n" +
			"  - {job_name: grapevine, static_configs: [{targets: ['" + node + "']}]}\n" + job,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	server := exec.CommandContext(t.Context(), program, "--config.file=prometheus.yaml", "--storage.tsdb.path=data", "--web.listen-address="+address, "--log.level=warn")
	server.Dir, server.Stderr = dir, t.Output()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // the test's context has killed it
	return address
}

// hasResult reports whether Prometheus answers a query with at least one series.
func hasResult(prometheus, query string) bool {
	response, err := agenttest.Client.Get("http://" + prometheus + "/api/v1/query?query=" + url.QueryEscape(query))
	if err != nil {
		return false
	}
	defer response.Body.Close()
	var answer struct{ Data struct{ Result []any } }
	return json.NewDecoder(response.Body).Decode(&answer) == nil && len(answer.Data.Result) > 0
}

func TestPrometheusFindsTheInstances(t *testing.T) {
	testutil.Slow(t)
	testutil.UsesSources(t)
	program := testutil.Tool(t, "prometheus")
	config := agenttest.Config(t, 1)
	config.Metrics = "127.0.0.1:0"
	node := agenttest.Run(t, config)
	start := func() *announce.Announcer {
		service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/plain; version=0.0.4")
			io.WriteString(w, "orders_total 7\n")
		}))
		t.Cleanup(service.Close)
		a, err := announce.Start(t.Context(), announce.Config{
			Agent: "http://" + node.Addresses()["admin"], Route: "shop", Path: "/shop", Address: service.URL, Version: "1.2.0",
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { a.Close() })
		return a
	}
	first, second := start(), start()
	prometheus := startPrometheus(t, program, node.Addresses()["metrics"])
	await := func(query string) {
		t.Helper()
		testutil.Eventually(t, query, func() bool { return hasResult(prometheus, query) })
	}
	const alert = `ALERTS{alertname="TooFewInstances"}`
	await(`sum(orders_total{service="shop", version="1.2.0"}) == 14`)
	await(`grapevine_service_instances{service="shop", state="healthy"} == 2 and on () absent(` + alert + `)`)
	first.Close()
	second.Close()
	await(alert)
	await(`absent(up{job="services"})`)
}

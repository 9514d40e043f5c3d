//go:build linux

package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"grapevine/internal/base/sleep"
)

// keyWrite is a kind of key. In its value, NUMBER stands for the number of the write.
type keyWrite struct{ key, value string }

var keyWrites = []keyWrite{
	{"routes/one", `{"path":"/one","respond":{"body":"NUMBER"}}`},
	{"clusters/one", `{"destinations":{"a":"http://127.0.0.1:NUMBER"}}`},
	{"consumers/one", `{"keys":["HASH"]}`},
	{"tenants/one", `{"hosts":["hNUMBER.example.com"]}`},
	{"policies/one", `{"limit":NUMBER}`},
	{"secrets/one", `{"value":"NUMBER"}`},
	{"certs/one", "CERTIFICATE"},
	{"listeners/http", `{"trustedProxies":["10.0.0.NUMBER/32"]}`},
	{"maintenance/one", `{"enabled":false,"reason":"NUMBER"}`},
	{"config/logging", `{"access":{"sample":NUMBER}}`},
	{"config/edge", `{"maxConnections":1000NUMBER}`},
	{"config/access", `{"ipDenyList":["10.0.0.NUMBER/32"]}`},
}

func writeColumns() []string {
	columns := []string{"CPU time of a write", "routes"}
	for _, w := range keyWrites {
		columns = append(columns, w.key)
	}
	return columns
}

// measureWrites returns the median CPU time for a write of each kind of key, beside n routes.
func measureWrites(ctx context.Context, a *agent, n int) (cells []string, _ error) {
	m := &meter{agent: a}
	m.begin(ctx, shapes[1].config(n, a.backend))
	for _, w := range keyWrites {
		var cpu []time.Duration
		for i := range a.writes {
			value, err := w.valueFor(i + 1)
			if err != nil {
				return nil, err
			}
			cpu = append(cpu, m.do(func() error { return a.put(ctx, w.key, value) }).cpu)
			sleep.For(ctx, 30*time.Millisecond) // a table is built at most every 20 ms
		}
		cells = append(cells, millis(median(cpu)))
	}
	return cells, m.err
}

var destinationColumns = []string{"write of a cluster", "routes", "duration", "CPU time"}

// measureDestination returns the medians for adding a destination to the cluster of n routes, two thirds of them restricted.
func measureDestination(ctx context.Context, a *agent, n int) ([]string, error) {
	parts := []string{
		`/{**rest}", credentials: {apiKey: {}}`,
		`/docs", allowAnonymous: true`,
		`/admin/{**rest}", credentials: {apiKey: {}}, ipAllowList: [10.0.0.0/8], caseInsensitive: true`,
	}
	config := fmt.Appendf(nil, "clusters:\n  app: {destinations: {a: %q}}\nroutes:\n", a.backend)
	for i := range n {
		config = fmt.Appendf(config, "  r%d: {hosts: [api.example.test, '*.example.test'], cluster: app, path: \"/s%d%s}\n", i, i/len(parts), parts[i%len(parts)])
	}
	m := &meter{agent: a}
	m.begin(ctx, string(config))
	destinations := map[string]string{"a": a.backend}
	var elapsed, cpu []time.Duration
	for i := range a.writes {
		destinations[fmt.Sprint("d", i)] = fmt.Sprint("http://127.0.0.1:", i+1)
		used := m.do(func() error { return a.put(ctx, "clusters/app", map[string]any{"destinations": destinations}) })
		elapsed, cpu = append(elapsed, used.elapsed), append(cpu, used.cpu)
		sleep.For(ctx, 30*time.Millisecond) // a table is built at most every 20 ms
	}
	return []string{millis(median(elapsed)), millis(median(cpu))}, m.err
}

func (w keyWrite) valueFor(i int) (any, error) {
	if w.value == "CERTIFICATE" {
		return certificate(i, new(authority))
	}
	hash := fmt.Sprintf("%x", sha256.Sum256([]byte(apiKey(i))))
	return json.RawMessage(strings.NewReplacer("NUMBER", fmt.Sprint(i), "HASH", hash).Replace(w.value)), nil
}

func (a *agent) put(ctx context.Context, key string, value any) error {
	put := map[string]any{"put": map[string]any{"key": "gateway/" + key, "value": value}}
	_, err := a.call(ctx, http.MethodPost, "/v1/txn", map[string]any{"then": []any{put}})
	return err
}

var commandColumns = []string{"command", "number", "duration"}

var commands = []row{
	{"config apply, entries of one list", measureList},
	{"consumers usage --all, policies with a quota", measureUsage},
}

func measureList(ctx context.Context, a *agent, n int) ([]string, error) {
	text := []byte("routes:\n  r:\n    path: /\n    respond: {}\n    ipDenyList:\n")
	for i := range n {
		text = fmt.Appendf(text, "    - 10.%d.%d.%d/32\n", i>>16, i>>8&255, i&255)
	}
	file := filepath.Join(a.home, "list.yaml")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		return nil, err
	}
	if _, err := a.start(ctx, "routes: {}"); err != nil {
		return nil, err
	}
	return a.timeCommand(ctx, "config", "apply", "-f", file, "--yes")
}

// measureUsage lists the counts of n policies, each of which has counted one request.
func measureUsage(ctx context.Context, a *agent, n int) ([]string, error) {
	routes, policies := []byte("routes:\n"), []byte("policies:\n")
	for i := range n {
		routes = fmt.Appendf(routes, "  r%d: {path: /s%d/x, backends: [%q], limits: {rate: p%d}}\n", i, i, a.backend, i)
		policies = fmt.Appendf(policies, "  p%d: {by: all, quota: {limit: 10}}\n", i)
	}
	if _, err := a.start(ctx, string(routes)+string(policies)); err != nil {
		return nil, err
	}
	if err := a.requestEach(ctx, n); err != nil {
		return nil, err
	}
	return a.timeCommand(ctx, "consumers", "usage", "--all")
}

func (a *agent) timeCommand(ctx context.Context, args ...string) ([]string, error) {
	cmd := exec.CommandContext(ctx, a.agent, append(args, "--addr", "unix://"+filepath.Join(a.home, "agent.sock"))...)
	began := time.Now()
	if said, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w: %.500s", err, said)
	}
	return []string{seconds(time.Since(began))}, nil
}

//go:build linux

package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"grapevine/internal/base/sleep"
)

// keyWrite is a kind of key. In its value, NUMBER stands for the number of the write.
type keyWrite struct{ key, value string }

var keyWrites = []keyWrite{
	{"routes/one", `{"path":"/one","respond":{"body":"NUMBER"}}`},
	{"clusters/one", `{"destinations":{"a":"http://127.0.0.1:NUMBER"}}`},
	{"consumers/one", `{"routes":["*"],"keys":["HASH"]}`},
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

// mixedRoutes returns a file with n routes to the cluster app. Two thirds of them are restricted, and a third ignores case.
func mixedRoutes(n int, backend string) string {
	parts := []string{
		`/{**rest}", credentials: {apiKey: {}}`,
		`/docs", allowAnonymous: true`,
		`/admin/{**rest}", credentials: {apiKey: {}}, ipAllowList: [10.0.0.0/8], caseInsensitive: true`,
	}
	config := fmt.Appendf(nil, "clusters:\n  app: {destinations: {a: %q}}\nroutes:\n", backend)
	for i := range n {
		config = fmt.Appendf(config, "  r%d: {hosts: [api.example.test, '*.example.test'], cluster: app, path: \"/s%d%s}\n", i, i/len(parts), parts[i%len(parts)])
	}
	return string(config)
}

// measureDestination returns the medians for adding a destination to the cluster of mixedRoutes.
func measureDestination(ctx context.Context, a *agent, n int) ([]string, error) {
	m := &meter{agent: a}
	m.begin(ctx, mixedRoutes(n, a.backend))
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

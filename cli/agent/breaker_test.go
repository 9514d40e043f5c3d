package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// An operator whose breaker opens because of one bad endpoint is told the remedy, and it works.
func TestBreakerWithOneBadEndpoint(t *testing.T) {
	t.Parallel()
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, _ := strconv.Atoi(r.URL.Path[1:])
		w.WriteHeader(status)
	}))
	defer backend.Close()
	n := startNode(t, "node-1", t.TempDir())
	var status struct{ Listeners struct{ HTTP string } }
	if err := json.Unmarshal([]byte(n.must("GET", "/v1/status", "")), &status); err != nil {
		t.Fatal(err)
	}
	send := func(statuses ...string) {
		for _, path := range slices.Repeat(statuses, 10) {
			_ = ask(http.DefaultClient, "http://"+status.Listeners.HTTP+"/"+path) // some are meant to fail
		}
	}
	file := filepath.Join(t.TempDir(), "shop.yaml")
	write := func(breaker string) {
		text := fmt.Sprintf("routes: {shop: {path: '/{status}', backends: [%q]}}\nclusters: {shop: {resilience: {circuitBreaker: %s}}}", backend.URL, breaker)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want := func(command string, texts ...string) {
		t.Helper()
		exit, stdout, stderr := n.cli(strings.Fields(command)...)
		for _, text := range texts {
			if exit != 0 || !strings.Contains(stdout+stderr, text) {
				t.Errorf("%s: want %q, got exit code %d and\n%s%s", command, text, exit, stdout, stderr)
			}
		}
	}

	write("{sampling: 1h, breakDuration: 1h}")
	want("config diff --check -f "+file, "failureThreshold: 0.9")
	want("config apply -f "+file, "failureThreshold: 0.9")
	send("200", "200", "502")
	const why = "10 of its calls failed and 20 succeeded within 1h; to open it only in an outage, set its failureThreshold to 0.9"
	want("clusters show shop", why, "it opens when 10 of 20 or more calls fail within 1h, however many succeed")
	want("clusters show shop --all", why)
	awaitEvent([]*clusterNode{n}, why, "")
	if stats := n.must("GET", "/v1/stats?attention=1", ""); strings.Count(stats, why) != 2 {
		t.Errorf("the dashboard needs the reason in health and in attention: %s", stats)
	}

	want("config set --merge gateway/clusters/shop resilience.circuitBreaker=on", `"failureThreshold":0.5`)
	send("200", "502", "200")
	send("500")
	want("clusters show shop", "breaker closed, 30 calls succeeded and 10 failed", "it opens when 50% of 20 or more calls",
		"500 counts as a success", "its last 10 responses had a 5xx status")
}

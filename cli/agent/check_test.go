package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestCheckUsesTheKeysOfTheRunningNode(t *testing.T) {
	t.Parallel()
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "gateway.yaml")
	p := startAgent(t, dir)
	p.must("PUT", "/v1/kv/gateway/clusters/shop", `{"destinations":{"a":"http://127.0.0.1:1"}}`)
	p.must("PUT", "/v1/kv/gateway/secrets/key", `{"value":"text"}`)
	for route, want := range map[string]int{
		`cluster: shop`: 0,
		`cluster: typo`: 3,
		`cluster: shop, transforms: {request: {set: {X-Key: "secret:key"}}}`:  0,
		`cluster: shop, transforms: {request: {set: {X-Key: "secret:typo"}}}`: 3,
	} {
		if err := os.WriteFile(file, []byte("routes: {r: {path: /r, "+route+"}}"), 0o600); err != nil {
			t.Fatal(err)
		}
		check := exec.Command(agentBinary(t), "run", "--check", "--data-dir", dir, "--config", file)
		said, _ := check.CombinedOutput()
		if got := check.ProcessState.ExitCode(); got != want {
			t.Errorf("%s: exit code %d, want %d: %s", route, got, want, said)
		}
	}
}

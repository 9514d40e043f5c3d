//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"
)

var commandColumns = []string{"command", "number", "duration"}

var commands = []row{
	{"config apply, entries of one list", measureList},
	{"consumers usage --all, policies with a quota", measureUsage},
	{"config import, nginx servers with wildcard names", measureImport},
	{"config validate, routes of which a third ignore case", measureValidation},
}

func measureList(ctx context.Context, a *agent, n int) ([]string, error) {
	text := []byte("routes:\n  r:\n    path: /\n    respond: {}\n    ipDenyList:\n")
	for i := range n {
		text = fmt.Appendf(text, "    - 10.%d.%d.%d/32\n", i>>16, i>>8&255, i&255)
	}
	if _, err := a.start(ctx, "routes: {}"); err != nil {
		return nil, err
	}
	return a.timeOnFile(ctx, "list.yaml", string(text), "config", "apply", "--yes", "-f")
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
	cmd := exec.CommandContext(ctx, a.agent, args...)
	cmd.Env = append(os.Environ(), "AGENT_ADDR=unix://"+filepath.Join(a.home, "agent.sock"))
	began := time.Now()
	if said, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w: %.500s", err, said)
	}
	return []string{seconds(time.Since(began))}, nil
}

// measureImport imports n servers of nginx, each with a wildcard name and a protected path.
func measureImport(ctx context.Context, a *agent, n int) ([]string, error) {
	const server = "server { listen 80; server_name h%d.test *.h%[1]d.test; location / { %s } location /admin/ { allow 10.0.0.0/8; deny all; %[2]s } }\n"
	text := []byte("events {}\nhttp {\n")
	for i := range n {
		text = fmt.Appendf(text, server, i, "proxy_pass "+a.backend+"; proxy_set_header Host $host;")
	}
	return a.timeOnFile(ctx, "nginx.conf", string(text)+"}\n", "config", "import", "--from", "nginx")
}

func measureValidation(ctx context.Context, a *agent, n int) ([]string, error) {
	return a.timeOnFile(ctx, "routes.yaml", mixedRoutes(n, a.backend), "config", "validate")
}

// timeOnFile writes a file, and times a command that takes its path as the last argument.
func (a *agent) timeOnFile(ctx context.Context, name, text string, args ...string) ([]string, error) {
	file := filepath.Join(a.home, name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return nil, err
	}
	return a.timeCommand(ctx, append(args, file)...)
}

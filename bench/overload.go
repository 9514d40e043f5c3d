//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"grapevine/bench/internal/wire"
	"grapevine/internal/base/sleep"
)

// busyFor is how long keepBusy measures.
const busyFor = 3 * time.Second

// keepBusy runs h2load with thousands of requests at once. The proxy opens its connections to the backend during the warm-up.
func (p *plan) keepBusy(ctx context.Context, r *running) (row, error) {
	s, log := r.setup, filepath.Join(r.setup.dir, "h2load.log")
	warmUp := 2 * time.Second
	if s.backend == httpsBackend {
		warmUp = 6 * time.Second
	}
	file, err := lookPath("h2load")
	if err != nil {
		return row{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	protocol := "--h1"
	if s.http2() {
		protocol = fmt.Sprint("-m", s.streams)
	}
	cmd := exec.CommandContext(ctx, "taskset", "-c", p.load, file, "--log-file", log, fmt.Sprint("-c", s.conns), protocol,
		"-D", busyFor.String(), "--warm-up-time", warmUp.String(), s.url(s.path()))
	cmd.Env = append(os.Environ(), opensslDefaults)
	if out, err := cmd.CombinedOutput(); err != nil {
		return row{}, fmt.Errorf("h2load: %w: %s", err, out)
	}
	text, err := os.ReadFile(log)
	if err != nil {
		return row{}, err
	}
	return parseH2loadLog(string(text))
}

// parseH2loadLog reads lines with the start, the status and the duration of a request, in microseconds.
func parseH2loadLog(text string) (row, error) {
	got := row{Client: "h2load", Seconds: busyFor.Seconds()}
	var took []int
	for line := range strings.Lines(text) {
		got.Requests++
		if fields := strings.Fields(line); len(fields) == 3 && fields[1] == "200" {
			took = append(took, number(fields[2]))
		}
	}
	if len(took) == 0 {
		return got, errors.New("h2load logged no successful request")
	}
	slices.Sort(took)
	got.Failed, got.P99 = got.Requests-len(took), took[len(took)*99/100]
	return got, nil
}

// holdWaiting sends one request on each connection, to which the backend never responds.
func holdWaiting(ctx context.Context, r *running) (row, error) {
	s := r.setup
	sleep.For(ctx, idleSettle)
	before, err := r.process.usage()
	if err != nil {
		return row{}, err
	}
	for range s.conns {
		conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", s.port))
		if err != nil {
			return row{}, err
		}
		defer conn.Close()
		if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\n%s\r\n\r\n", s.path(), wire.Host, strings.Join(wire.Fields, "\r\n")); err != nil {
			return row{}, err
		}
	}
	if err := awaitConnections(ctx, s.upstream, s.conns); err != nil {
		return row{}, err
	}
	sleep.For(ctx, idleSettle)
	after, err := r.process.usage()
	return row{Client: "own", Requests: s.conns, Idle: float64(after.resident-before.resident) / float64(s.conns), Resident: before.resident}, err
}

// awaitConnections waits until a port of 127.0.0.1 is the remote end of a number of open connections.
func awaitConnections(ctx context.Context, port, want int) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	established, found := fmt.Sprintf(" 0100007F:%04X 01 ", port), 0
	for sleep.For(ctx, 100*time.Millisecond) {
		table, err := os.ReadFile("/proc/net/tcp")
		if err != nil {
			return err
		}
		found = strings.Count(string(table), established)
		if found >= want {
			return nil
		}
	}
	return fmt.Errorf("only %d of %d requests have reached the backend", found, want)
}

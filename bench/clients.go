//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"grapevine/bench/internal/wire"
)

// browserFields are what Chrome sends with a page's request to an API of the same site.
var browserFields = []string{
	"User-Agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36",
	"Accept: application/json, text/plain, */*",
	"Accept-Encoding: gzip, deflate, br, zstd",
	"Accept-Language: en-US,en;q=0.9",
	"Referer: " + origin + "/orders",
	"Sec-Fetch-Dest: empty",
	"Sec-Fetch-Mode: cors",
	"Sec-Fetch-Site: same-origin",
}

func (s setup) fields() []string {
	fields := slices.Clone(browserFields)
	if !s.cache { // Varnish caches no request with a cookie
		fields = append(fields, "Cookie: session="+strings.Repeat("6f1ed002ab", 29)+"; theme=dark")
	}
	if s.features {
		fields = append(fields, "Origin: "+origin)
	}
	if s.closes {
		fields = append(fields, "Connection: close")
	}
	if s.token {
		fields = append(fields, "Authorization: Bearer "+s.issuer.token)
	}
	return fields
}

// runPublic runs h2load for HTTP/2, a fixed rate and the mix, and wrk otherwise. Neither counts the requests in progress at the
// end.
func (p *plan) runPublic(ctx context.Context, s setup, duration time.Duration) (row, error) {
	// wrk accepts only whole seconds, but prints its results when it is interrupted.
	program, args, parse, interruptAfter := "wrk", []string{"-d1h", "--timeout", "10s"}, parseWrk, duration
	if s.http2() || s.rate > 0 || s.mixed() {
		var err error
		if args, err = p.h2loadArgs(s, duration); err != nil {
			return row{}, err
		}
		program, parse = "h2load", func(out string) (row, error) { return parseH2load(out, s.http2()) }
		interruptAfter += stopTimeout // it never ends if a handshake takes longer than the slice
		if p.run.Smoke || s.counted {
			interruptAfter += time.Minute
		}
	}
	ctx, cancel := context.WithTimeout(ctx, interruptAfter)
	defer cancel()
	file, err := lookPath(program)
	if err != nil {
		return row{}, err
	}
	for _, field := range s.fields() {
		args = append(args, "-H", field)
	}
	args = slices.Concat([]string{"-c", p.load, file, "-t1", fmt.Sprintf("-c%d", s.conns)}, args)
	for _, path := range p.paths(s.work) {
		args = append(args, s.url(path))
	}
	cmd := exec.CommandContext(ctx, "taskset", args...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.Env = append(os.Environ(), opensslDefaults)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	out, err := cmd.CombinedOutput()
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return row{}, fmt.Errorf("%s: %w: %s", program, err, out)
	}
	return parse(string(out))
}

func (p *plan) h2loadArgs(s setup, duration time.Duration) ([]string, error) {
	args := []string{fmt.Sprintf("-D%dms", max(1, duration.Milliseconds()))}
	if p.run.Smoke { // on a busy machine, the handshakes can take longer than a short slice
		args = []string{fmt.Sprintf("-n%d", s.conns*max(1, s.streams))}
	}
	if s.mixed() {
		args = []string{fmt.Sprint("-n", p.mixRequests(s.work, duration))}
	}
	if s.rate > 0 {
		args = append(args, fmt.Sprint("--rps=", s.rate/s.conns))
	}
	if !s.http2() {
		return append(args, "--h1"), nil
	}
	args = append(args, fmt.Sprintf("-m%d", s.streams))
	if !s.post {
		return args, nil
	}
	body := filepath.Join(s.dir, "post.json")
	return append(args, "-d", body), os.WriteFile(body, wire.Orders(1<<10), 0o600)
}

var h2loadTotal = regexp.MustCompile(`finished in ([\d.]+)(us|ms|s),.*\nrequests: .* (\d+) succeeded, (\d+) failed(?s:.*)\((\d+)\) data`)

// parseH2load parses the output of h2load, for which a status of 400 or more is a failure.
func parseH2load(out string, http2 bool) (row, error) {
	m := h2loadTotal.FindStringSubmatch(out)
	if m == nil || http2 && !strings.Contains(out, "Application protocol: h2\n") { // h2load falls back to HTTP/1.1
		return row{}, fmt.Errorf("h2load printed no total for its protocol: %s", out)
	}
	return row{Client: "h2load", Requests: number(m[3]) + number(m[4]), Failed: number(m[4]), Seconds: printedTime(m[1], m[2]).Seconds(), Bytes: number(m[5])}, nil
}

var (
	wrkTotal   = regexp.MustCompile(`(\d+) requests in ([\d.]+)(us|ms|s|m)`)
	wrkStatus  = regexp.MustCompile(`Non-2xx or 3xx responses: (\d+)`)
	wrkSockets = regexp.MustCompile(`Socket errors: connect (\d+), read (\d+), write (\d+), timeout (\d+)`)
)

// parseWrk parses the output of wrk. It counts requests with any status.
func parseWrk(out string) (row, error) {
	total := wrkTotal.FindStringSubmatch(out)
	if total == nil {
		return row{}, fmt.Errorf("wrk printed no total: %s", out)
	}
	got := row{Client: "wrk", Requests: number(total[1]), Seconds: printedTime(total[2], total[3]).Seconds()}
	if m := wrkStatus.FindStringSubmatch(out); m != nil {
		got.Failed = number(m[1])
	}
	if m := wrkSockets.FindStringSubmatch(out); m != nil {
		for _, count := range m[1:] { // requests without a response, which are not in the total
			got.Failed += number(count)
			got.Requests += number(count)
		}
	}
	return got, nil
}

func number(digits string) int {
	n, _ := strconv.Atoi(digits) // the expressions above match only digits
	return n
}

func printedTime(value, unit string) time.Duration {
	units := map[string]time.Duration{"us": time.Microsecond, "ms": time.Millisecond, "s": time.Second, "m": time.Minute}
	v, _ := strconv.ParseFloat(value, 64)
	return time.Duration(v * float64(units[unit]))
}

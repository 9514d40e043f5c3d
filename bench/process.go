//go:build linux

package main

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"grapevine/bench/internal/wire"
)

const (
	// stopTimeout is how long a process may take to end after SIGTERM.
	stopTimeout = 5 * time.Second
	// readyTimeout covers a configuration of 10,000 routes.
	readyTimeout = 60 * time.Second
	// pollPause is the pause between two polls.
	pollPause = 5 * time.Millisecond
	// ticksPerSecond is the unit of /proc/stat and /proc/PID/stat, 100 on every architecture of Linux (USER_HZ).
	ticksPerSecond = 100
	// opensslDefaults makes peers and clients agree on X25519. A system's configuration may prefer P-384, whose
	// handshakes take milliseconds in OpenSSL 3.0 and would outweigh the requests of a slice.
	opensslDefaults = "OPENSSL_CONF=/dev/null"
)

// process is a program that the benchmark started, in its own process group.
type process struct {
	cmd     *exec.Cmd
	log     string
	exited  chan struct{}
	stopped bool
	http2   bool   // the process is configured for HTTP/2
	token   string // its routes need this token, unless it is ""
}

// start runs a program on the given CPUs. Its output goes to a file next to its configuration.
func start(cpus string, dir string, args []string) (*process, error) {
	p := &process{log: filepath.Join(dir, "log.txt"), exited: make(chan struct{})}
	log, err := os.Create(p.log)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	p.cmd = exec.Command("taskset", append([]string{"-c", cpus}, args...)...)
	p.cmd.Stdout, p.cmd.Stderr = log, log
	p.cmd.Dir = dir
	// What a program writes to its home directory must be removed after the run.
	p.cmd.Env = append(os.Environ(), opensslDefaults, "HOME="+dir, "XDG_CONFIG_HOME="+dir, "XDG_DATA_HOME="+dir)
	// With its own process group, Ctrl-C reaches only the benchmark, which stops its children in order. The
	// kernel kills them if the benchmark is killed.
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		p.cmd.Wait()
		close(p.exited)
	}()
	return p, nil
}

// stop ends the process and all its descendants.
func (p *process) stop() {
	if p.stopped {
		return // another program may have its process id by now
	}
	p.stopped = true
	p.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-p.exited:
	case <-time.After(stopTimeout):
	}
	syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) // remaining workers
	<-p.exited
}

func (p *process) said() string {
	out, _ := os.ReadFile(p.log)
	const most = 2000
	return strings.TrimSpace(string(out[max(0, len(out)-most):]))
}

// awaitStatus polls a URL, over a new connection each time, until the status is as wanted. It returns the number
// of requests that had no response before.
func (p *process) awaitStatus(ctx context.Context, url string, status int) (unanswered int, err error) {
	deadline := time.Now().Add(readyTimeout)
	for {
		got, err := get(ctx, url, p.http2, p.token)
		if err != nil {
			unanswered++
		}
		switch {
		case err == nil && got == status:
			return unanswered, nil
		case ctx.Err() != nil:
			return unanswered, ctx.Err()
		case time.Now().After(deadline):
			return unanswered, fmt.Errorf("GET %s: status %d, %v; want %d within %v: %s", url, got, err, status, readyTimeout, p.said())
		}
		select {
		case <-p.exited:
			return unanswered, fmt.Errorf("it ended: %s", p.said())
		case <-time.After(pollPause):
		}
	}
}

// get sends one request on a new connection. It accepts any certificate.
func get(ctx context.Context, url string, http2 bool, token string) (int, error) {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(!http2)
	protocols.SetHTTP2(http2)
	protocols.SetUnencryptedHTTP2(http2)
	transport := &http.Transport{DisableKeepAlives: true, Protocols: protocols, TLSClientConfig: &tls.Config{ServerName: wire.Host, InsecureSkipVerify: true}}
	client := &http.Client{Transport: transport, Timeout: readyTimeout}
	request, err := http.NewRequestWithContext(ctx, "GET", url, nil)
	if err != nil {
		return 0, err
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, err
	}
	response.Body.Close()
	return response.StatusCode, nil
}

// portsTried counts the ports that freePort has tried. It begins at a random number, so that two benchmarks use different ports.
// Only the goroutine that starts the programs uses it.
var portsTried = rand.IntN(20000)

// freePort returns a free port below the range that the system assigns to listeners on port 0. So no other
// program gets it by chance before the program under test listens. Some of these programs can't use port 0.
// It takes the ports in order, because a port that it has returned still looks free until that program listens.
func freePort() (int, error) {
	for {
		portsTried++
		port := 10000 + portsTried%20000
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err == nil {
			return port, l.Close()
		}
		if !errors.Is(err, syscall.EADDRINUSE) {
			return 0, err
		}
	}
}

type usage struct {
	cpu      map[int]time.Duration // by process id
	ended    time.Duration         // of children that have ended, in steps of 10 ms
	resident int                   // current resident memory in bytes
}

// cpuSince returns the CPU time between two readings. It is an error if a process has ended, because its clock is gone.
func (u usage) cpuSince(before usage) (time.Duration, error) {
	for pid := range before.cpu {
		if _, ok := u.cpu[pid]; !ok {
			return 0, fmt.Errorf("worker process %d ended during the slice, so its CPU time is unknown", pid)
		}
	}
	var sum time.Duration
	for pid, cpu := range u.cpu {
		sum += cpu - before.cpu[pid]
	}
	return sum, nil
}

// total returns the CPU time of all processes, including those that have ended. It is too coarse for short slices.
func (u usage) total() time.Duration {
	sum := u.ended
	for _, cpu := range u.cpu {
		sum += cpu
	}
	return sum
}

// usage reads the counters of the process and all its descendants.
func (p *process) usage() (usage, error) {
	all, err := processes()
	if err != nil {
		return usage{}, err
	}
	root := p.cmd.Process.Pid
	if _, ok := all[root]; !ok {
		return usage{}, fmt.Errorf("process %d has ended: %s", root, p.said())
	}
	sum := usage{cpu: map[int]time.Duration{}}
	for pid, s := range all {
		if !descends(all, pid, root) {
			continue
		}
		if sum.cpu[pid], err = cpuTime(pid); err != nil {
			return usage{}, err
		}
		sum.ended += time.Duration(s.endedTicks) * time.Second / ticksPerSecond
		sum.resident += s.pages * os.Getpagesize()
	}
	return sum, nil
}

func descends(all map[int]stat, pid, root int) bool {
	for pid > 1 {
		if pid == root {
			return true
		}
		pid = all[pid].parent
	}
	return false
}

func processes() (map[int]stat, error) {
	names, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		return nil, err
	}
	all := map[int]stat{}
	for _, name := range names {
		line, err := os.ReadFile(name)
		if err != nil { // it has ended in the meantime
			continue
		}
		pid, s, err := parseStat(string(line))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		all[pid] = s
	}
	return all, nil
}

type stat struct {
	parent     int
	ticks      int // user and system time, including children that have ended
	endedTicks int // only of those children
	pages      int // resident
}

// parseStat parses a line as described in proc_pid_stat(5). The name in parentheses may contain anything.
func parseStat(line string) (int, stat, error) {
	first, _, _ := strings.Cut(line, " ")
	fields := strings.Fields(line[strings.LastIndexByte(line, ')')+1:])
	if len(fields) < 22 {
		return 0, stat{}, fmt.Errorf("%q has too few fields", line)
	}
	var errs []error
	number := func(text string) int {
		n, err := strconv.Atoi(text)
		errs = append(errs, err)
		return n
	}
	field := func(n int) int { return number(fields[n-3]) } // n is the number in the manual page; the first field here is number 3
	s := stat{parent: field(4), ticks: field(14) + field(15) + field(16) + field(17), endedTicks: field(16) + field(17), pages: field(24)}
	return number(first), s, errors.Join(errs...)
}

func allowedCPUs() ([]int, error) {
	file, err := os.Open("/proc/self/status")
	if err != nil {
		return nil, err
	}
	defer file.Close()
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		if list, ok := strings.CutPrefix(lines.Text(), "Cpus_allowed_list:"); ok {
			return parseCPUs(strings.TrimSpace(list))
		}
	}
	return nil, cmp.Or(lines.Err(), errors.New("/proc/self/status has no Cpus_allowed_list"))
}

// parseCPUs parses a list like 0-3,8.
func parseCPUs(list string) ([]int, error) {
	var cpus []int
	for part := range strings.SplitSeq(list, ",") {
		from, to, ranged := strings.Cut(part, "-")
		if !ranged {
			to = from
		}
		low, err := strconv.Atoi(from)
		if err != nil {
			return nil, fmt.Errorf("CPUs %q: %w", list, err)
		}
		high, err := strconv.Atoi(to)
		if err != nil {
			return nil, fmt.Errorf("CPUs %q: %w", list, err)
		}
		for cpu := low; cpu <= high; cpu++ {
			cpus = append(cpus, cpu)
		}
	}
	return cpus, nil
}

// raiseFileLimit raises the limit on open files of this process and its children to the maximum.
func raiseFileLimit() error {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return err
	}
	limit.Cur = limit.Max
	return syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit)
}

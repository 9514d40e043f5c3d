package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

func TestMain(m *testing.M) {
	code := m.Run()
	programs.Remove()
	os.Exit(code)
}

func TestDemo(t *testing.T) {
	testutil.Extended(t)
	testutil.NeedsLoopbackNetwork(t)
	dir := t.TempDir()
	if err := os.Symlink(programs.Folder(t, "agent", "demo", "echo"), filepath.Join(dir, "bin")); err != nil {
		t.Fatal(err)
	}
	t.Run("fails", func(t *testing.T) { fails(t, dir) })
	t.Run("killed", func(t *testing.T) { killed(t, dir) })
	t.Run("played", func(t *testing.T) { played(t, dir) })
}

// fails tests a demo whose processes don't start. It prints where the logs are, and keeps them.
func fails(t *testing.T, tools string) {
	dir := t.TempDir()
	agent := "#!/bin/sh\necho no luck >&2\nexit 7\n"
	demo, err := os.ReadFile(filepath.Join(tools, "bin/demo")) // a copy, because a link would make it run the real agent
	if err = errors.Join(
		err,
		os.Mkdir(filepath.Join(dir, "bin"), 0o755),
		os.WriteFile(filepath.Join(dir, "bin/agent"), []byte(agent), 0o755),
		os.Symlink(filepath.Join(tools, "bin/echo"), filepath.Join(dir, "bin/echo")),
		os.WriteFile(filepath.Join(dir, "bin/demo"), demo, 0o755),
	); err != nil {
		t.Fatal(err)
	}
	d := startDemo(t, dir)
	err = d.wait()
	exit, ok := errors.AsType[*exec.ExitError](err)
	if !ok || exit.ExitCode() != 1 || !strings.Contains(d.output.String(), "exit status 7; its log is .demo/edge-1.log") {
		t.Errorf("the demo exited with %v:\n%s", err, d.output)
	}
	if log, err := os.ReadFile(filepath.Join(dir, ".demo/edge-1.log")); string(log) != "no luck\n" {
		t.Errorf("the log is %q, %v", log, err)
	}
	d.awaitFree()
}

// killed tests a demo that is killed. The kernel kills its processes, and the next demo removes the folder.
func killed(t *testing.T, dir string) {
	d := startDemo(t, dir)
	d.awaitFile(".demo/edge-2/agent.lock")
	d.cmd.Process.Kill()
	d.wait()
	// Its processes end after it, and may hold the lock without holding a port.
	lock, err := os.Open(filepath.Join(dir, lockFile))
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if err := errors.Join(syscall.Flock(int(lock.Fd()), syscall.LOCK_EX), syscall.Flock(int(lock.Fd()), syscall.LOCK_UN)); err != nil {
		t.Fatal(err)
	}
	d.awaitFree()
}

// played does what a user of `make demo` might do: looks around, kills the leader, restarts it, and stops the
// demo.
func played(t *testing.T, dir string) {
	host := ownHost()
	taken := &ports{host: host}
	for what, port := range map[string]int{"tcp": 8083, "udp": 7002} {
		if _, err := taken.at("the test", port, what); err != nil || taken.moved != nil {
			t.Fatal(err, taken.moved)
		}
	}
	defer taken.release()
	d := startDemo(t, dir)
	d.awaitText("Ctrl-C ends all")
	for _, want := range []string{
		"port 8083 is taken: the proxy of edge-3 is at " + d.at(8183) + "\n",
		"port 7002 is taken: the gossip of edge-2 is at " + d.at(7102) + "\n",
	} {
		if !strings.Contains(d.output.String(), want) {
			t.Errorf("the output does not contain %q:\n%s", want, d.output)
		}
	}
	proxies := []string{d.at(8081), d.at(8082), d.at(8183)}
	for n, proxy := range proxies {
		if got := get(t, proxy+"/hello/x"); !strings.Contains(got, `"target":"/hello/x"`) {
			t.Errorf("edge-%d returned %q", n+1, got)
		}
	}
	d.route(d.backend(1))
	for n, proxy := range proxies { // all nodes serve the route already, because of --wait all
		if got := get(t, proxy+"/shop/"); !strings.Contains(got, d.backend(1)) {
			t.Errorf("edge-%d returned %q", n+1, got)
		}
	}

	leader := d.kill()
	d.awaitText(leader + " has ended: signal: killed")
	d.route(d.backend(2)) // the other nodes elect a leader and continue
	io.WriteString(d.stdin, "\n")
	d.awaitText(leader + " runs again")

	// A second demo in the same folder fails, and does not affect the first.
	second := exec.Command(filepath.Join(dir, "bin/demo"), "-host", d.host)
	second.Dir = dir
	out, err := second.CombinedOutput()
	if want := "another demo runs in this folder"; err == nil || !strings.Contains(string(out), want) {
		t.Errorf("a second demo exited with %v, and without %q:\n%s", err, want, out)
	}
	d.route(d.backend(1))

	d.cmd.Process.Signal(os.Interrupt)
	if err := d.wait(); err != nil {
		t.Errorf("the demo exited with %v:\n%s", err, d.output)
	}
	for _, line := range regexp.MustCompile(`edge-\d: \d+ requests answered, \d+ not\n`).FindAllString(d.output.String(), -1) {
		if !strings.HasPrefix(line, leader) && !strings.HasSuffix(line, " 0 not\n") {
			t.Errorf("a running node lost requests: %s", line)
		}
	}
	if left := listing(t, dir); left != "bin" {
		t.Errorf("the demo left files behind: %s", left)
	}
	taken.release()
	d.awaitFree()
}

// running is a demo in its own process.
type running struct {
	t      *testing.T
	dir    string
	host   string
	cmd    *exec.Cmd
	stdin  io.Writer
	output *output
	exited chan struct{}
	err    error // of exited
}

// ownHost returns a loopback address made from this process's id, so that no other test process uses it.
func ownHost() string {
	pid := os.Getpid()
	return fmt.Sprintf("127.%d.%d.%d", 1+pid>>14&0x7f, pid>>7&0x7f, 1+pid&0x7f)
}

func startDemo(t *testing.T, dir string) *running {
	t.Helper()
	d := &running{t: t, dir: dir, host: ownHost(), output: newOutput(), exited: make(chan struct{})}
	d.cmd = exec.Command(filepath.Join(dir, "bin/demo"), "-host", d.host)
	d.cmd.Dir, d.cmd.Stdout, d.cmd.Stderr = dir, d.output, d.output
	d.cmd.SysProcAttr = endsWithParent(&syscall.SysProcAttr{})
	d.cmd.Env = append(os.Environ(), "AGENT_JOIN=somewhere:1") // settings of another agent must not reach these
	var err error
	if d.stdin, err = d.cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := d.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		d.err = d.cmd.Wait()
		close(d.exited)
	}()
	t.Cleanup(func() {
		d.cmd.Process.Kill()
		<-d.exited
		if t.Failed() {
			t.Logf("the demo said:\n%s", d.output)
		}
	})
	return d
}

func (d *running) wait() error {
	<-d.exited
	return d.err
}

func (d *running) at(port int) string { return net.JoinHostPort(d.host, fmt.Sprint(port)) }

func (d *running) backend(n int) string { return d.at(9000 + n) }

// awaitText waits until the demo has printed a text.
func (d *running) awaitText(text string) {
	d.t.Helper()
	for {
		written := d.output.written()
		if strings.Contains(d.output.String(), text) {
			return
		}
		select {
		case <-written:
		case <-d.exited:
			d.t.Fatalf("the demo exited with %v before it printed %q:\n%s", d.err, text, d.output)
		}
	}
}

// awaitFile waits until a file exists.
func (d *running) awaitFile(name string) {
	d.t.Helper()
	for {
		if _, err := os.Stat(filepath.Join(d.dir, name)); err == nil {
			return
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-d.exited:
			d.t.Fatalf("the demo exited with %v before it created %s:\n%s", d.err, name, d.output)
		}
	}
}

// route points the route shop to a backend, on every node.
func (d *running) route(backend string) {
	d.t.Helper()
	cmd := exec.Command(filepath.Join(d.dir, "bin/agent"), "config", "set", "gateway/routes/shop",
		"path=/shop/{**catch-all},backends=http://"+backend, "--wait", "all", "--timeout", "1m", "--addr", "http://"+d.at(8502))
	if leader := d.leader(); leader == "edge-2" {
		cmd.Args[len(cmd.Args)-1] = "http://" + d.at(8503)
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		d.t.Fatalf("config set: %v\n%s", err, out)
	}
}

// leader returns the node that was the leader at the start of the demo.
func (d *running) leader() string { return d.killLine()[2] }

func (d *running) killLine() []string {
	d.t.Helper()
	line := regexp.MustCompile(`kill -9 (\d+) +# (edge-\d), which leads`).FindStringSubmatch(d.output.String())
	if line == nil {
		d.t.Fatalf("nobody leads:\n%s", d.output)
	}
	return line
}

// kill kills the leader with the command that the demo prints.
func (d *running) kill() (leader string) {
	d.t.Helper()
	line := d.killLine()
	if out, err := exec.Command("sh", "-c", "kill -9 "+line[1]).CombinedOutput(); err != nil {
		d.t.Fatalf("kill: %v\n%s", err, out)
	}
	return line[2]
}

// awaitFree waits until the ports of the demo are free.
func (d *running) awaitFree() {
	d.t.Helper()
	for deadline := time.Now().Add(startTimeout); ; <-time.After(20 * time.Millisecond) {
		next, err := newDemo(d.host, "", io.Discard)
		if err == nil && next.moved == nil {
			return
		}
		if time.Now().After(deadline) {
			d.t.Fatalf("the ports are still in use: %+v, %v", next, err)
		}
	}
}

func get(t *testing.T, url string) string {
	t.Helper()
	response, err := http.Get("http://" + url)
	if err != nil {
		t.Error(err)
		return ""
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Error(err)
	}
	return string(body)
}

// listing returns the names of the files in a folder.
func listing(t *testing.T, dir string) string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return strings.Join(names, " ")
}

// output collects the output of a process.
type output struct {
	mu     sync.Mutex // guards the fields below
	text   bytes.Buffer
	change chan struct{} // closed by the next Write
}

func newOutput() *output { return &output{change: make(chan struct{})} }

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	close(o.change)
	o.change = make(chan struct{})
	return o.text.Write(b)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// written returns a channel that is closed when there is new output. Call it before String.
func (o *output) written() <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.change
}

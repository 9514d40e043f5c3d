//go:build linux

// Package restart tests "agent restart" with the built program, under a supervisor that follows MAINPID.
package restart

import (
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/restart"
	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "4"); err != nil { // the tests spend most of their time waiting
		panic(err)
	}
	m.Run()
	programs.Remove()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// node is an agent and its supervisor. Its processes are children of the test, in one process group.
type node struct {
	t                  *testing.T
	name, dir          string
	http, https, named string
	command            func(string, ...string) *exec.Cmd
	args               []string
	main               atomic.Int64
	// programs are those of its start and of its next restarts. After the last, it runs the current version.
	programs []string
}

// startAlone starts a node on loopback.
func startAlone(t *testing.T, flags ...string) *node {
	n := &node{t: t, name: "alone", command: exec.Command, http: porttest.Reserve(t), https: porttest.Reserve(t), named: porttest.Reserve(t)}
	n.start(append(flags, "--gossip", porttest.Reserve(t), "--admin", "127.0.0.1:0"))
	return n
}

// startCluster starts three voters on separate hosts, each with the programs of node.programs.
func startCluster(t *testing.T, network *hosttest.Network, programs ...string) (nodes []*node) {
	for i := range 3 {
		h := network.Add()
		n := &node{t: t, name: fmt.Sprint("node-", i), command: h.Command, http: h.IP + ":8080", https: h.IP + ":8443", named: h.IP + ":9000"}
		n.programs = programs
		flags := []string{"--gossip", h.IP + ":7946"}
		if i > 0 {
			_, token, _ := strings.Cut(nodes[0].cli("token", "join"), "gvt1.")
			flags = append(flags, "--join", "gvt1."+strings.Fields(token)[0])
		}
		n.start(flags)
		nodes = append(nodes, n)
	}
	nodes[0].await("three voters", func(said string) bool { return strings.Count(said, " voter ") == 3 }, "members")
	return nodes
}

func (n *node) file(name string) string { return filepath.Join(n.dir, name) }

func (n *node) write(name, text string) {
	must(n.t, os.WriteFile(n.file(name), []byte(text), 0o600))
}

func (n *node) start(flags []string) {
	t := n.t
	var err error
	n.dir, err = os.MkdirTemp("", "node") // the name of a test can be too long for a socket
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(n.dir) })
	pair := certstest.NewAuthority(t, "test").Issue(t, "localhost")
	n.write("cert.pem", string(pair.CertPEM())+string(pair.KeyPEM()))
	n.write("gateway.yaml", goodFile)
	n.installAgent()
	n.supervise()
	args := []string{
		"run", "--data-dir", n.dir, "--node", n.name, "--config", n.file("gateway.yaml"), "--grace", "0",
		"--http", n.http, "--https", n.https, "--cert", n.file("cert.pem"), "--listener", "named=http://" + n.named,
		"--listener", "local=unix://" + n.file("local.sock"),
	}
	n.args = append(args, flags...)
	n.run()
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("%s said\n%s", n.name, n.log())
		}
	})
	n.await("readiness", func(said string) bool {
		if ended, _ := syscall.Wait4(n.pid(), nil, syscall.WNOHANG, nil); ended > 0 {
			t.Fatalf("%s has exited", n.name)
		}
		return strings.Contains(said, `"ready": true`)
	}, "status", "-o", "json")
}

// run starts the agent as its supervisor does, without waiting for it.
func (n *node) run() {
	cmd := n.command(n.file("program"), n.args...)
	cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+n.file("notify"))
	n.main.Store(0) // the new process may report before its id is known here
	n.main.Store(int64(n.launch(cmd)))
}

const goodFile = "routes: {file: {path: /file, respond: {body: file}}}"

// launch starts a process group, which is killed after the test.
func (n *node) launch(cmd *exec.Cmd) (pid int) {
	log, err := os.OpenFile(n.file("log"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	must(n.t, err)
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = testutil.Bound(&syscall.SysProcAttr{Setpgid: true})
	must(n.t, cmd.Start())
	n.t.Cleanup(func() {
		err := syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		for err == nil {
			_, err = syscall.Wait4(-cmd.Process.Pid, nil, 0, nil)
		}
	})
	return cmd.Process.Pid
}

func (n *node) log() string {
	text, _ := os.ReadFile(n.file("log"))
	return string(text)
}

// supervise follows MAINPID. systemd would ignore the reports of other processes, so they are errors.
func (n *node) supervise() {
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: n.file("notify")})
	must(n.t, err)
	raw, err := conn.SyscallConn()
	must(n.t, err)
	must(n.t, raw.Control(func(fd uintptr) {
		must(n.t, syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_PASSCRED, 1))
	}))
	ended := make(chan struct{})
	n.t.Cleanup(func() {
		conn.Close()
		<-ended
	})
	go func() {
		defer close(ended)
		text, sender := make([]byte, 4096), make([]byte, syscall.CmsgSpace(syscall.SizeofUcred)) // descriptors don't fit, and are closed
		for {
			size, _, _, _, err := conn.ReadMsgUnix(text, sender)
			if err != nil {
				return
			}
			n.receive(string(text[:size]), sender)
		}
	}()
}

func (n *node) receive(report string, sender []byte) {
	messages, _ := syscall.ParseSocketControlMessage(sender)
	from, _ := syscall.ParseUnixCredentials(&messages[0])
	if main := n.pid(); main != 0 && int(from.Pid) != main && report != "BARRIER=1" {
		n.t.Errorf("process %d has reported %q, but the main process is %d", from.Pid, report, main)
	}
	var pid int64
	if _, err := fmt.Sscanf(report, "MAINPID=%d", &pid); err == nil {
		n.main.Store(pid)
	}
}

func (n *node) pid() int { return int(n.main.Load()) }

func (n *node) installAgent() {
	next := programs.Path(n.t, "agent")
	if len(n.programs) > 0 {
		next, n.programs = n.programs[0], n.programs[1:]
	}
	os.Remove(n.file("program"))
	must(n.t, os.Symlink(next, n.file("program")))
}

func (n *node) install(program string) {
	syscall.ForkLock.RLock() // a new child process would keep the file open for a moment, so that it can't be run
	defer syscall.ForkLock.RUnlock()
	must(n.t, os.Remove(n.file("program")))
	must(n.t, os.WriteFile(n.file("program"), []byte(program), 0o700))
}

// installScript installs an agent that first runs a shell command, except in a check.
func (n *node) installScript(command string) {
	n.install(fmt.Sprintf("#!/bin/sh\ncase \"$*\" in *--check) ;; *) %s ;; esac\nexec %q \"$@\"\n", command, programs.Path(n.t, "agent")))
}

func (n *node) client(args ...string) *exec.Cmd {
	cmd := n.command(programs.Path(n.t, "agent"), args...)
	cmd.Env = append(os.Environ(), "AGENT_ADDR=unix://"+n.file("agent.sock"))
	return cmd
}

type result struct {
	code int
	said string
}

func (n *node) try(args ...string) result {
	cmd := n.client(args...)
	said, _ := cmd.CombinedOutput()
	return result{cmd.ProcessState.ExitCode(), string(said)}
}

// background runs a command without waiting for it.
func (n *node) background(args ...string) <-chan result {
	done := make(chan result, 1)
	go func() { done <- n.try(args...) }()
	return done
}

func (r result) want(t *testing.T, code int, parts ...string) string {
	t.Helper()
	if r.code != code {
		t.Fatalf("exit code %d, want %d: %s", r.code, code, r.said)
	}
	testutil.Contains(t, r.said, parts...)
	return r.said
}

// cli runs a command that must succeed.
func (n *node) cli(args ...string) string {
	n.t.Helper()
	return n.try(append(args, "--timeout", "1m")...).want(n.t, 0)
}

func (n *node) set(key, value string) {
	n.t.Helper()
	n.cli("config", "set", "gateway/"+key, value, "--wait", "all")
}

func (n *node) await(what string, holds func(said string) bool, args ...string) {
	n.t.Helper()
	testutil.Eventually(n.t, n.name+": "+what, func() bool {
		time.Sleep(100 * time.Millisecond) // each try starts a process
		return holds(n.try(args...).said)
	})
}

func (n *node) awaitOutput(part string, args ...string) {
	n.t.Helper()
	n.await(part, func(said string) bool { return strings.Contains(said, part) }, args...)
}

// announce announces the instance ROUTE/one at /ROUTE.
func (n *node) announce(route, address string, flags ...string) (pid int) {
	args := []string{"announce", "--route", route, "--instance", "one", "--path", "/" + route + "/{**rest}", "--address", address}
	return n.launch(n.client(append(args, flags...)...))
}

// restart returns the id of the old process. It tries again while the node is busy.
func (n *node) restart(flags ...string) (old int) {
	n.t.Helper()
	old = n.pid()
	var r result
	testutil.Eventually(n.t, "a moment without waiting requests", func() bool {
		r = n.try(append([]string{"restart", "-o", "json"}, flags...)...)
		return !strings.Contains(r.said, "was not restarted, because")
	})
	_, document, _ := strings.Cut(r.want(n.t, 0), "{")
	var done restart.Restarted
	must(n.t, json.Unmarshal([]byte("{"+document), &done))
	if done.OldPID != old || done.PID != n.pid() || done.PID == old {
		n.t.Fatalf("the supervisor had process %d, and has %d: %s", old, n.pid(), r.said)
	}
	n.t.Logf("%s: a pause of %d ms", n.name, done.PauseMs)
	return old
}

// awaitExit also checks that the process is a child of its supervisor, and returns its exit code.
func awaitExit(t *testing.T, pid int) int {
	t.Helper()
	var status syscall.WaitStatus
	testutil.Eventually(t, "the end of process "+strconv.Itoa(pid), func() bool {
		ended, err := syscall.Wait4(pid, &status, syscall.WNOHANG, nil)
		must(t, err)
		return ended == pid
	})
	return status.ExitStatus()
}

func awaitCleanExit(t *testing.T, pid int) {
	t.Helper()
	if code := awaitExit(t, pid); code != 0 {
		t.Errorf("process %d has exited with %d", pid, code)
	}
}

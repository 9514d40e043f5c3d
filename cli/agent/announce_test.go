package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// serviceVariable has the address of a service. If it is set, this test binary acts as that service: see
// runService.
const serviceVariable = "GRAPEVINE_TEST_SERVICE"

// serviceExit is the exit code of the service after SIGTERM.
const serviceExit = 7

// runService responds to /ready with 503 at first and then with 200, and to other paths with 200. It prints the
// signals that it gets.
func runService(address string) {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2)
	ready := time.Now().Add(300 * time.Millisecond)
	server := &http.Server{Addr: address, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/ready" && time.Now().Before(ready) {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprintln(w, address)
	})}
	go func() {
		if err := server.ListenAndServe(); err != http.ErrServerClosed {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}()
	for s := range signals {
		fmt.Fprintln(os.Stderr, "service got", s)
		if s == syscall.SIGTERM {
			_ = server.Shutdown(context.Background())
			os.Exit(serviceExit)
		}
	}
}

// wrapped is a running process of agent announce.
type wrapped struct {
	*testutil.Process
	t *testing.T
}

// startWrapped starts agent announce with a command. env is added to its environment.
func startWrapped(t *testing.T, env []string, args ...string) *wrapped {
	t.Helper()
	cmd := exec.Command(agentBinary(t), append([]string{"announce"}, args...)...)
	cmd.Env = append(os.Environ(), env...)
	w := &wrapped{Process: testutil.Start(t, cmd), t: t}
	if testutil.Portable { // only Linux kills the command together with its parent
		t.Cleanup(func() {
			cmd.Process.Signal(syscall.SIGTERM)
			<-w.Exited
		})
	}
	return w
}

func (w *wrapped) signal(s os.Signal) {
	w.t.Helper()
	if err := w.Cmd.Process.Signal(s); err != nil {
		w.t.Fatal(err)
	}
}

// code waits for the exit and returns the exit code.
func (w *wrapped) code() int {
	w.t.Helper()
	select {
	case <-w.Exited:
	case <-time.After(waitTimeout):
		w.t.Fatal("agent announce does not exit")
	}
	return w.ProcessState.ExitCode()
}

// service starts this test binary as a service with its own address, below agent announce.
func service(t *testing.T, p *process, args ...string) (*wrapped, string) {
	t.Helper()
	address := porttest.Reserve(t)
	_, port, _ := net.SplitHostPort(address)
	args = append([]string{
		"--addr", "unix://" + p.socket, "--route", "warehouse", "--path", "/warehouse/{**rest}", "--port", port, "--wait-http", "/ready",
	}, args...)
	return startWrapped(t, []string{serviceVariable + "=" + address}, append(args, "--", os.Args[0])...), address
}

// listed returns the announced instances that an agent lists: route/instance by address.
func (p *process) listed() map[string]string {
	code, body, err := p.api("GET", "/v1/instances", "")
	if err != nil || code != 200 {
		return nil
	}
	var list struct {
		Instances []struct{ Route, Instance, Address, State string }
	}
	if err := json.Unmarshal([]byte(body), &list); err != nil {
		p.t.Fatal(err)
	}
	found := map[string]string{}
	for _, i := range list.Instances {
		found[i.Address] = i.Route + "/" + i.Instance + " " + i.State
	}
	return found
}

func TestPortFollowsTheAgentToANewAddress(t *testing.T) {
	testutil.NeedsLoopbackNetwork(t)
	t.Parallel()
	dir := t.TempDir()
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	_, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	var w *wrapped
	for _, ip := range []string{"127.0.0.1", "127.0.0.2"} {
		p := startAgent(t, dir, "--gossip", "127.0.0.1:0", "--advertise", ip)
		if w == nil {
			w = startWrapped(t, nil, "--addr", "unix://"+p.socket, "--route", "x", "--path", "/x", "--port", port)
		}
		w.Await(t, "the instance at "+ip, func() bool { return p.listed()["http://"+ip+":"+port] != "" })
		p.stop()
	}
}

// The service has stopped cleanly each time before its next version starts.
func TestVersionThatFailsToStartLeavesItsServiceDown(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	p := startAgent(t, t.TempDir())
	start := func(args ...string) *wrapped {
		return startWrapped(t, nil, append([]string{"--addr", "unix://" + p.socket, "--route", "x", "--path", "/x", "--address", "http://127.0.0.1:1"}, args...)...)
	}
	await := func(text string) {
		t.Helper()
		testutil.Eventually(t, text, func() bool {
			_, body, _ := p.api("GET", "/v1/instances", "")
			return strings.Contains(body, text)
		})
	}
	stop := func(w *wrapped) {
		w.signal(syscall.SIGTERM)
		w.code()
		await("its last instance has drained")
	}
	running := start("--", "sleep", "60")
	await("serving")
	stop(running)
	starting := start("--wait-http", "/", "--", "sleep", "60")
	await("its next instance is still starting")
	if listed := p.listed(); len(listed) > 0 {
		t.Errorf("the placeholder is listed: %v", listed)
	}
	stop(starting)
	start("--", "/nowhere/nothing").code()
	await("its last instance is gone")
}

func TestAnnounceReturnsExitCode(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	dir := t.TempDir()
	plain := filepath.Join(dir, "plain")
	if err := os.WriteFile(plain, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	p := startAgent(t, filepath.Join(dir, "data"))
	flags := []string{"--route", "x", "--path", "/x/{**rest}", "--address", "http://127.0.0.1:1"}
	for _, c := range []struct {
		name  string
		agent string
		flags []string
		want  int
	}{
		{"its code", "unix://" + p.socket, append(flags, "--", "sh", "-c", "exit 3"), 3},
		{"without the dashes", "unix://" + p.socket, append(flags, "sh", "-c", "exit 4"), 4},
		{"without an agent", "unix:///nowhere", append(flags, "--", "sh", "-c", "exit 0"), 0},
		{"its signal", "unix://" + p.socket, append(flags, "--", "sh", "-c", "kill -9 $$"), 137},
		{"after SIGQUIT", "unix://" + p.socket, append(flags, "--", "sh", "-c", "trap 'exit 5' QUIT; kill -QUIT $PPID; while :; do sleep 0.1; done"), 5},
		{"not there", "unix://" + p.socket, append(flags, "--", "/nowhere/nothing"), 127},
		{"not on the path", "unix://" + p.socket, append(flags, "--", "no-such-command-here"), 127},
		{"not executable", "unix://" + p.socket, append(flags, "--", plain), 126},
		{"refused", "unix://" + p.socket, append([]string{"--path-remove-prefix", "/other"}, append(flags, "--", "sleep", "60")...), 125},
		{"refused without a command", "unix://" + p.socket, append([]string{"--path-remove-prefix", "/other"}, flags...), 3},
		{"never ready", "unix://" + p.socket, append([]string{"--wait-http", "/x", "--wait-timeout", "200ms"}, append(flags, "--", "sleep", "60")...), 125},
		{"wrong usage", "unix://" + p.socket, []string{"--route", "x", "--port", "1", "--address", "http://a:1"}, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := startWrapped(t, nil, append([]string{"--addr", c.agent}, c.flags...)...)
			if got := w.code(); got != c.want {
				t.Errorf("exit code %d, want %d", got, c.want)
			}
		})
	}
}

// The service is announced when it is ready, and gets signals. After SIGTERM, it is stopped only when the
// gateways have drained it.
func TestAnnounceWrapsAService(t *testing.T) {
	t.Parallel()
	p := startAgent(t, t.TempDir())
	w, address := service(t, p, "--instance", "one")
	w.Await(t, "the instance is announced", func() bool { return p.listed()["http://"+address] == "warehouse/one healthy" })
	for _, s := range []syscall.Signal{syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2} {
		w.signal(s)
		w.Await(t, "the service gets "+s.String(), func() bool { return strings.Contains(w.Log.String(), "service got "+s.String()) })
	}
	w.signal(syscall.SIGTERM)
	if code := w.code(); code != serviceExit {
		t.Errorf("exit code %d", code)
	}
	said := w.Log.String()
	if drained := strings.Index(said, "msg=drained"); drained < 0 || drained > strings.Index(said, "service got terminated") {
		t.Error("the service got the signal before the drain was complete")
	}
	testutil.Eventually(t, "the instance is gone", func() bool { return len(p.listed()) == 0 })
}

// --wait-host works for a service that accepts only its own host name.
func TestAnnounceWaitsForAHost(t *testing.T) {
	t.Parallel()
	p := startAgent(t, t.TempDir())
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "shop.internal" {
			w.WriteHeader(http.StatusMisdirectedRequest)
		}
	}))
	defer server.Close()
	flags := []string{
		"--addr", "unix://" + p.socket, "--route", "shop", "--path", "/shop", "--address", server.URL,
		"--wait-http", "/ready?full=1",
	}
	for bound := 200 * time.Millisecond; ; bound *= 2 { // the first timeouts may be too short on a busy machine
		w := startWrapped(t, nil, append(flags, "--wait-timeout", bound.String())...)
		if code := w.code(); code != 1 {
			t.Errorf("probe without --wait-host: exit code %d", code)
		}
		if strings.Contains(w.Log.String(), "it answers 421 Misdirected Request") {
			break
		}
		if bound > waitTimeout {
			t.Fatal("the error does not contain the response of the service")
		}
	}
	w := startWrapped(t, nil, append(flags, "--wait-host", "shop.internal", "--wait-timeout", "60s")...)
	w.Await(t, "the instance is announced", func() bool { return len(p.listed()) == 1 })
}

// The service is killed if agent announce is killed, and withdrawn at once.
func TestServiceEndsWithAnnounce(t *testing.T) {
	testutil.NeedsLinux(t, "a signal for the death of a parent")
	t.Parallel()
	p := startAgent(t, t.TempDir())
	w, address := service(t, p)
	w.Await(t, "the instance is announced", func() bool { return len(p.listed()) == 1 })
	w.signal(syscall.SIGKILL)
	testutil.Eventually(t, "the service is gone", func() bool {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
		}
		return err != nil
	})
	testutil.Eventually(t, "the instance is gone", func() bool { return len(p.listed()) == 0 })
}

// An agent that is restarted or killed still has the same instance afterwards.
func TestInstancesSurviveAgentRestart(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	dir := t.TempDir()
	p := startAgent(t, dir)
	w, address := service(t, p, "--instance", "one")
	want := "warehouse/one healthy"
	w.Await(t, "the instance is announced", func() bool { return p.listed()["http://"+address] == want })
	p.awaitInstancesOnDisk()
	for _, end := range []func(){p.stop, func() { p.kill() }} {
		end()
		p = startAgent(t, dir)
		for until := time.Now().Add(16 * time.Second); time.Now().Before(until); <-time.After(20 * time.Millisecond) {
			if got := p.listed(); got != nil && got["http://"+address] != want {
				t.Fatalf("the restarted agent lists %v", got)
			}
			if !long && time.Now().Add(14*time.Second).After(until) {
				break
			}
		}
		w.Await(t, "its client is back", func() bool { return leasesOf(p) == 1 })
		p.awaitInstancesOnDisk()
	}
}

// awaitInstancesOnDisk waits until a copy of the agent's store has all instances that the agent lists.
func (p *process) awaitInstancesOnDisk() {
	p.t.Helper()
	listed, copied := p.listed(), filepath.Join(p.t.TempDir(), "kv.db")
	testutil.Eventually(p.t, "the instances are on disk", func() bool {
		data, err := os.ReadFile(filepath.Join(filepath.Dir(p.socket), "kv.db"))
		if err = errors.Join(err, os.WriteFile(copied, data, 0o600)); err != nil {
			p.t.Fatal(err)
		}
		store, err := kv.Open(kv.Options{Path: copied})
		if err != nil { // the agent was writing
			return false
		}
		defer store.Close()
		missing := maps.Clone(listed)
		for _, owner := range store.Owners() {
			for _, entry := range store.OwnedBy(owner.Owner) {
				maps.DeleteFunc(missing, func(address, _ string) bool { return bytes.Contains(entry.Value, []byte(address+`"`)) })
			}
		}
		return len(missing) == 0
	})
}

// leasesOf returns the number of connections that announce an instance.
func leasesOf(p *process) int {
	return strings.Count(p.output.String(), "instance is announced")
}

func TestDrainFromAnyNode(t *testing.T) {
	t.Parallel()
	p := startAgent(t, t.TempDir())
	w, address := service(t, p, "--instance", "one")
	w.Await(t, "the instance is announced", func() bool { return len(p.listed()) == 1 })
	if code, _, said := p.cli("instances", "drain", "warehouse/one"); code != 0 || !strings.Contains(said, "1 of 1 gateways confirmed") {
		t.Errorf("drain: exit %d, %s", code, said)
	}
	if got := p.listed()["http://"+address]; got != "warehouse/one draining" {
		t.Errorf("listed %s", got)
	}
	if code, out, _ := p.cli("instances", "list", "--route", "warehouse", "-o", "name"); code != 0 || out != "warehouse/one\n" {
		t.Errorf("list: exit %d, %s", code, out)
	}
	if code, _, said := p.cli("instances", "undrain", "warehouse/one"); code != 0 {
		t.Errorf("undrain: exit %d, %s", code, said)
	}
	if got := p.listed()["http://"+address]; got != "warehouse/one healthy" {
		t.Errorf("listed %s", got)
	}
	if code, _, said := p.cli("instances", "drain", "warehouse/two"); code != 4 {
		t.Errorf("drain of an instance that does not exist: exit %d, %s", code, said)
	}
}

func TestAllNodesServeAnAnnouncedService(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3)
	w, _ := service(t, nodes[1].process)
	for _, n := range nodes {
		w.Await(t, n.name+" serves the route", func() bool { return statusOf(n, "/warehouse/x") == http.StatusOK })
	}
	w.signal(syscall.SIGTERM)
	w.code()
	for _, n := range nodes {
		testutil.Eventually(t, n.name+" has no instance", func() bool { return len(n.listed()) == 0 })
	}
}

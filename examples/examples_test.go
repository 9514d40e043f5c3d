// Package examples has only tests. They run the examples and the commands in the how-tos.
package examples

import (
	"bytes"
	"encoding/pem"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"grapevine/announce/announcetest"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

// waitTimeout is a timeout that is only reached if something is broken.
const waitTimeout = 5 * time.Minute

// example is an example service that announces itself.
type example struct {
	name  string
	needs string // a program that must be installed
	// command returns a command that starts the service on a port. The service announces itself to the agent in
	// the environment.
	command func(t *testing.T, port string) *exec.Cmd
}

var all = []example{
	{"go", "go", func(t *testing.T, port string) *exec.Cmd {
		return exec.Command(programs.Path(t, "go-service"), "-listen", "127.0.0.1:"+port)
	}},
	{"python", "python3", func(_ *testing.T, port string) *exec.Cmd {
		return exec.Command("python3", "python/service.py", "--port", port, "--address", "http://127.0.0.1:"+port)
	}},
	{"node", "node", func(t *testing.T, port string) *exec.Cmd {
		return exec.Command(testutil.Tool(t, "node"), "node/service.js", port)
	}},
	{"dotnet", "dotnet", dotnetService},
	{"sidecar", "curl", func(t *testing.T, port string) *exec.Cmd {
		serve(t, port)
		instance := filepath.Join(t.TempDir(), "instance.json")
		text, err := os.ReadFile("sidecar/warehouse.json")
		if err == nil {
			err = os.WriteFile(instance, bytes.ReplaceAll(text, []byte(":9003"), []byte(":"+port)), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		return exec.Command("sidecar/announce.sh", instance)
	}},
}

var environmentOfTools = []string{
	"no_proxy=localhost,127.0.0.1,::1,.test,example.com", // curl and Python would send these requests to the machine's proxy
	"PYTHONDONTWRITEBYTECODE=1",                          // Python would leave __pycache__ in the clone
}

func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "6"); err != nil { // the tests spend most of their time waiting
		panic(err)
	}
	code := m.Run()
	programs.Remove()
	os.RemoveAll(dotnetDir)
	os.Exit(code)
}

// serve runs the service that the sidecar announces.
func serve(t *testing.T, port string) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:"+port)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "hello from beside: %s\n", r.URL.Path)
	})}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
}

// freePort returns a port that no other test gets, also while the program under test doesn't listen.
func freePort(t *testing.T) string {
	t.Helper()
	_, port, _ := net.SplitHostPort(porttest.Reserve(t))
	return port
}

// run starts a command in its own process group, which is killed after the test.
func run(t *testing.T, cmd *exec.Cmd, env ...string) *testutil.Process {
	t.Helper()
	testutil.UsesSources(t)
	cmd.Env = append(append(os.Environ(), environmentOfTools...), env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = time.Second // child processes may keep the output open
	return testutil.Start(t, cmd)
}

// end sends a signal and waits for the exit.
func end(t *testing.T, p *testutil.Process, signal os.Signal) error {
	t.Helper()
	p.Process.Signal(signal)
	testutil.Receive(t, fmt.Sprint(p, " exits after ", signal), p.Exited)
	return p.Wait()
}

// each runs a subtest for each example whose program is installed.
func each(t *testing.T, test func(*testing.T, example)) {
	for _, e := range all {
		t.Run(e.name, func(t *testing.T) {
			t.Parallel()
			need(t, e.needs)
			test(t, e)
		})
	}
}

// wait waits until the agent has the wanted instances, as long as the example runs.
func wait(t *testing.T, p *testutil.Process, agent *announcetest.Agent, what string, wanted func([]announcetest.Instance) bool) {
	t.Helper()
	p.Await(t, what, func() bool { return wanted(agent.Instances()) })
}

// awaitWithdrawal waits until the agent has noticed the end of an example.
func awaitWithdrawal(t *testing.T, agent *announcetest.Agent) {
	t.Helper()
	testutil.Eventually(t, "withdrawn", func() bool { return len(agent.Instances()) == 0 })
}

func one(all []announcetest.Instance) bool { return len(all) == 1 }

func get(t *testing.T, url string) string {
	t.Helper()
	client := &http.Client{Timeout: waitTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

// An example serves at its announced address, has the same id after a restart of its agent, and drains before it
// stops.
func TestLife(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, e example) {
		agent := announcetest.Start(t)
		p := run(t, e.command(t, freePort(t)), environment(agent)...)
		wait(t, p, agent, "announced", one)
		before := agent.Instances()[0]
		if body := get(t, before.Address+"/x"); !strings.HasPrefix(body, "hello from") || !strings.HasSuffix(body, ": /x\n") {
			t.Errorf("%s answers %q", before.Address, body)
		}
		agent.Cut("warehouse")
		wait(t, p, agent, "announced again", func(all []announcetest.Instance) bool {
			return one(all) && all[0].Lease != before.Lease
		})
		if after := agent.Instances()[0]; after.Key() != before.Key() || after.Address != before.Address {
			t.Errorf("%+v before, %+v after", before, after)
		}
		if err := end(t, p, syscall.SIGTERM); err != nil || agent.Drains("warehouse") != 1 {
			t.Errorf("%v, %d drains", err, agent.Drains("warehouse"))
		}
		awaitWithdrawal(t, agent)
	})
}

func TestTokenTLSAndStartTime(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, e example) {
		if e.name != "python" && e.name != "node" && e.name != "dotnet" {
			return
		}
		agent := announcetest.New()
		server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if got := r.Header.Get("Authorization"); got != "Bearer secret" {
				t.Errorf("%s: Authorization is %q", r.URL, got)
			}
			agent.ServeHTTP(w, r)
		}))
		t.Cleanup(server.Close)
		ca := filepath.Join(t.TempDir(), "ca.pem")
		if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
			t.Fatal(err)
		}
		p := run(t, e.command(t, freePort(t)), "AGENT_ADDR="+server.URL)
		p.Log.Await(t, "certificate")
		p = run(t, e.command(t, freePort(t)), "AGENT_ADDR="+server.URL, "AGENT_CA_FILE="+ca, "ANNOUNCE_TOKEN=secret")
		wait(t, p, agent, "announced", one)
		if agent.Instances()[0].StartedAt == "" {
			t.Error("startedAt is missing")
		}
		if err := end(t, p, syscall.SIGTERM); err != nil || agent.Drains("warehouse") != 1 {
			t.Errorf("%v, %d drains", err, agent.Drains("warehouse"))
		}
	})
}

// Python runs a signal handler between any two lines of the main thread, also while that thread holds a lock.
func TestPythonSignalAtEveryLine(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	testutil.Tool(t, "python3")
	cmd := exec.Command("python3", "testdata/signal_every_line.py", "python/service.py", "--port", freePort(t))
	p := run(t, cmd, "AGENT_ADDR=unix://"+filepath.Join(socketDir(t), "agent.sock"))
	testutil.Receive(t, "the script exits", p.Exited)
	if err := p.Wait(); err != nil {
		t.Error(err)
	}
}

// If an example is killed, the end of its connection withdraws it.
func TestKill(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, e example) {
		agent := announcetest.Start(t)
		p := run(t, e.command(t, freePort(t)), environment(agent)...)
		wait(t, p, agent, "announced", one)
		if e.name == "sidecar" { // systemd kills all of a unit's processes
			syscall.Kill(-p.Process.Pid, syscall.SIGKILL)
		}
		end(t, p, syscall.SIGKILL)
		awaitWithdrawal(t, agent)
		if n := agent.Drains("warehouse"); n != 0 {
			t.Errorf("%d drains", n)
		}
	})
}

// If the announcement is rejected or withdrawn, the example exits with an error that says why.
func TestRefused(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	each(t, func(t *testing.T, e example) {
		agent := announcetest.Start(t)
		agent.Refuse(&announcetest.Problem{Status: 403, Code: "denied", Detail: "no grant for route warehouse"})
		p := run(t, e.command(t, freePort(t)), environment(agent)...)
		if err := p.Wait(); err == nil || !strings.Contains(p.Log.String(), "no grant for route warehouse") {
			t.Errorf("refused: %v", err)
		}
		agent.Refuse(nil)
		p = run(t, e.command(t, freePort(t)), environment(agent)...)
		wait(t, p, agent, "announced", one)
		agent.Send("warehouse", "withdrawn", "an operator said so")
		if err := p.Wait(); err == nil || !strings.Contains(p.Log.String(), "an operator said so") {
			t.Errorf("withdrawn: %v", err)
		}
	})
}

// An example returns when the policy that has withdrawn it is repaired.
func TestMistakenPolicy(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, e example) {
		agent := announcetest.Start(t)
		p := run(t, e.command(t, freePort(t)), environment(agent)...)
		wait(t, p, agent, "announced", one)
		agent.Refuse(&announcetest.Problem{Status: 403, Code: "denied", Detail: "still no grant"})
		agent.Raw("warehouse", `{"event":"withdrawn","reason":"no grant","retry":true}`+"\n")
		agent.Send("warehouse", "restarting", "this ends the response")
		p.Log.Await(t, "still no grant")
		agent.Refuse(nil)
		wait(t, p, agent, "announced again", one)
	})
}

// An example keeps trying while the agent refuses it for a temporary reason.
func TestTemporaryRefusal(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, e example) {
		agent, socket := announcetest.New(), filepath.Join(socketDir(t), "agent.sock")
		l, err := new(net.ListenConfig).Listen(t.Context(), "unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		var attempts atomic.Int32
		accepted := make(chan struct{})
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1/announce" {
				switch attempts.Add(1) {
				case 1:
					agent.Refuse(&announcetest.Problem{Status: 503, Code: "no_quorum", Detail: "no leader"})
				case 2:
					agent.Refuse(&announcetest.Problem{Status: 429, Code: "too_many_instances", Detail: "no room"})
				case 3:
					agent.Refuse(nil)
					close(accepted)
				}
			}
			agent.ServeHTTP(w, r)
		})}
		go server.Serve(l)
		defer server.Close()
		p := run(t, e.command(t, freePort(t)), "AGENT_ADDR=unix://"+socket, "AGENT_SOCKET="+socket)
		select {
		case <-accepted:
		case <-p.Exited:
			t.Fatalf("it ended after %d attempts: %v", attempts.Load(), p.Wait())
		}
		wait(t, p, agent, "announced", one)
	})
}

// An example can start before its agent, and can stop without one.
func TestNoAgent(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, e example) {
		agent, dir := announcetest.New(), socketDir(t)
		socket := filepath.Join(dir, "agent.sock")
		env := []string{"AGENT_ADDR=unix://" + socket, "AGENT_SOCKET=" + socket}
		port := freePort(t)
		p := run(t, e.command(t, port), env...)
		awaitAnswer(t, p, "http://127.0.0.1:"+port)
		if e.name != "sidecar" { // the sidecar does not run the service
			if err := end(t, p, syscall.SIGTERM); err != nil {
				t.Error(err)
			}
			p = run(t, e.command(t, freePort(t)), env...)
		}
		defer agent.Listen(t, socket)()
		wait(t, p, agent, "announced", one)
		if err := end(t, p, syscall.SIGTERM); err != nil || agent.Drains("warehouse") != 1 {
			t.Errorf("%v, %d drains", err, agent.Drains("warehouse"))
		}
	})
}

func environment(agent *announcetest.Agent) []string {
	return []string{"AGENT_ADDR=" + agent.Addr(), "AGENT_SOCKET=" + strings.TrimPrefix(agent.Addr(), "unix://")}
}

// socketDir returns a directory whose path is short enough for a socket.
func socketDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "agent")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func awaitAnswer(t *testing.T, p *testutil.Process, url string) {
	t.Helper()
	p.Await(t, url+" responds", func() bool {
		response, err := http.Get(url)
		return err == nil && response.Body.Close() == nil
	})
}

// systemd accepts the unit files.
func TestUnits(t *testing.T) {
	t.Parallel()
	testutil.Tool(t, "systemd-analyze")
	dir := t.TempDir()
	const script = "/bin/sh" // the program must exist; the path of the clone may have characters that a unit must escape
	var units []string
	for _, name := range []string{"sidecar/warehouse.service", "sidecar/warehouse-announce.service", "systemd/shop.service"} {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		unit := filepath.Join(dir, filepath.Base(name))
		if name != "sidecar/warehouse.service" && !bytes.Contains(text, []byte("\nKillMode=mixed\n")) {
			t.Errorf("%s stops its processes before the drain", name)
		}
		text = bytes.ReplaceAll(text, []byte("/usr/bin/grapevine"), []byte(script))
		text = bytes.ReplaceAll(text, []byte("/usr/local/bin/announce.sh"), []byte(script))
		if err := os.WriteFile(unit, text, 0o600); err != nil {
			t.Fatal(err)
		}
		units = append(units, unit)
	}
	out, err := exec.Command("systemd-analyze", append([]string{"verify", "--man=no"}, units...)...).CombinedOutput()
	if err != nil || bytes.Contains(out, []byte("warehouse")) || bytes.Contains(out, []byte("shop")) {
		t.Errorf("%v\n%s", err, out)
	}
}

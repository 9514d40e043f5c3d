//go:build linux

// Package hosts tests the built program on separate hosts.
package hosts

import (
	"crypto/rand"
	"encoding/json"
	"flag"
	"io"
	"log"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

// badRelease is the name of a service that passes a health check at /, and answers all other requests with 500.
const badRelease = "a bad release"

// TestMain is also the program of service.
func TestMain(m *testing.M) {
	if len(os.Args) == 4 && os.Args[1] == "serve" {
		answer := func(w http.ResponseWriter, r *http.Request) {
			if body, _ := io.ReadAll(r.Body); len(body) > 0 {
				log.Printf("received <%s>", body)
			}
			switch r.URL.Path {
			case "/download":
				w.Write(make([]byte, downloadSize))
				return
			case "/endless":
				io.Copy(w, rand.Reader)
				return
			case "/stream":
				w.(http.Flusher).Flush()
			}
			awaitRelease(r)
			if os.Args[2] == badRelease && r.URL.Path != "/" {
				w.WriteHeader(http.StatusInternalServerError)
			}
			io.WriteString(w, os.Args[2])
		}
		log.Fatal(http.ListenAndServe(os.Args[3], http.HandlerFunc(answer)))
	}
	if err := flag.Set("test.parallel", "6"); err != nil { // the tests spend most of their time waiting
		panic(err)
	}
	m.Run()
	programs.Remove()
}

// service returns a command that answers all requests with its name.
func service(name, listen string) []string { return []string{os.Args[0], "serve", name, listen} }

// process is a running command with its output.
type process struct{ *testutil.Process }

func start(t *testing.T, h *hosttest.Host, command ...string) *process {
	t.Helper()
	cmd := h.Command(command[0], command[1:]...)
	cmd.WaitDelay = time.Second
	return &process{testutil.Start(t, cmd)}
}

func (p *process) signal(s os.Signal) { p.Cmd.Process.Signal(s) }

func (p *process) stop() {
	p.signal(syscall.SIGTERM)
	p.Wait()
}

// node is an agent with the default ports, unless flags set others.
type node struct {
	*hosttest.Host
	t     *testing.T
	dir   string
	port  string // of the proxy
	agent *process
}

func newNode(t *testing.T, h *hosttest.Host) *node {
	dir, err := os.MkdirTemp("", "node") // the name of a test can be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return &node{Host: h, t: t, dir: dir, port: "8080"}
}

// run starts or restarts the agent, and waits until it is ready.
func (n *node) run(flags ...string) *node {
	n.t.Helper()
	return n.runProgram(programs.Path(n.t, "agent"), flags...)
}

func (n *node) runProgram(program string, flags ...string) *node {
	n.t.Helper()
	n.launch([]string{program}, flags...)
	n.awaitReady()
	return n
}

func (n *node) awaitReady() {
	n.t.Helper()
	n.agent.Await(n.t, n.name()+" is ready", func() bool {
		status, _ := fetch(n.url("/ready"))
		return status == http.StatusOK
	})
}

// launch starts the agent without waiting for it.
func (n *node) launch(program []string, flags ...string) {
	n.t.Helper()
	command := append(program, "run", "--data-dir", n.dir, "--node", n.name(), "--http", ":"+n.port, "--gossip", "0.0.0.0:7946")
	n.agent = start(n.t, n.Host, append(command, flags...)...)
}

func (n *node) name() string { return "host-" + strings.TrimPrefix(n.IP, "192.0.2.") + "-" + n.port }

// startCluster starts a node on each of size new hosts.
func startCluster(t *testing.T, network *hosttest.Network, size int) []*node {
	t.Helper()
	nodes := []*node{newNode(t, network.Add()).run()}
	for len(nodes) < size {
		nodes = append(nodes, newNode(t, network.Add()).run("--join", nodes[0].token()))
	}
	for _, n := range nodes {
		testutil.Eventually(t, "three nodes vote", func() bool { return size < 3 || strings.Count(n.cli("members"), " voter ") >= 3 })
	}
	return nodes
}

func (n *node) token(flags ...string) string {
	_, rest, _ := strings.Cut(n.cli(append([]string{"token", "join"}, flags...)...), "gvt1.")
	return "gvt1." + strings.Fields(rest)[0]
}

func (n *node) command(args ...string) []string {
	return append([]string{"env", "AGENT_ADDR=unix://" + n.dir + "/agent.sock", programs.Path(n.t, "agent")}, args...)
}

// cli runs a command that must succeed, and returns both of its outputs.
func (n *node) cli(args ...string) string {
	n.t.Helper()
	time.Sleep(100 * time.Millisecond) // tests poll with it, and each call starts a process
	command := n.command(args...)
	output, err := n.Command(command[0], command[1:]...).CombinedOutput()
	if err != nil {
		n.t.Fatalf("agent %s on %s: %v: %s", args, n.IP, err, output)
	}
	return string(output)
}

func (n *node) wantOutput(want string, args ...string) {
	n.t.Helper()
	if got := n.cli(args...); !strings.Contains(got, want) {
		n.t.Errorf("agent %s printed %q, want %q", args, got, want)
	}
}

// awaitOutput repeats a command until it prints a text, whatever its exit code is.
func (n *node) awaitOutput(want string, args ...string) {
	n.t.Helper()
	command := n.command(args...)
	testutil.Eventually(n.t, n.name()+" says "+want, func() bool {
		time.Sleep(time.Second)
		output, _ := n.Command(command[0], command[1:]...).CombinedOutput()
		return strings.Contains(string(output), want)
	})
}

// announce announces a program at the path /ROUTE.
func (n *node) announce(route string, program []string, flags ...string) *process {
	n.t.Helper()
	args := append([]string{"announce", "--route", route, "--path", "/" + route + "/{**rest}", "--check-http", "/"}, flags...)
	args = append(append(args, "--"), program...)
	return start(n.t, n.Host, n.command(args...)...)
}

func (n *node) url(path string) string { return "http://" + n.IP + ":" + n.port + path }

// get returns the body of a response, or the code of the gateway's error.
func (n *node) get(path string) string {
	_, body := fetch(n.url(path))
	var problem struct{ Title string }
	if json.Unmarshal([]byte(body), &problem) == nil {
		return problem.Title
	}
	return body
}

// await repeats a request until it gets an answer. No program with the name "private" may answer meanwhile.
func (n *node) await(path, want string) {
	n.t.Helper()
	testutil.Eventually(n.t, n.url(path)+" answers "+want, func() bool {
		got := n.get(path)
		if got == "private" && want != got {
			n.t.Fatalf("%s has reached an unrelated program", n.url(path))
		}
		return got == want
	})
}

var client = &http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}

func fetch(url string) (status int, body string) {
	response, err := client.Get(url)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	data, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(data)
}

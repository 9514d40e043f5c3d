package agent_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"grapevine/agent"
	"grapevine/internal/base/reach"
	"grapevine/internal/testing/testutil"
)

// TestMain checks for leaked goroutines. It ignores those that raft leaks when it stops without answering them.
func TestMain(m *testing.M) {
	goleak.VerifyTestMain(afterProbes{m}, goleak.IgnoreAnyFunction("github.com/hashicorp/raft.(*deferError).Error"))
}

// afterProbes lets memberlist finish its last probes of stopped nodes, which take longer than goleak waits.
type afterProbes struct{ *testing.M }

func (m afterProbes) Run() int {
	code := m.M.Run()
	for began := time.Now(); time.Since(began) < time.Minute; {
		leaks := goleak.Find()
		if leaks == nil || !strings.Contains(leaks.Error(), "(*Memberlist).probeNode") {
			break
		}
	}
	return code
}

// waitTimeout limits waits for events that normally happen immediately.
const waitTimeout = 5 * time.Minute

// node is a running agent.
type node struct {
	*agent.Agent
	t    *testing.T
	log  *testutil.Log
	stop context.CancelFunc
	done chan error // the result of Run
}

// config returns a configuration with free ports and a temporary data directory.
func config(t *testing.T) agent.Config {
	t.Helper()
	return agent.Config{
		DataDir: filepath.Join(t.TempDir(), "data"), Node: "test",
		HTTP: "127.0.0.1:0", Admin: "127.0.0.1:0", Gossip: "127.0.0.1:0", Version: "0.0.1", Build: "abc",
	}
}

// start runs an agent until the test ends.
func start(t *testing.T, config agent.Config) *node {
	t.Helper()
	n := &node{t: t, log: new(testutil.Log), done: make(chan error, 1)}
	n.Agent = agent.New(config, n.log)
	if err := n.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	n.stop = stop
	go func() { n.done <- n.Run(ctx) }()
	t.Cleanup(func() {
		n.stop()
		n.Force()
		<-n.done
		close(n.done)
	})
	return n
}

// stopped stops the node and returns the result of Run.
func (n *node) stopped() error {
	n.t.Helper()
	n.stop()
	return n.wait()
}

// wait returns the result of Run.
func (n *node) wait() error {
	n.t.Helper()
	select {
	case err := <-n.done:
		n.done <- err // for later calls
		return err
	case <-time.After(waitTimeout):
		n.t.Fatalf("the agent did not stop; its log:\n%s", n.log)
		return nil
	}
}

// fails checks that an agent fails to open with an exit code, and returns the error.
func fails(t *testing.T, config agent.Config, code int) string {
	t.Helper()
	a := agent.New(config, new(testutil.Log))
	err := a.Open(t.Context())
	if err == nil {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		t.Fatalf("the agent started; it stopped with %v", a.Run(ctx))
	}
	var exit interface{ ExitCode() int }
	if !errors.As(err, &exit) || exit.ExitCode() != code {
		t.Errorf("%v: does not have the exit code %d", err, code)
	}
	if strings.Contains(err.Error(), "goroutine ") {
		t.Errorf("the error has a stack trace: %v", err)
	}
	return err.Error()
}

// client returns a client without keep-alive, so that a stopping node doesn't wait for idle connections.
func client(t *testing.T, network, address string) *http.Client {
	transport := &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			// Like a command, so that the API's port needs no token on macOS either.
			return reach.DialAddress(ctx, reach.Address{Network: network, Address: address, Base: "http://" + address})
		},
	}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// reply is a complete response.
type reply struct {
	status int
	header http.Header
	body   string
}

func (r reply) String() string { return fmt.Sprintf("%d %s", r.status, r.body) }

// ask sends a request to the listener with this name.
func (n *node) ask(listener, method, path, body string) (reply, error) {
	address := n.Addresses()[listener]
	network, base := "tcp", "http://"+address
	if listener == "socket" {
		network, base = "unix", "http://agent"
	}
	request, err := http.NewRequest(method, base+path, strings.NewReader(body))
	if err != nil {
		return reply{}, err
	}
	if body != "" {
		request.Header.Set("Content-Type", "application/json")
	}
	response, err := client(n.t, network, address).Do(request)
	if err != nil {
		return reply{}, err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	return reply{response.StatusCode, response.Header, string(data)}, err
}

// get is like ask, but fails the test if there is no response.
func (n *node) get(listener, path string) reply { n.t.Helper(); return n.do(listener, "GET", path, "") }

func (n *node) do(listener, method, path, body string) reply {
	n.t.Helper()
	r, err := n.ask(listener, method, path, body)
	if err != nil {
		n.t.Fatal(err)
	}
	return r
}

// set writes a key, and fails the test if the write is refused.
func (n *node) set(key, value string) {
	n.t.Helper()
	if r := n.do("admin", "PUT", "/v1/kv/"+key, value); r.status != 200 && r.status != 201 {
		n.t.Fatalf("set %s: %s", key, r)
	}
}

// decode decodes a JSON body.
func decode[T any](t *testing.T, r reply) T {
	t.Helper()
	var v T
	if err := json.Unmarshal([]byte(r.body), &v); err != nil {
		t.Fatalf("%s: %v", r, err)
	}
	return v
}

// backend starts a server that responds with its name and the request's path. It returns the URL.
func backend(t *testing.T, name string) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, name+" "+r.URL.Path)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// file writes a configuration file and returns its path.
func file(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	write(t, path, content)
	return path
}

func write(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// contents returns the contents of the files in a directory, by path.
func contents(t *testing.T, folder string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir(folder, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		files[path] = fmt.Sprintf("%d %x", len(data), data[:min(len(data), 64)])
		if filepath.Base(path) == "agent.lock" {
			files[path] = "" // the lock file contains the id of the last process
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func mkdir(t *testing.T, path string) {
	t.Helper()
	if err := os.MkdirAll(path, 0o700); err != nil {
		t.Fatal(err)
	}
}

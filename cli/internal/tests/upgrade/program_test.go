//go:build unix

package upgrade

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"grapevine/internal/base/panics"
	"grapevine/internal/testing/testutil"
)

// translationFile has a program's translation of the manifests.
const translationFile = "translation.yaml"

// program is the path of an agent binary.
type program string

// command returns a command that runs in the scenario's directory, without the variables of the user's own agent.
func (p program) command(s *scenario, args ...string) *exec.Cmd {
	cmd := exec.Command(string(p), args...)
	cmd.Dir = s.dir
	cmd.Env = []string{"HOME=" + s.dir, "GOMAXPROCS=2", panics.Variable + "=1"}
	cmd.SysProcAttr = testutil.Bound(&syscall.SysProcAttr{})
	return cmd
}

// execute returns the standard output of a command, or an error with its messages.
func (p program) execute(s *scenario, args ...string) (string, error) {
	cmd := p.command(s, args...)
	var messages bytes.Buffer
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%w: %s%s", err, out, &messages)
	}
	return string(out), nil
}

var faultPosition = regexp.MustCompile(`(\w+\.json):(\d+):\d+: `)

// prune removes the values that the program refuses, until it accepts the files. It leaves them in the directory.
func (p program) prune(t *testing.T, s *scenario) {
	for {
		documents := map[string]*document{}
		for name, file := range s.files {
			documents[name] = newDocument(file)
			s.write(t, name, documents[name].String())
		}
		_, err := p.execute(s, append([]string{"config", "validate"}, sortedNames(s.files)...)...)
		if err == nil {
			return
		}
		faults := faultPosition.FindAllStringSubmatch(err.Error(), -1)
		if len(faults) == 0 {
			t.Fatalf("config validate names no value to remove: %v\n%s", err, s)
		}
		for _, fault := range faults {
			line, _ := strconv.Atoi(fault[2]) // it has only digits
			documents[fault[1]].removers[line-1]()
		}
		for _, file := range s.files {
			sweep(file)
		}
	}
}

// translate writes translationFile.
func (p program) translate(t *testing.T, s *scenario) error {
	var manifests []string
	for _, manifest := range s.manifests {
		manifests = append(manifests, compact(manifest))
	}
	s.write(t, "manifests.yaml", strings.Join(manifests, "\n---\n"))
	args := []string{"config", "import", "--from", "kubernetes"}
	// Releases without the flag always give the Gateway an address of its own.
	if help, _ := p.execute(s, "config", "import", "--help"); strings.Contains(help, "--own-addresses") {
		args = append(args, "--own-addresses")
	}
	translation, err := p.execute(s, append(args, "manifests.yaml")...)
	if err != nil {
		return err
	}
	s.write(t, translationFile, s.withoutKubernetes(translation))
	return nil
}

// node is a running program.
type node struct {
	cmd    *exec.Cmd
	log    testutil.Log
	exited chan struct{}
	api    *http.Client
	leases []string // of the announced instances
}

// start returns a node that serves the scenario's files, or an error with the reason why it doesn't start.
func (p program) start(t *testing.T, s *scenario) (*node, error) {
	if err := p.translate(t, s); err != nil {
		return nil, err
	}
	args := []string{"--dev", "--http", s.listeners["http"], "--https", s.listeners["https"], "--cert", "gateway.pem", "--config", translationFile}
	for _, name := range sortedNames(s.files) {
		args = append(args, "--config", name)
	}
	return p.launch(t, s, "test", args...)
}

// launch runs a node, whose socket has its name, with further flags.
func (p program) launch(t *testing.T, s *scenario, name string, flags ...string) (*node, error) {
	socket := filepath.Join(s.dir, name+".sock")
	args := append([]string{"run", "--node", name, "--socket", socket, "--admin", "127.0.0.1:0", "--gossip", "127.0.0.1:0"}, flags...)
	dial := func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", socket) }
	n := &node{
		cmd:    p.command(s, args...),
		exited: make(chan struct{}),
		api:    &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}},
	}
	n.cmd.Stderr = &n.log
	if err := n.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(n.exited)
		_ = n.cmd.Wait() // the log has the reason
	}()
	t.Cleanup(n.stop)
	testutil.Eventually(t, "the agent starts or exits", func() bool { return n.hasExited() || n.hasStarted() })
	if n.hasExited() {
		return nil, fmt.Errorf("the agent has exited: %s", &n.log)
	}
	return n, nil
}

func (n *node) hasExited() bool {
	select {
	case <-n.exited:
		return true
	default:
		return false
	}
}

// hasStarted reports whether the node is ready, except for the clusters that config.ready requires.
func (n *node) hasStarted() bool {
	response, err := n.api.Get("http://agent/ready")
	if err != nil {
		return false
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body) // after an error, the caller asks again
	return response.StatusCode == http.StatusOK || bytes.Contains(body, []byte("required without a live destination"))
}

func (n *node) stop() {
	_ = n.cmd.Process.Kill() // it may have exited
	<-n.exited
}

// announce returns when the instance is served or refused. It stays announced until the node stops.
func (n *node) announce(t *testing.T, instance object) observation {
	response, err := n.api.Post("http://agent/v1/announce", "application/json", strings.NewReader(compact(instance)))
	if err != nil {
		t.Fatalf("announcing %s: %v\n%s", compact(instance), err, &n.log)
	}
	t.Cleanup(func() { response.Body.Close() })
	result := observation{"announcement": response.Status}
	if response.StatusCode != http.StatusOK {
		return result
	}
	for events := json.NewDecoder(response.Body); ; {
		var event struct {
			Event string
			Lease string
			Nodes int
		}
		if err := events.Decode(&event); err != nil {
			result["announcement"] = "ended"
			return result
		}
		if event.Event == "accepted" {
			n.leases = append(n.leases, event.Lease)
		}
		if event.Event == "applied" && event.Nodes > 0 {
			return result
		}
	}
}

// withdrawAll withdraws the instances one after another, and returns when the node no longer serves them.
func (n *node) withdrawAll(t *testing.T, s *scenario) {
	for i, lease := range n.leases {
		withdrawal, err := http.NewRequest(http.MethodDelete, "http://agent/v1/announce/"+lease, nil)
		if err != nil {
			t.Fatal(err)
		}
		response, err := n.api.Do(withdrawal)
		if err != nil {
			t.Fatalf("withdrawing an instance: %v\n%s", err, &n.log)
		}
		response.Body.Close()
		// No event says that a withdrawal is applied. But it is once a later announcement is.
		id := fmt.Sprint("marker", i)
		result := n.announce(t, object{"routeId": id, "path": "/" + id, "address": s.shadow})
		if result["announcement"] != "200 OK" {
			t.Fatalf("announcing %s: %s", id, result["announcement"])
		}
	}
}

//go:build linux

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"grapevine/internal/base/sleep"
)

type process struct {
	name   string
	log    string // path of its output
	cmd    *exec.Cmd
	exited chan struct{}
	client *http.Client // of its API
}

func (o options) dirOf(name string) string { return filepath.Join(o.dir, "process-"+name) }

// launch starts a program, with its output in a file.
func launch(o options, name, binary string, args ...string) (*process, error) {
	p, dir := &process{name: name, exited: make(chan struct{})}, o.dirOf(name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	p.log = filepath.Join(dir, "log.txt")
	log, err := os.Create(p.log)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	p.cmd = exec.Command(binary, args...)
	p.cmd.Stdout, p.cmd.Stderr = log, log
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() { p.cmd.Wait(); close(p.exited) }()
	return p, nil
}

// startProcess starts an agent and waits until it responds.
func startProcess(ctx context.Context, o options, binary string, i int, flags ...string) (*process, error) {
	const any = "127.0.0.1:0"
	name := fmt.Sprint("node-", i)
	args := append([]string{"run", "--data-dir", o.dirOf(name), "--node", name, "--http", any, "--admin", any, "--gossip", any}, flags...)
	p, err := launch(o, name, binary, args...)
	if err != nil {
		return nil, err
	}
	p.client = socketClient(filepath.Join(o.dirOf(name), "agent.sock"))
	err = await(ctx, p.name+" answers", func() bool { return p.call(ctx, http.MethodGet, "/v1/status", "", nil) == nil })
	return p, err
}

func socketClient(socket string) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}}
}

func (p *process) stop() {
	p.client.CloseIdleConnections()
	_ = p.cmd.Process.Signal(syscall.SIGTERM) // it may have ended
	select {
	case <-p.exited:
	case <-time.After(10 * time.Second):
		p.kill()
	}
}

func (p *process) kill() {
	_ = p.cmd.Process.Kill() // it may have ended
	<-p.exited
}

func (p *process) call(ctx context.Context, method, path, body string, out any) error {
	data, err := p.send(ctx, method, path, body)
	if err != nil || out == nil {
		return err
	}
	return json.Unmarshal(data, out)
}

func (p *process) send(ctx context.Context, method, path, body string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://agent"+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := p.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode/100 != 2 {
		err = fmt.Errorf("%s: %s %s: %s: %s", p.name, method, path, response.Status, data)
	}
	return data, err
}

type status struct {
	Cluster struct {
		Leader        string
		Voters, Alive int
	}
}

// proxyAddresses returns the address of each agent's listener http.
func proxyAddresses(ctx context.Context, agents []*process) (addresses []string, err error) {
	for _, p := range agents {
		var status struct{ Listeners map[string]string }
		if err := p.call(ctx, http.MethodGet, "/v1/status", "", &status); err != nil {
			return nil, err
		}
		addresses = append(addresses, status.Listeners["http"])
	}
	return addresses, nil
}

func agentBinary(ctx context.Context, o options) (string, error) {
	if o.agent != "" {
		return o.agent, nil
	}
	binary := filepath.Join(o.dir, "agent")
	if said, err := exec.CommandContext(ctx, "go", "build", "-o", binary, "grapevine/cli/agent").CombinedOutput(); err != nil {
		return "", fmt.Errorf("go build: %w: %s", err, said)
	}
	return binary, nil
}

func stopAll(processes []*process) {
	for _, p := range processes {
		p.stop()
	}
}

// startProcesses starts a cluster and waits for its leader. After an error, no process is left running.
func startProcesses(ctx context.Context, o options) (processes []*process, err error) {
	defer func() {
		if err != nil {
			stopAll(processes)
		}
	}()
	binary, err := agentBinary(ctx, o)
	if err != nil {
		return nil, err
	}
	var join []string
	for i := 1; i <= o.processes; i++ {
		p, err := startProcess(ctx, o, binary, i, join...)
		if p != nil {
			processes = append(processes, p)
		}
		if err != nil {
			return processes, err
		}
		if i == 1 {
			var token struct{ Token string }
			if err := p.call(ctx, http.MethodPost, "/v1/tokens", `{"role":"voter"}`, &token); err != nil {
				return processes, err
			}
			join = []string{"--join", token.Token}
		}
	}
	err = await(ctx, "all voters", func() bool {
		for _, p := range processes {
			var s status
			if p.call(ctx, http.MethodGet, "/v1/status", "", &s) != nil || s.Cluster.Voters < min(o.processes, 3) || s.Cluster.Alive != o.processes || s.Cluster.Leader == "" {
				return false
			}
		}
		return true
	})
	return processes, err
}

func measureProcesses(ctx context.Context, o options, out io.Writer) error {
	processes, err := startProcesses(ctx, o)
	if err != nil {
		return err
	}
	defer stopAll(processes)
	var s status
	if err := processes[0].call(ctx, http.MethodGet, "/v1/status", "", &s); err != nil {
		return err
	}
	leader, other := processes[0], processes[0]
	for _, p := range processes {
		if p.name == s.Cluster.Leader {
			leader = p
		} else {
			other = p
		}
	}
	fmt.Fprintf(out, "%d processes on disk %s; load average %s\n", o.processes, o.dir, loadAverage())
	ping, err := newPingPong(o.payload)
	if err != nil {
		return err
	}
	defer ping.close()
	random := rand.New(rand.NewPCG(o.seed, 1))
	ways := []*way{
		{what: "through the leader, --wait all", by: leader, wait: "all"},
		{what: "through another node, --wait all", by: other, wait: "all"},
		{what: "through the leader, --wait none", by: leader, wait: "none"},
	}
	for i := range o.writes {
		for _, w := range ways { // alternate, so that a busy moment affects all of them
			if err := w.write(ctx, o.route(random, i)); err != nil {
				return err
			}
			if err := ping.play(); err != nil {
				return err
			}
			// Pause between the writes, because a table is built at most every 20 ms.
			if !sleep.For(ctx, min(o.pause, 30*time.Millisecond)) {
				return ctx.Err()
			}
		}
	}
	for _, w := range ways {
		w.took.print(out, w.what)
	}
	ping.took.print(out, "TCP round trip of the payload")
	return syncs(o, out)
}

type way struct {
	what string
	by   *process
	wait string
	took figures
}

func (w *way) write(ctx context.Context, route string) error {
	began := time.Now()
	var written struct {
		Applied struct{ Nodes, Of int }
	}
	if err := w.by.call(ctx, http.MethodPut, "/v1/kv/gateway/routes/bench?timeout=60s&wait="+w.wait, route, &written); err != nil {
		return err
	}
	w.took = append(w.took, time.Since(began))
	return nil
}

// syncs measures the time of a disk sync, the lower limit for a commit.
func syncs(o options, out io.Writer) error {
	file, err := os.Create(filepath.Join(o.dir, "sync"))
	if err != nil {
		return err
	}
	defer file.Close()
	var took figures
	for range o.writes {
		began := time.Now()
		if _, err := file.Write(make([]byte, 4096)); err != nil {
			return err
		}
		if err := file.Sync(); err != nil {
			return err
		}
		took = append(took, time.Since(began))
	}
	took.print(out, "append and sync 4 KiB")
	return nil
}

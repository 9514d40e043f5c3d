package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// startTimeout is the timeout for each step of the start. On an idle machine, a step takes less than a second.
const startTimeout = 2 * time.Minute

// node is one of the three nodes.
type node struct {
	*process
	name                 string
	proxy, admin, gossip string // host:port
}

type demo struct {
	bin      string // directory of the binaries agent and echo
	out      io.Writer
	moved    []string // a message for each port that is not the usual one
	backends []string // host:port
	echo     *process
	nodes    []*node
	leader   *node
	traffic  *traffic
	died     chan *process // buffered for all processes, because none is restarted before its exit is received
}

// newDemo chooses the ports: the usual ones if they are free.
func newDemo(host, bin string, out io.Writer) (*demo, error) {
	d, p := &demo{bin: bin, out: out}, &ports{host: host}
	var failed []error
	at := func(what string, usual int, networks ...string) string {
		address, err := p.at(what, usual, networks...)
		failed = append(failed, err)
		return address
	}
	for i := 1; i <= 2; i++ {
		d.backends = append(d.backends, at(fmt.Sprintf("backend %d", i), 9000+i, "tcp"))
	}
	for i := 1; i <= 3; i++ {
		name := fmt.Sprintf("edge-%d", i)
		d.nodes = append(d.nodes, &node{
			name:   name,
			proxy:  at("the proxy of "+name, 8080+i, "tcp"),
			admin:  at("the API of "+name, 8500+i, "tcp"),
			gossip: at("the gossip of "+name, 7000+i, "tcp", "udp"),
		})
	}
	if err := errors.Join(append(failed, p.release())...); err != nil {
		return nil, err
	}
	d.moved = p.moved
	d.echo = newProcess("echo", filepath.Join(bin, "echo"), d.backends...)
	for i, n := range d.nodes {
		n.process = newProcess(n.name, filepath.Join(bin, "agent"), "run", "--node", n.name,
			"--data-dir", filepath.Join(folder, n.name), "--http", n.proxy, "--admin", n.admin, "--gossip", n.gossip)
		if i > 0 {
			n.args = append(n.args, "--token-file", tokenFile)
		}
	}
	d.traffic = newTraffic(d.nodes)
	d.died = make(chan *process, 1+len(d.nodes))
	return d, nil
}

// tokenFile contains the join token for edge-2 and edge-3.
var tokenFile = filepath.Join(folder, "token")

// start starts the cluster with the steps that an operator would use.
func (d *demo) start(ctx context.Context) error {
	first := d.nodes[0]
	for _, step := range []func(context.Context) error{
		func(ctx context.Context) error { return d.up(ctx, d.echo, d.backends...) },
		func(ctx context.Context) error { return d.up(ctx, first.process, first.proxy) },
		d.makeToken,
		func(ctx context.Context) error { return d.up(ctx, d.nodes[1].process, d.nodes[1].proxy) },
		func(ctx context.Context) error { return d.up(ctx, d.nodes[2].process, d.nodes[2].proxy) },
		d.awaitVoters,
		d.setDefaults,
		func(ctx context.Context) error { return d.route(ctx, "hello", d.backends...) },
		func(ctx context.Context) error { return d.route(ctx, "orders", d.backends[1]) },
	} {
		ctx, cancel := context.WithTimeout(ctx, startTimeout)
		err := step(ctx)
		cancel()
		if err != nil {
			return err
		}
	}
	d.traffic.begin()
	return nil
}

// up starts a process, and waits until it responds at its addresses.
func (d *demo) up(ctx context.Context, p *process, addresses ...string) error {
	if err := p.start(d.died); err != nil {
		return err
	}
	for _, address := range addresses {
		if err := await(ctx, p, func() bool { return isReady(ctx, address) }); err != nil {
			return fmt.Errorf("%s does not answer at %s: %w", p.name, address, err)
		}
	}
	return nil
}

// isReady reports whether a proxy is ready. A backend responds to every request.
func isReady(ctx context.Context, address string) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/ready", nil)
	if err != nil {
		return false
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return false
	}
	response.Body.Close()
	return response.StatusCode == http.StatusOK
}

func (d *demo) makeToken(ctx context.Context) error {
	token, err := d.agent(ctx, "token", "join", "--quiet")
	if err != nil {
		return err
	}
	return os.WriteFile(tokenFile, token, 0o600)
}

// awaitVoters waits until all three nodes vote, so that any of them can be killed, and stores the leader.
func (d *demo) awaitVoters(ctx context.Context) error {
	return await(ctx, d.nodes[0].process, func() bool {
		text, err := d.agent(ctx, "raft", "list-peers", "--output", "json")
		var peers []struct {
			Node, Role string
			Leader     bool
		}
		if err != nil || json.Unmarshal(text, &peers) != nil {
			return false
		}
		voters := 0
		for _, p := range peers {
			if p.Role == "voter" {
				voters++
			}
			if i := slices.IndexFunc(d.nodes, func(n *node) bool { return n.name == p.Node }); p.Leader && i >= 0 {
				d.leader = d.nodes[i]
			}
		}
		return voters == len(d.nodes) && d.leader != nil
	})
}

func (d *demo) setDefaults(ctx context.Context) error {
	_, err := d.agent(ctx, "config", "set", "gateway/config/defaults", "profile=resilient", "--wait", "all", "--quiet")
	return err
}

func (d *demo) route(ctx context.Context, id string, backends ...string) error {
	value := fmt.Sprintf("path=/%s/{**catch-all},backends=http://%s", id, strings.Join(backends, ",backends=http://"))
	_, err := d.agent(ctx, "config", "set", "gateway/routes/"+id, value, "--wait", "all", "--quiet")
	return err
}

// agent runs a command on edge-1 and returns its output.
func (d *demo) agent(ctx context.Context, args ...string) ([]byte, error) {
	first := d.nodes[0]
	args = append(args, "--addr", "http://"+first.admin, "--timeout", startTimeout.String())
	cmd := exec.CommandContext(ctx, filepath.Join(d.bin, "agent"), args...)
	cmd.Env = environment()
	var complaint strings.Builder
	cmd.Stderr = &complaint
	text, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("agent %s: %w\n%s", strings.Join(args, " "), err, &complaint)
	}
	return text, nil
}

// environment returns the environment of this process, without the settings of other agents.
func environment() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "AGENT_") })
}

// watch reports nodes that exit, and restarts them when the user presses Enter, until ctx ends.
func (d *demo) watch(ctx context.Context, enter <-chan struct{}) {
	for {
		select {
		case p := <-d.died:
			d.say("%s has ended: %s. Enter starts it again.\n", p.name, p.result())
		case <-enter:
			d.startAgain()
		case <-ctx.Done():
			d.say("\n")
			return
		}
	}
}

func (d *demo) processes() []*process {
	all := []*process{d.echo}
	for _, n := range d.nodes {
		all = append(all, n.process)
	}
	return all
}

// holds makes all processes hold the lock of the directory. Call it before start.
func (d *demo) holds(lock *os.File) {
	for _, p := range d.processes() {
		p.lock = lock
	}
}

func (d *demo) startAgain() {
	for _, p := range d.processes() {
		if p.running() {
			continue
		}
		if err := p.start(d.died); err != nil {
			d.say("%s: %v\n", p.name, err)
			continue
		}
		d.say("%s runs again, process %d.\n", p.name, p.pid())
	}
}

// stop stops everything: first the traffic, then one node after the other, so that each can leave cleanly.
func (d *demo) stop() {
	d.traffic.end()
	for _, n := range slices.Backward(d.nodes) {
		n.stop()
	}
	d.echo.stop()
	if d.traffic.began() {
		d.say("%s", d.traffic)
	}
}

func (d *demo) say(format string, args ...any) { fmt.Fprintf(d.out, format, args...) }

//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
)

const (
	idleNodes     = 30
	consulServers = 3
	// idleAfter is how long the new nodes need to open the connections that they keep.
	idleAfter = 75 * time.Second
)

// measureIdle compares the CPU time of idle nodes with that of as many Consul agents, which run at the same time.
func measureIdle(ctx context.Context, f *fleet, out io.Writer) error {
	size := min(f.o.fleet, idleNodes)
	if err := f.growTo(ctx, size); err != nil {
		return err
	}
	consuls, err := startConsul(ctx, f.o, size)
	defer func() {
		for _, p := range consuls {
			p.kill()
		}
	}()
	if err != nil {
		return err
	}
	sleep.For(ctx, idleAfter)
	edges := xslices.Without(f.nodes, func(n *fleetNode) bool { return n.role != "edge" })
	rates, err := cpuRates(ctx, wait(calmPeriod), processesOf(edges), consuls[consulServers:], []*process{f.leader.process})
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "\n| %d idle nodes | ms of CPU time a second |\n|---|--:|\n", size)
	fmt.Fprintf(out, "| the median edge | %.1f |\n| the median client of Consul | %.1f |\n| our leader | %.1f |\n", rates[0], rates[1], rates[2])
	fmt.Fprintf(out, "| edge ÷ client | %.2f |\n", rates[0]/rates[1])
	return nil
}

// startConsul starts a cluster of Consul with its default settings, and waits until all agents are members. The servers come
// first. The caller must stop the result, also after an error.
func startConsul(ctx context.Context, o options, size int) (agents []*process, err error) {
	const first = "10.2.0.1"
	if _, err := exec.LookPath("consul"); err != nil {
		return nil, fmt.Errorf("%w; make servers installs it", err)
	}
	for i := range size {
		name, host := fmt.Sprint("consul-", i+1), fmt.Sprint("10.2.0.", i+1)
		args := []string{"-n", "19", "consul", "agent", "-node", name, "-data-dir", o.dirOf(name), "-bind", host, "-client", host, "-retry-join", first, "-retry-interval", "1s"}
		if i < consulServers {
			args = append(args, "-server", "-bootstrap-expect", fmt.Sprint(consulServers))
		}
		p, err := launch(o, name, "nice", append(args, "-hcl", "disable_update_check = true", "-disable-host-node-id")...)
		if err != nil {
			return agents, err
		}
		agents = append(agents, p)
		sleep.For(ctx, 100*time.Millisecond)
	}
	ctx, cancel := context.WithTimeout(ctx, agreeWithin)
	defer cancel()
	return agents, retry(ctx, func(ctx context.Context) error {
		members, err := exec.CommandContext(ctx, "consul", "members", "-http-addr", first+":8500").CombinedOutput()
		if alive := strings.Count(string(members), " alive "); err == nil && alive != size {
			err = fmt.Errorf("%d of %d agents of Consul are alive", alive, size)
		}
		return err
	})
}

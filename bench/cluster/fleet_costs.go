//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"grapevine/internal/base/peer"
)

// cost is the work of a node.
type cost struct {
	cpu   time.Duration
	dials int // new connections to other nodes
}

// fleetUsage has the costs of the running nodes since their start. Reading the metrics takes CPU time itself, so there are two
// values: from before that, and from afterwards.
type fleetUsage struct {
	at            time.Time
	before, after map[*fleetNode]cost
}

func (f *fleet) usage(ctx context.Context) (fleetUsage, error) {
	u := fleetUsage{at: time.Now(), before: map[*fleetNode]cost{}, after: map[*fleetNode]cost{}}
	running := f.running()
	before, after := make([]cost, len(running)), make([]cost, len(running))
	errs := make([]error, len(running))
	peer.Each(running, maxFleet, func(i int, n *fleetNode) {
		before[i].cpu = n.cpuTime()
		before[i].dials, errs[i] = n.dials(ctx)
		after[i] = cost{n.cpuTime(), before[i].dials}
	})
	for i, n := range running {
		u.before[n], u.after[n] = before[i], after[i]
	}
	return u, errors.Join(errs...)
}

// cpuTime returns 0 if the process has ended, which the call of dials reports.
func (p *process) cpuTime() time.Duration {
	clock := int32(^p.cmd.Process.Pid<<3 | 2) // as clock_getcpuclockid(3) makes it
	var used unix.Timespec
	_ = unix.ClockGettime(clock, &used)
	return time.Duration(used.Nano())
}

func (p *process) dials(ctx context.Context) (int, error) {
	metrics, err := p.send(ctx, http.MethodGet, "/metrics", "")
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(metrics), "\ngrapevine_cluster_dials_total ")
	var dials float64
	if _, err := fmt.Sscan(rest, &dials); err != nil {
		return 0, fmt.Errorf("%s: grapevine_cluster_dials_total: %w", p.name, err)
	}
	return int(dials), nil
}

// since returns the costs of the nodes that run now. None may have been restarted in between.
func (u fleetUsage) since(earlier fleetUsage) map[*fleetNode]cost {
	costs := map[*fleetNode]cost{}
	for n, now := range u.before {
		costs[n] = cost{now.cpu - earlier.after[n].cpu, now.dials - earlier.after[n].dials}
	}
	return costs
}

func totalCost(costs map[*fleetNode]cost) (total cost) {
	for _, c := range costs {
		total.cpu += c.cpu
		total.dials += c.dials
	}
	return total
}

func medianCost(costs map[*fleetNode]cost) cost {
	var cpu figures
	var dials []int
	for _, c := range costs {
		cpu = append(cpu, c.cpu)
		dials = append(dials, c.dials)
	}
	slices.Sort(dials)
	return cost{cpu.at(0.5), dials[(len(dials)-1)/2]}
}

//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"grapevine/internal/base/peer"
	"grapevine/internal/base/sleep"
)

const (
	// checkedNodes is about the most nodes with instances that two cores can run.
	checkedNodes = 100
	// deploysAtOnce is the number of services whose instances are being replaced at a time.
	deploysAtOnce = 2
	// calmAfterDeploy is the time between the end of a deploy and the measurement of what the cluster then costs.
	calmAfterDeploy = time.Minute
)

// measureLimit grows a fleet without instances to its full size.
func measureLimit(ctx context.Context, f *fleet, out io.Writer) error {
	table := newGrowthTable()
	table.add("nodes without instances", "%d", f.o.fleet)
	if _, err := f.growAndMeasure(ctx, table, f.o.fleet); err != nil {
		return err
	}
	table.print(out)
	return nil
}

// measureFullDeploy replaces all instances of a fleet, while its clients use all services.
func measureFullDeploy(ctx context.Context, f *fleet, out io.Writer) error {
	size := min(f.o.fleet, checkedNodes) / groupSize * groupSize
	table := newGrowthTable()
	table.add("nodes with seven checked instances each", "%d", size)
	calm, err := f.growAndMeasure(ctx, table, size)
	if err != nil {
		return err
	}
	f.usedGroups.Store(int64(size / groupSize))
	began, lost := time.Now(), f.lost.Load()
	rate, err := f.cpuRate(ctx, f.deploy)
	if err != nil {
		return err
	}
	const changesPerInstance = 3 // an announcement, a drain and a withdrawal
	took := time.Since(began).Seconds()
	table.add("a deploy of all instances, s", "%.0f", took)
	table.add("a change in it, ms of the median node's CPU time", "%.2f", (rate-calm)*took/float64(changesPerInstance*size*f.each))
	sleep.For(ctx, calmAfterDeploy)
	table.add("lost requests, until a minute later", "%d", f.lost.Load()-lost)
	from, err := f.usage(ctx)
	if err != nil {
		return err
	}
	_, cores, dials, err := f.loadSince(ctx, from)
	if err != nil {
		return err
	}
	table.add("then: cores of all, and new connections a second at each node", "%.2f, %.2f", cores, dials)
	table.print(out)
	return f.disagreement(ctx)
}

// growAndMeasure grows the fleet, and adds what it costs when it is calm. It returns that of the median node.
func (f *fleet) growAndMeasure(ctx context.Context, table *growthTable, size int) (calm float64, err error) {
	began := time.Now()
	if err := f.growTo(ctx, size); err != nil {
		return 0, fmt.Errorf("growing to %d nodes, with %d started: %w", size, len(f.nodes), err)
	}
	table.add("all have joined one by one, and are calm after, s", "%.0f", time.Since(began).Seconds())
	rates, err := cpuRates(ctx, wait(calmPeriod), processesOf(f.nodes), []*process{f.leader.process})
	if err != nil {
		return 0, err
	}
	table.add("calm, ms of CPU time a second: median node / leader", "%.1f / %.1f", rates[0], rates[1])
	return rates[0], f.measureWrite(ctx, table, rates[0])
}

// deploy replaces each instance, and those of one service one after another.
func (f *fleet) deploy(ctx context.Context) error {
	type service struct{ group, slot int }
	var services []service
	for i := range len(f.nodes) / groupSize * f.each {
		services = append(services, service{i / f.each, i % f.each})
	}
	return errors.Join(peer.Map(services, deploysAtOnce, func(s service) error {
		for _, n := range f.nodes[s.group*groupSize:][:groupSize] {
			if err := n.replace(ctx, s.slot); err != nil {
				return fmt.Errorf("%s at %s: %w", serviceName(s.group, s.slot), n.name, err)
			}
		}
		return nil
	})...)
}

// replace starts a new instance, and stops the old one once all gateways serve the new one and have stopped using the old one.
func (n *fleetNode) replace(ctx context.Context, slot int) error {
	ctx, cancel := context.WithTimeout(ctx, agreeWithin)
	defer cancel()
	next, err := n.announce(slot)
	if err != nil {
		return err
	}
	old := n.instances[slot]
	n.instances[slot] = next
	defer old.kill()
	if !sleep.On(ctx, next.Ready()) {
		return errors.New("not all gateways serve the new instance")
	}
	_, err = old.Drain(ctx)
	return err
}

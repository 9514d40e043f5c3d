//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	// togetherNodes is about the most that two cores can start at once.
	togetherNodes = 30
	starveFor     = time.Minute
	// loopsPerCore busy loops leave a few percent of the CPU time to the nodes, which have the lowest priority.
	loopsPerCore = 8
)

// fleetStep is something that happens to a fleet.
type fleetStep struct {
	name string
	// prepare is not measured, and may be nil.
	prepare, play func(context.Context) error
}

// measureTogether prints what it costs if something happens to many nodes at once.
func measureTogether(ctx context.Context, f *fleet, out io.Writer) error {
	size := min(f.o.fleet, togetherNodes)
	for len(f.nodes) < size {
		f.add()
	}
	if err := f.useQuota(ctx); err != nil {
		return err
	}
	fmt.Fprintf(out, "\n| %d nodes; median node / leader | all agree after, s | calm after, s | CPU time, ms | new connections | cores of all when calm |\n|---|--:|--:|--:|--:|--:|\n", size)
	for _, step := range []fleetStep{
		{name: "all join at once", play: f.joinAll},
		{name: "a minute of starvation has ended", prepare: starve, play: f.write},
		{name: "a third dies, with the leader", play: f.killThird},
		{name: "a cold start", prepare: f.killAll, play: f.startAll},
	} {
		if err := f.measure(ctx, step, out); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return nil
}

// measure prints the row of a step. Its costs are those until the fleet is calm.
func (f *fleet) measure(ctx context.Context, step fleetStep, out io.Writer) error {
	if step.prepare != nil {
		if err := step.prepare(ctx); err != nil {
			return err
		}
	}
	began := time.Now()
	agreeing, cancel := context.WithTimeout(ctx, agreeWithin)
	defer cancel()
	before, err := f.usage(agreeing)
	if err != nil {
		return err
	}
	if step.prepare == nil { // otherwise, the nodes have already begun to react
		began = time.Now()
	}
	if err := step.play(agreeing); err != nil {
		return err
	}
	if err := retry(agreeing, f.disagreement); err != nil {
		return err
	}
	agreed := time.Since(began)
	calm, cores, err := f.awaitCalm(ctx)
	if err != nil {
		return fmt.Errorf("all agreed after %.1f s, but %w", agreed.Seconds(), err)
	}
	costs := calm.since(before)
	median, leader := medianCost(costs), costs[f.leader]
	fmt.Fprintf(out, "| %s | %.2f | %.0f | %d / %d | %d / %d | %.2f |\n", step.name, agreed.Seconds(), calm.at.Sub(began).Seconds(),
		median.cpu.Milliseconds(), leader.cpu.Milliseconds(), median.dials, leader.dials, cores)
	return nil
}

func (f *fleet) joinAll(ctx context.Context) error {
	return f.start(ctx, f.nodes[1:], "--join", f.invitation.Token)
}

// killThird leaves the other voters running, so that the quorum survives.
func (f *fleet) killThird(context.Context) error {
	others := slices.DeleteFunc(f.running(), func(n *fleetNode) bool { return n.role == "voter" })
	f.leader.crash()
	for _, n := range others[:len(f.nodes)/3-1] {
		n.crash()
	}
	return nil
}

func (f *fleet) killAll(context.Context) error {
	f.close()
	return nil
}

func (f *fleet) startAll(ctx context.Context) error { return f.start(ctx, f.nodes) }

func starve(ctx context.Context) error {
	var loops sync.WaitGroup
	defer loops.Wait()
	starving, cancel := context.WithTimeout(ctx, starveFor)
	defer cancel()
	for range loopsPerCore * runtime.NumCPU() {
		loop := exec.CommandContext(starving, "sh", "-c", "while :; do :; done")
		loop.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		if err := loop.Start(); err != nil {
			return err
		}
		loops.Go(func() { _ = loop.Wait() }) // it ends by being killed
	}
	<-starving.Done()
	return ctx.Err()
}

//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"grapevine/internal/base/sleep"
)

const (
	starveFor = time.Minute
	// loopsPerCore busy loops leave a few percent of the CPU time to the nodes, which have the lowest priority.
	loopsPerCore = 8
	agreeWithin  = 3 * time.Minute
	calmWithin   = time.Minute
	// A fleet is calm if, for calmFor, the average node opens at most calmDials connections a second, and all nodes together use
	// at most calmShare of the processors.
	calmFor   = 5 * time.Second
	calmDials = 1
	calmShare = 0.75
)

// fleetStep is something that happens to a fleet.
type fleetStep struct {
	name string
	// prepare is not measured, and may be nil.
	prepare, play func(context.Context) error
}

func measureFleet(ctx context.Context, o options, out io.Writer) error {
	if o.fleet < 6 || o.fleet > maxFleet {
		return fmt.Errorf("-fleet %d: must be between 6 and %d", o.fleet, maxFleet)
	}
	f, err := newFleet(ctx, o)
	if err != nil {
		return err
	}
	defer f.close()
	var traffic sync.WaitGroup
	defer traffic.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, n := range f.nodes {
		traffic.Go(func() { n.sendRequests(ctx) })
	}

	fmt.Fprintf(out, "%d nodes on %d cores, load average %s. Pairs are the median node and the leader.\n\n", o.fleet, runtime.NumCPU(), loadAverage())
	fmt.Fprintln(out, "| step | all agree after, s | calm after, s | CPU time, ms | new connections | cores of all when calm |\n|---|--:|--:|--:|--:|--:|")
	for _, step := range []fleetStep{
		{name: "all join at once", prepare: f.configure, play: f.join},
		{name: "a write", play: f.write},
		{name: "a deploy of seven instances", play: f.deploy},
		{name: "a maintenance, on and off", play: f.maintain},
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

// awaitCalm returns the usage at the beginning of the first calm period, and the cores that the nodes used during it.
func (f *fleet) awaitCalm(ctx context.Context) (from fleetUsage, cores float64, err error) {
	deadline := time.Now().Add(calmWithin)
	ctx, cancel := context.WithTimeout(ctx, 2*calmWithin)
	defer cancel()
	if from, err = f.usage(ctx); err != nil {
		return from, 0, err
	}
	for sleep.For(ctx, calmFor) {
		to, err := f.usage(ctx)
		if err != nil {
			return from, 0, err
		}
		total, seconds := totalCost(to.since(from)), to.at.Sub(from.at).Seconds()
		cores = total.cpu.Seconds() / seconds
		dials := float64(total.dials) / seconds / float64(len(f.running()))
		if dials <= calmDials && cores <= calmShare*float64(runtime.NumCPU()) {
			return from, cores, nil
		}
		if to.at.After(deadline) {
			return from, 0, fmt.Errorf("%s later, the nodes use %.2f cores, and each opens %.1f connections a second", calmWithin, cores, dials)
		}
		from = to
	}
	return from, 0, ctx.Err()
}

// retry calls try until it succeeds. When ctx is done, it returns the last error before that.
func retry(ctx context.Context, try func(context.Context) error) error {
	var last error
	for pause := (sleep.Backoff{Least: 10 * time.Millisecond, Most: time.Second}); ; {
		err := try(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() == nil {
			last = err
		}
		if pause.Wait(ctx) != nil {
			return errors.Join(last, ctx.Err())
		}
	}
}

// configure starts the first node, and writes the configuration.
func (f *fleet) configure(ctx context.Context) error {
	first := f.nodes[0]
	if err := first.start(f.o); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, agreeWithin)
	defer cancel()
	err := retry(ctx, func(ctx context.Context) error {
		return first.call(ctx, http.MethodPost, "/v1/tokens", `{"role":"voter"}`, &f.invitation)
	})
	put := func(key, value string) {
		if err == nil {
			err = first.call(ctx, http.MethodPut, "/v1/kv/gateway/"+key+"?wait=none", value, nil)
		}
	}
	for i := range fleetServices {
		put("clusters/"+serviceName(i), `{"health":{"active":{"path":"/health"}}}`)
	}
	put("policies/quota", `{"quota":{"limit":100000000},"by":"all"}`)
	put("policies/shared", `{"limit":600000,"window":"1m","by":"route","scope":"cluster"}`)
	put("routes/limited", `{"path":"/limited","cluster":"`+serviceName(0)+`","limits":{"rate":"shared","secondRate":"quota"}}`)
	return err
}

func (f *fleet) join(ctx context.Context) error {
	for _, n := range f.nodes[1:] {
		if err := n.start(f.o, "--join", f.invitation.Token); err != nil {
			return err
		}
	}
	return f.announceAll(ctx)
}

func (f *fleet) write(ctx context.Context) error {
	route := fmt.Sprintf(`{"path":"/written","respond":{"body":%q}}`, time.Now())
	return retry(ctx, func(ctx context.Context) error {
		return f.nodes[0].call(ctx, http.MethodPut, "/v1/kv/gateway/routes/written?wait=all", route, nil)
	})
}

// deploy replaces one instance after another, each on another node.
func (f *fleet) deploy(ctx context.Context) error {
	for slot := range instancesPerNode {
		n := f.nodes[slot%len(f.nodes)]
		old := n.instances[slot]
		if err := n.announce(slot); err != nil {
			return err
		}
		sleep.On(ctx, n.instances[slot].Ready())
		_, err := old.Drain(ctx)
		old.kill()
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *fleet) maintain(ctx context.Context) error {
	path := "/v1/maintenance/" + serviceName(0) + "?wait=all"
	if err := f.nodes[0].call(ctx, http.MethodPut, path, `{"enabled":true,"hold":"20s"}`, nil); err != nil {
		return err
	}
	return f.nodes[0].call(ctx, http.MethodDelete, path, "", nil)
}

// killThird spares the other voters, so that the quorum survives.
func (f *fleet) killThird(context.Context) error {
	others := slices.DeleteFunc(f.running(), func(n *fleetNode) bool { return n.isVoter })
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

func (f *fleet) startAll(ctx context.Context) error {
	for _, n := range f.nodes {
		if err := n.start(f.o); err != nil {
			return err
		}
	}
	return f.announceAll(ctx)
}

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

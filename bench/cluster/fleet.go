//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/internal/testing/hosttest"
)

const (
	agreeWithin = 3 * time.Minute
	calmWithin  = time.Minute
	// A fleet is calm if, for calmFor, the average node opens at most calmDials connections a second, and all nodes together use
	// at most calmShare of the processors.
	calmFor   = 5 * time.Second
	calmDials = 1
	calmShare = 0.9
)

// fleetWork is what the nodes of a fleet have to do.
type fleetWork int

const (
	noWork       fleetWork = iota
	onlyRequests           // each gets a request a second
	usualWork              // each also has usualInstances
)

// fleetParts each have a fleet of their own.
var fleetParts = map[string]struct {
	work    fleetWork
	measure func(context.Context, *fleet, io.Writer) error
}{
	"idle":      {noWork, measureIdle},
	"limit":     {onlyRequests, measureLimit},
	"deploy":    {usualWork, measureFullDeploy},
	"growth":    {usualWork, measureGrowth},
	"instances": {usualWork, measureManyInstances},
	"together":  {usualWork, measureTogether},
}

// enterFleetNetwork only returns in a network namespace in which all of 10.0.0.0/8 is local. Nodes treat loopback addresses
// specially: for example, they share no health checks of them.
func enterFleetNetwork() error {
	if hosttest.IsInside() {
		ip := exec.Command("ip", "-batch", "-")
		ip.Stdin = strings.NewReader("link set lo up\naddress add 10.0.0.1/8 dev lo\n")
		if said, err := ip.CombinedOutput(); err != nil {
			return fmt.Errorf("ip, from the package iproute2: %w: %s", err, said)
		}
		return nil
	}
	again := hosttest.Again(os.Args[1:])
	again.Stdout, again.Stderr = os.Stdout, os.Stderr
	if err := again.Run(); err != nil {
		return fmt.Errorf("running in a network namespace: %w", err)
	}
	os.Exit(0)
	return nil
}

func measureFleet(ctx context.Context, o options, out io.Writer) (err error) {
	if o.fleet < 10 || o.fleet > maxFleet {
		return fmt.Errorf("-fleet %d: must be between 10 and %d", o.fleet, maxFleet)
	}
	if o.agent, err = agentBinary(ctx, o); err != nil {
		return err
	}
	fmt.Fprintf(out, "%d cores, load average %s\n", runtime.NumCPU(), loadAverage())
	for name := range strings.FieldsSeq(o.parts) {
		part, known := fleetParts[name]
		if !known {
			return fmt.Errorf("-parts: %q is none of %s", name, slices.Sorted(maps.Keys(fleetParts)))
		}
		err := withFleet(ctx, o, part.work, func(f *fleet) error { return part.measure(ctx, f, out) })
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// settle waits until the running nodes agree and are calm.
func (f *fleet) settle(ctx context.Context) error {
	agreeing, cancel := context.WithTimeout(ctx, agreeWithin)
	defer cancel()
	if err := retry(agreeing, f.disagreement); err != nil {
		return err
	}
	_, _, err := f.awaitCalm(ctx)
	return err
}

// awaitCalm returns the usage at the beginning of the first calm period, and the cores that the nodes used during it.
func (f *fleet) awaitCalm(ctx context.Context) (from fleetUsage, cores float64, err error) {
	deadline := time.Now().Add(calmWithin)
	ctx, cancel := context.WithTimeout(ctx, 2*calmWithin)
	defer cancel()
	if from, err = f.usage(ctx); err != nil {
		return from, 0, err
	}
	for {
		to, cores, dials, err := f.loadSince(ctx, from)
		if err != nil {
			return from, 0, err
		}
		if dials <= calmDials && cores <= calmShare*float64(runtime.NumCPU()) {
			return from, cores, nil
		}
		if to.at.After(deadline) {
			return from, 0, fmt.Errorf("%s later, the nodes use %.2f cores, and each opens %.1f connections a second", calmWithin, cores, dials)
		}
		from = to
	}
}

// loadSince waits for calmFor. It returns the usage then, and the load since an earlier one: the cores that all nodes have used,
// and the connections a second that the average node has opened.
func (f *fleet) loadSince(ctx context.Context, from fleetUsage) (to fleetUsage, cores, dials float64, err error) {
	sleep.For(ctx, calmFor)
	if to, err = f.usage(ctx); err != nil {
		return to, 0, 0, err
	}
	total, seconds := totalCost(to.since(from)), to.at.Sub(from.at).Seconds()
	return to, total.cpu.Seconds() / seconds, float64(total.dials) / seconds / float64(len(f.running())), nil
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

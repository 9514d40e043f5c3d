//go:build linux

package wire

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// worker is a connection that has its own goroutine.
type worker interface {
	warmUp() error
	run(end time.Time, stop *atomic.Bool)
	close()
	addTo(sum *tally)
}

// tally is what a worker has measured.
type tally struct {
	result Result
	took   []uint32 // microseconds
}

func (t *tally) addTo(sum *tally) {
	sum.result.Sent += t.result.Sent
	sum.result.OK += t.result.OK
	sum.result.Status += t.result.Status
	sum.result.Broken += t.result.Broken
	sum.result.Refused += t.result.Refused
	sum.result.Closed += t.result.Closed
	sum.took = append(sum.took, t.took...)
}

// runWorkers warms up all workers, runs them for l.Duration, and closes them.
func (l Load) runWorkers(all []worker, stop *atomic.Bool) (Result, error) {
	errs := make([]error, len(all))
	var running sync.WaitGroup
	for i, c := range all {
		defer c.close()
		running.Go(func() { errs[i] = c.warmUp() })
	}
	running.Wait()
	if err := cmp.Or(errs...); err != nil {
		return Result{}, fmt.Errorf("port %d: %w", l.Port, err)
	}
	if l.Warm != nil {
		if err := l.Warm(); err != nil {
			return Result{}, err
		}
	}
	start := time.Now()
	for _, c := range all {
		running.Go(func() { c.run(start.Add(l.Duration), stop) })
	}
	running.Wait()
	sum := tally{result: Result{Seconds: time.Since(start).Seconds()}}
	for _, c := range all {
		c.addTo(&sum)
	}
	sum.result.summarise(sum.took)
	return sum.result, nil
}

// Hold opens l.Conns connections, one after another, and sends one request on each. They stay idle until release is
// called, which must also be done after an error.
func (l Load) Hold(ctx context.Context) (release func(), err error) {
	var all []worker
	for len(all) < l.Conns && err == nil {
		var c worker = newVisitor(l)
		if l.Streams > 0 {
			c = &multiplexer{load: l, deadline: time.Now().Add(endTimeout)}
		}
		all = append(all, c)
		err = cmp.Or(c.warmUp(), ctx.Err())
	}
	return func() {
		for _, c := range all {
			c.close()
		}
	}, err
}

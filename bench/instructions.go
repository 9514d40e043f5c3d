//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
)

// countedRequests is the least number of requests over which instructions are counted. They cause a few garbage collections.
const countedRequests = 30_000

// underCallgrind runs the gateway with a counter of its instructions. Valgrind can't follow the signals that preempt goroutines, and
// the share of event loops would depend on the machine's speed.
var underCallgrind = []string{"env", "GODEBUG=asyncpreemptoff=1", "GRAPEVINE_HTTP1_LOOPS=off", "valgrind", "--tool=callgrind", "--fair-sched=yes", "--callgrind-out-file=callgrind"}

var callgrindTotal = regexp.MustCompile(`(?m)^totals: (\d+)$`)

// compareInstructions counts the instructions of both builds for a work.
func (p *plan) compareInstructions(ctx context.Context, w work) error {
	counts := map[string]float64{}
	for _, which := range p.peers {
		if which.name != oursName && which.name != beforeName {
			continue
		}
		count, err := p.countInstructions(ctx, which, w)
		if err != nil {
			return err
		}
		counts[which.name] = count
	}
	p.run.Instructions[w.name] = counts[beforeName] / counts[oursName]
	return nil
}

// checkBudget counts the instructions that the feature of a counted work adds to a plain request.
func (p *plan) checkBudget(ctx context.Context, w work) (err error) {
	i := slices.IndexFunc(p.peers, func(which peer) bool { return which.name == oursName })
	if i < 0 {
		return fmt.Errorf("%s needs the peer %s", w.name, oursName)
	}
	if p.plainCount == 0 {
		if p.plainCount, err = p.countInstructions(ctx, p.peers[i], plainWork); err != nil {
			return err
		}
	}
	count, err := p.countInstructions(ctx, p.peers[i], w)
	if err == nil {
		p.run.Added[w.name] = count/p.plainCount - 1
	}
	return err
}

// countInstructions returns the instructions that a warm peer runs in user space for one request.
func (p *plan) countInstructions(ctx context.Context, which peer, w work) (count float64, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("counting the instructions of %s for %s: %w", which.name, w.name, err)
		}
	}()
	if _, err := lookPath("valgrind"); err != nil {
		return 0, err
	}
	backend, port, err := p.startBackend(ctx, w)
	if err != nil {
		return 0, err
	}
	defer backend.stop()
	which.counted = true
	r, err := p.start(ctx, which, w, port)
	if err != nil {
		return 0, err
	}
	defer r.stop()
	p.loadOn(ctx, r, w) // lets pools and caches fill
	if err := controlCallgrind(ctx, r, "--zero"); err != nil {
		return 0, err
	}
	requests := 0
	for requests < countedRequests {
		got := p.loadOn(ctx, r, w)
		if got.hasProblem() || got.Failed > 0 || got.Requests == 0 {
			return 0, fmt.Errorf("%d of %d requests failed %s", got.Failed, got.Requests, got.Problem)
		}
		requests += got.Requests
	}
	if err := controlCallgrind(ctx, r, "--dump"); err != nil {
		return 0, err
	}
	profile, err := os.ReadFile(filepath.Join(r.setup.dir, "callgrind.1"))
	if err != nil {
		return 0, err
	}
	total := callgrindTotal.FindSubmatch(profile)
	if total == nil {
		return 0, errors.New("callgrind wrote no total")
	}
	count = float64(number(string(total[1]))) / float64(requests)
	fmt.Fprintf(p.progress, "%s: %s runs %.0f instructions for a request\n", w.name, which.name, count)
	return count, nil
}

func controlCallgrind(ctx context.Context, r *running, option string) error {
	out, err := exec.CommandContext(ctx, "callgrind_control", option, fmt.Sprint(r.process.cmd.Process.Pid)).CombinedOutput()
	if err != nil {
		return fmt.Errorf("callgrind_control %s: %w: %s", option, err, out)
	}
	return nil
}

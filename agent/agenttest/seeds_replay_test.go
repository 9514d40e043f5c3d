package agenttest_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"grapevine/internal/base/sleep"
)

// replay plays the seed in a process of tools/seeds, and prints the nodes' logs and the hash of its events.
func (r *seedRun) replay(t *testing.T) {
	r.replays = true
	cryptotest.SetGlobalRandom(t, uint64(r.seed))
	debug.SetGCPercent(-1)
	runtime.GC() // two collections empty every sync.Pool, whether or not one has run before
	runtime.GC()
	defer func() {
		fmt.Fprint(r.events, r.schedule)
		fmt.Print(r.mergedLogs())
		t.Logf("hash of events: %016x", r.events.Sum64())
	}()
	synctest.Test(t, func(t *testing.T) {
		go collectGarbage(t.Context())
		r.play(t)
	})
}

// collectGarbage collects at fixed times while all other goroutines wait, so that it can't change their order.
func collectGarbage(ctx context.Context) {
	for sleep.For(ctx, 30*time.Second) {
		synctest.Wait()
		runtime.GC()
	}
}

// hashNodes adds the nodes' revisions and traffic to the hash of events. The random number stands for all choices that
// the runtime has made so far.
func (r *seedRun) hashNodes() {
	fmt.Fprintln(r.events, rand.Uint64())
	for _, n := range r.running() {
		fmt.Fprintln(r.events, n.served(), r.cluster.Network.Host(n.IP).Sent())
	}
}

// mergedLogs returns the lines of all nodes, in the order of the times with which they begin.
func (r *seedRun) mergedLogs() string {
	var lines []string
	for _, n := range r.nodes {
		lines = slices.AppendSeq(lines, strings.Lines(n.Log()))
	}
	slices.SortStableFunc(lines, func(a, b string) int {
		a, _, _ = strings.Cut(a, " ")
		b, _, _ = strings.Cut(b, " ")
		return strings.Compare(a, b)
	})
	return strings.Join(lines, "")
}

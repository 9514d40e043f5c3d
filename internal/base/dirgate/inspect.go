package dirgate

import (
	"context"
	"syscall"
	"time"
	"weak"

	"grapevine/internal/base/diskwatch"
)

// Do returns the result of an operation, or ErrHangs after at most diskwatch.HangAfter. The operation has its own goroutine,
// which ends when the file system responds.
func Do[T any](g *Gate, operation func() T) (result T, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), diskwatch.HangAfter)
	defer cancel()
	if g.hangs() || g.Enter(ctx) != nil {
		return result, ErrHangs
	}
	done := make(chan T, 1)
	go func() {
		defer g.Leave()
		done <- operation()
	}()
	probe := time.AfterFunc(5*pollEvery, probeAll)
	defer probe.Stop()
	for ctx.Err() == nil && !g.hangs() {
		select {
		case result = <-done:
			return result, nil
		case <-time.After(pollEvery):
		}
	}
	return result, ErrHangs
}

// probeAll begins an operation on each idle directory. The directories of one file system hang together, and a caller that inspects
// them all would otherwise wait for each in turn.
func probeAll() {
	for g := range allGates {
		if g.running.Load() == 0 && total.Load() < totalLimit && g.tryEnter() {
			go func() {
				defer g.Leave()
				_ = syscall.Statfs(g.path, new(syscall.Statfs_t)) // an error is a response too; stat could be answered from a cache
			}()
		}
	}
}

func allGates(yield func(*Gate) bool) {
	gates.Range(func(_, entry any) bool {
		g := entry.(weak.Pointer[Gate]).Value()
		return g == nil || yield(g)
	})
}

// Hanging returns the paths that hang. It uses no file system.
func Hanging() map[string]bool {
	paths := map[string]bool{}
	for g := range allGates {
		if g.hangs() {
			paths[g.path] = true
		}
	}
	return paths
}

package announcecmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"grapevine/announce"
	"grapevine/internal/base/sleep"
)

// This file drains a service before its command gets the signal to stop. That signal must come before the supervisor kills the command.

const (
	// By default, Kubernetes kills a container after 30 seconds, and Docker after 10.
	drainInKubernetes = 20 * time.Second
	drainInContainer  = 7 * time.Second
	// During a drain, systemd is asked every askEvery to leave the command shutdownTime afterwards.
	askEvery, shutdownTime = 10 * time.Second, time.Minute
)

// containerLimit returns how long a drain may last if the process with an id runs in a container, and otherwise 0.
func containerLimit(pid int, getenv func(string) string) time.Duration {
	switch {
	case getenv("KUBERNETES_SERVICE_HOST") != "":
		return drainInKubernetes
	case pid == 1:
		return drainInContainer
	}
	return 0
}

// drainFirst drains the service. It returns an error if no agent has answered, so that requests may be lost. Streams, silent gateways
// and the limit of --drain only cause a warning.
func (w *wrapper) drainFirst(a *announce.Announcer) error {
	w.resuming.Wait()
	if a == nil {
		return nil
	}
	ctx, cancel := w.drainContext()
	var asking sync.WaitGroup
	asking.Go(func() { // in steps, so that a command which ignores its signal is killed soon after a short drain
		for ok := w.systemd != nil; ok; ok = sleep.For(ctx, askEvery) {
			w.askForTime(askEvery + shutdownTime + w.stopTimeout)
		}
	})
	_, err := a.Drain(ctx)
	cancel()
	asking.Wait()
	_, answered := errors.AsType[*announce.DrainError](err)
	switch {
	case err == nil:
	case answered || a.Err() != nil:
		w.Config.Logger.Warn("not all gateways have confirmed the drain; continuing", "err", err)
	default:
		return w.failed(fmt.Errorf("the service has stopped without a drain, so requests may be lost; next time, stop it while its agent runs: %w", err))
	}
	return nil
}

// drainContext returns the context of a drain. Only --drain is a deadline, because the drain waits that long for subscriptions too.
func (w *wrapper) drainContext() (context.Context, context.CancelFunc) {
	if w.drain > 0 {
		return context.WithTimeout(context.Background(), w.drain)
	}
	ctx, cancel := context.WithCancel(context.Background())
	limit := containerLimit(os.Getpid(), os.Getenv)
	if limit == 0 || w.systemd != nil {
		return ctx, cancel
	}
	timer := time.AfterFunc(limit, cancel)
	return ctx, func() {
		timer.Stop()
		cancel()
	}
}

// askForTime asks systemd not to end the start or stop of the unit for some time from now. It never shortens the unit's own timeout.
func (w *wrapper) askForTime(d time.Duration) {
	if w.systemd != nil {
		_ = w.systemd.Report(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", d.Microseconds())) // the unit's own timeout then applies
	}
}

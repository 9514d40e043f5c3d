package agent

import (
	"context"
	"fmt"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/internal/base/systemd"
)

const (
	// startBound is the longest time that a node waits for its cluster's data before it reports to systemd that it has
	// started. It is less than systemd's default TimeoutStartSec of 90 s, after which systemd would stop the agent.
	startBound = time.Minute
	// startPoll is the interval at which a starting node checks whether it has received its cluster's data.
	startPoll = 50 * time.Millisecond
	// statusEvery is the interval at which the node reports its status to systemd. If systemd has set a time limit for
	// the watchdog, the interval is a quarter of that limit instead.
	statusEvery = 15 * time.Second
	// stopMargin is the time that systemd waits for a shutdown in addition to the time limits of all its steps.
	stopMargin = 10 * time.Second
)

// tell sends a report to systemd, if systemd has started the agent. If several reports in a row fail, only the first
// failure is logged.
func (a *Agent) tell(assignments ...string) {
	err := a.config.Manager.Report(assignments...)
	if again := a.unheard.Swap(err != nil); err != nil && !again {
		a.logger.Warn("can't report to the service manager", "err", err)
	}
}

// supervise reports to systemd that the node has started. Then it regularly reports the node's status until ctx is
// done. As long as the node responds, these reports also reset systemd's watchdog.
func (a *Agent) supervise(ctx context.Context) error {
	var started bool
	if a.config.predecessor() != nil {
		started = a.takeOver(ctx)
	} else {
		started = awaitStart(ctx, a.waiting, func(why string) { a.tell("STATUS=Not ready: " + why) })
	}
	if !started {
		return nil
	}
	a.reloading.Lock() // a reload that follows READY=1 must find announced set, or systemd waits for it in vain
	a.tell("READY=1", "STATUS="+a.statusText())
	a.announced.Store(true)
	a.reloading.Unlock()
	dog := watchdog{parts: a.parts(), logger: a.logger}
	every := statusEvery
	if limit := a.config.Manager.Watchdog(); limit > 0 {
		every = limit / 4
	}
	for sleep.AtMost(ctx, every) {
		report := []string{"STATUS=" + a.statusText()}
		if dog.respond() {
			report = append(report, "WATCHDOG=1")
		}
		a.tell(report...)
	}
	return nil
}

// awaitStart waits until the node has the data of its cluster, but not longer than startBound. The function waiting
// returns the reason to wait, or "" if there is none. awaitStart calls report each time the reason changes. It returns
// false if ctx is done first.
func awaitStart(ctx context.Context, waiting func() string, report func(why string)) bool {
	for began, last := time.Now(), ""; time.Since(began) < startBound; {
		why := waiting()
		if why == "" {
			break
		}
		if why != last {
			report(why)
			last = why
		}
		if !sleep.For(ctx, startPoll) {
			return false
		}
	}
	return true
}

// parts returns the parts of the node that the watchdog checks. If one of them hangs, a restart helps. The store and the
// cluster are not checked: they may wait for disks and other nodes, while the node still serves requests.
func (a *Agent) parts() []*part {
	if a.gateway == nil {
		return nil
	}
	return []*part{
		{name: "connections of clients", check: a.proxy.Ping},
		{name: "route table", check: a.gateway.AwaitTable},
	}
}

// statusText describes the node for `systemctl status`.
func (a *Agent) statusText() string {
	if a.gateway == nil {
		if why := a.outdated(); why != "" {
			return "Not ready: " + why
		}
		return "Running without a gateway"
	}
	if ready, why := a.gateway.Ready(); !ready {
		return "Not ready: " + why
	}
	t := a.gateway.Table()
	return fmt.Sprintf("Serving %d routes at revision %d", t.Len(), t.Rev().Rev)
}

// tellStopping reports that the node is stopping. It also makes systemd wait for the longest time that the shutdown may
// take, even if TimeoutStopSec is shorter.
func (a *Agent) tellStopping(grace time.Duration) {
	longest := grace + a.config.Drain + serversTimeout + leaderTimeout + stopMargin
	a.tell("STOPPING=1", fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", longest.Microseconds()), "STATUS="+a.statusText())
}

// tellReloading reports that the node has started to reload its files. It returns a function that reports the end of the
// reload. The caller holds a.reloading.
func (a *Agent) tellReloading() (done func()) {
	if !a.announced.Load() {
		return func() {} // the READY=1 at the end of a reload would report too early that the node has started
	}
	a.tell("RELOADING=1", systemd.Now())
	return func() { a.tell("READY=1", "STATUS="+a.statusText()) }
}

package gateway

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"strings"
	"time"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/panics"
	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// SetStatic replaces the configuration from files. If it has faults, or removes something that an operator's
// route needs, it returns spec.Faults and changes nothing.
func (g *Gateway) SetStatic(file *spec.File) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.install(file, refuseStaticFaults)
}

// staticFaultRule determines what happens if the static configuration has faults. A new file with faults is
// refused. But if a change of the operators' keys breaks a static route, the change goes live, and that route
// responds with 503.
type staticFaultRule bool

const (
	// refuseStaticFaults keeps the previous table, and returns the faults.
	refuseStaticFaults staticFaultRule = true
	// blockStaticFaults makes the new table live. Static routes with faults respond with 503.
	blockStaticFaults staticFaultRule = false
)

// install builds a table from the static files and the store, and makes it live. The caller must hold g.mu.
func (g *Gateway) install(static *spec.File, rule staticFaultRule) error {
	stored := g.source.View()
	err := g.installView(static, rule, stored, g.view(stored))
	// The values of a canary must not keep this node from serving later revisions. Faults of a new file refuse the file.
	if _, ofFile := errors.AsType[spec.Faults](err); err != nil && !ofFile && g.canary.Withdraw(firstLine(err)) {
		return g.installView(static, rule, stored, g.view(stored))
	}
	return err
}

func firstLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
}

// installView builds a table from the static files and a view, and makes it live. That view is the result of Gateway.view for
// the stored view. The caller must hold g.mu.
func (g *Gateway) installView(static *spec.File, rule staticFaultRule, stored, view kv.View) (err error) {
	g.computing.Lock()
	defer g.computing.Unlock()
	defer func() {
		if cause := recover(); cause != nil {
			panics.Recovered(cause)
			err = fmt.Errorf("compile panicked: %v\n%s", cause, debug.Stack())
		}
	}()
	start := time.Now()
	for _, f := range g.features {
		if f.read != nil {
			f.read(view)
		}
	}
	p := plan.New(g.live, static, view, g.environment())
	if faults := g.faultsOfCanary(p, stored); len(faults) > 0 {
		return fmt.Errorf("a value is invalid there: %s", faults[0].Error())
	}
	if p.IsSame(g.live) && view.Overlay() == g.live.View.Overlay() && !g.renewing {
		g.live = p.InPlaceOf(g.live)
		g.upstreams.ForgetOrphans(g.live)
		g.setLive(view)
		return nil
	}
	if rule == refuseStaticFaults {
		if faults := g.staticFileFaults(p, view); len(faults) > 0 {
			return p.Locate(faults)
		}
	}
	previous := g.table.Load()
	t, changes := g.compile(previous, p)
	t.buildTime = time.Since(start)
	g.saveLastGood(p)
	for _, f := range g.features {
		if f.install != nil {
			f.install(t)
		}
	}
	g.static, g.live = static, p
	g.upstreams.ForgetOrphans(p)
	g.table.Store(t) // the table must be replaced before the resources of the previous table are released
	g.metrics.live(t)
	defer g.setLive(view) // last, so that a write is in effect everywhere on this node when Wait returns
	g.releaseUnused(changes)
	g.upstreams.Isolate(t.IsCanary())
	g.logSwap(previous, t, changes)
	if g.options.OnSwap != nil {
		g.options.OnSwap(t)
	}
	return nil
}

// staticFileFaults returns the faults that prevent the use of a new file: faults in the file itself, and faults that the
// file causes in operators' keys.
func (g *Gateway) staticFileFaults(p *plan.Plan, view kv.View) spec.Faults {
	faults := p.StaticFaults()
	if g.live == nil || len(faults) > 0 {
		return faults
	}
	before := plan.New(g.live, g.static, view, g.environment())
	return plan.Worsened(before, p, func(string) bool { return false })
}

// logSwap logs that a new table is live, and the faults of changed keys.
func (g *Gateway) logSwap(previous, t *Table, changes *tableChanges) {
	var from kv.Rev
	var before *plan.Plan
	if previous != nil {
		from, before = previous.Rev(), previous.plan
	}
	quarantined := t.quarantined()
	level := slog.LevelInfo
	switch {
	case previous != nil && t.hash == previous.hash: // both tables are equivalent, for example because only an unused key has changed
		level = slog.LevelDebug
	case from == t.Rev() && changes.added+changes.removed == 0: // only instances have changed
		level = slog.LevelDebug
	case quarantined > 0:
		level = slog.LevelWarn
	}
	g.logger.Log(context.Background(), level, "table is live", "from", from.String(), "to", t.Rev().String(), "routes", t.routes.Len(),
		"added", changes.added, "removed", changes.removed, "quarantined", quarantined, "hash", t.hash, "took", t.buildTime.String())
	for c := range t.plan.Since(before) {
		if c.Now == nil {
			continue
		}
		if c.Now.Service != nil {
			g.logService(c)
			continue
		}
		for _, f := range c.Now.Faults {
			g.logger.Warn("key is quarantined", "key", f.Key, "field", f.Field, "problem", f.Problem)
		}
	}
}

// setLive records the view of the live table, and wakes the goroutines that wait for it.
func (g *Gateway) setLive(view kv.View) {
	g.served.Store(&view)
	g.swapped.Notify()
}

// Wait waits until the live table includes revision rev, and Options.OnSwap has returned for it. If ctx ends first,
// Wait returns ctx's error.
func (g *Gateway) Wait(ctx context.Context, rev kv.Rev) error {
	return sleep.Until(ctx, g.swapped.Next, func() bool {
		view := g.served.Load()
		return view != nil && view.Rev().Compare(rev) >= 0
	})
}

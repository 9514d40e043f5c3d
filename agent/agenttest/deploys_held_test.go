package agenttest_test

import (
	"context"
	"slices"
	"strings"
	"time"
)

const shopHold = 30 * time.Second

// heldRequest waits in a maintenance across steps.
type heldRequest struct {
	shopRequest
	definition *shopVersion // the one that it has matched
	until      time.Time
	answer     chan string
	cancel     context.CancelFunc
}

// ask gives up on a request that a maintenance holds, and returns the answer that it would get in the end.
func (d *deploys) ask(q shopRequest) string {
	if !d.holds {
		return q.ask(d.t.Context())
	}
	ctx, cancel := context.WithCancel(d.t.Context())
	defer cancel()
	waits := time.AfterFunc(20*time.Millisecond, cancel)
	got := q.ask(ctx)
	if !waits.Stop() {
		return "maintenance"
	}
	return got
}

// holdRequests leaves a request waiting on each node that never restarts.
func (d *deploys) holdRequests() {
	for _, n := range d.Nodes[:2] {
		q := shopRequest{n, "a.test", "/shop/new/x"}
		if !d.holds || d.kept == nil || d.ask(q) != "maintenance" {
			continue
		}
		ctx, cancel := context.WithCancel(d.t.Context())
		h := &heldRequest{q, d.kept, time.Now().Add(shopHold), make(chan string, 1), cancel}
		go func() { h.answer <- q.ask(ctx) }()
		d.held = append(d.held, h)
	}
}

// checkHeld checks the waiting requests after an action. It ends them if the maintenance is over.
func (d *deploys) checkHeld() {
	elected := d.elected()
	d.held = slices.DeleteFunc(d.held, func(h *heldRequest) bool {
		if d.maintained && len(h.answer) == 0 {
			return false
		}
		h.cancel()
		got := <-h.answer
		isOver := !time.Now().Before(h.until)
		var broken string
		switch {
		case d.maintained && (!isOver || got != "maintenance"):
			broken = "a request must wait for the whole hold, and then get the maintenance's answer"
		case d.has(func(i *shopInstance) bool { return i.id == got && !d.mayServe(i, elected, h.shopRequest) }):
			broken = "the instance must not get the request"
		case !isOver && h.definition == elected && d.mustServe(elected, h.shopRequest) == "shop/" && !strings.HasPrefix(got, "shop/"):
			broken = "a healthy instance could serve the request"
		}
		d.t.Logf("a held request for version %s on %s has the answer %q", h.definition.Version, h.node.Name, got)
		if broken != "" {
			d.t.Fatalf("%s\n%s", broken, d)
		}
		return true
	})
}

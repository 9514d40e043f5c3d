package usageservice

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/agent/operation"
	"grapevine/agent/service"
	"grapevine/gateway/limit/usage"
	"grapevine/internal/base/peer"
)

// Read-only edges enforce quotas too, and are believed about their own requests.
var (
	callQuotaReport = peer.Post[usage.Report, peer.None]("/node/quotas").Within(timeout).ToReadOnly().FromReadOnly()
	callQuotaPage   = peer.Post[usage.Query, usage.Page]("/node/quotas/page").Within(timeout).ToReadOnly().FromReadOnly()
)

const (
	// flushTimeout is how long a node that stops waits until the others have its last counts.
	flushTimeout = 2 * time.Second
	// gatherTimeout is how long a reset waits for the last counts of the others.
	gatherTimeout = time.Second
)

// Service returns the service for the quotas of a node with a gateway. If file is empty, the counts are only in memory.
func (c *Counts) Service(file string) service.Service {
	n, quotas := c.node, c.own
	link := c.link()
	quotas.Node = n.ID
	quotas.DoubtDate()
	if file != "" {
		if err := quotas.Load(file); err != nil {
			n.Logger.Error("can't read the saved counts of quotas; only those that other nodes know remain", "err", err)
		}
	}
	callQuotaReport.Serve(n.Router, func(ctx context.Context, r usage.Report) (peer.None, error) {
		r.ReadOnly = peer.CallerIsReadOnly(ctx)
		return peer.None{}, quotas.Receive(r)
	})
	callQuotaPage.Serve(n.Router, func(_ context.Context, q usage.Query) (usage.Page, error) { return quotas.Page(q) })
	return service.Service{
		Alarms: quotas.Alarms,
		Run: func(ctx context.Context) error {
			var workers sync.WaitGroup
			if file != "" {
				workers.Go(func() { quotas.Keep(ctx, file, n.Logger) })
			}
			workers.Go(func() { quotas.AwaitDate(ctx, func() usage.Certainty { return certaintyOf(n) }) })
			if n.Peers != nil {
				workers.Go(func() { quotas.Exchange(ctx, link, n.Logger) })
				workers.Go(func() { quotas.Reconcile(ctx, link) })
			}
			quotas.Expire(ctx, n.Passed)
			workers.Wait()
			return nil
		},
		HandOver: func() {
			ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
			defer cancel()
			quotas.EndDoubt() // the node may never return
			quotas.Flush(ctx)
		},
		Metrics: []prometheus.Collector{service.Gauge("grapevine_quota_callers",
			"Callers that quotas have counted in the current month or day, whichever has more. From 500,000 on, new callers receive 503.",
			func() float64 { return float64(quotas.Callers()) })},
	}
}

func certaintyOf(n *service.Node) usage.Certainty {
	if !n.KnowsTime() {
		return usage.UnknownTime
	}
	if n.Peers == nil {
		return usage.OwnTime
	}
	certainty := usage.UndisputedTime
	for m := range n.Peers.Members() {
		facts, _ := n.Peers.Facts(m.ID)
		switch {
		case m.Self || !m.Alive:
		case m.Voter:
			return usage.SharedTime
		case facts.ClockSkew.Abs() > time.Hour:
			certainty = usage.OwnTime
		}
	}
	return certainty
}

// quotaLink implements usage.Link for quotas.
type quotaLink struct{ Link }

func (l quotaLink) Report(ctx context.Context, node string, r usage.Report) error {
	_, err := callQuotaReport.Ask(ctx, l.Peers, node, r)
	return err
}

func (l quotaLink) Fetch(ctx context.Context, node string, q usage.Query) (usage.Page, error) {
	page, readOnly, err := callQuotaPage.AskAny(ctx, l.Peers, node, q)
	page.ReadOnly = readOnly
	return page, err
}

// Reset resets the quotas of a consumer, and waits until all living nodes know of it or ctx is done. It returns the number of
// requests that no longer count.
func (c *Counts) Reset(ctx context.Context, consumer string) (forgiven int64, applied operation.Applied) {
	began := time.Now()
	n, quotas := c.node, c.own
	link := c.link()
	others, _, _ := c.gateways()
	gathering, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	peer.Each(others, peer.AllNodes, func(_ int, id string) { // requests that are not reported yet must be forgiven too
		if page, err := link.Fetch(gathering, id, usage.Query{Consumer: consumer}); err == nil {
			_ = quotas.Receive(usage.Report{Counts: page.Counts}) // without it, the consumer loses a few requests
		}
	})
	forgiven, report := quotas.Reset(consumer)
	reached := map[string]bool{n.ID: true}
	for i, err := range peer.Map(others, peer.AllNodes, func(id string) error { return link.Report(ctx, id, report) }) {
		reached[others[i]] = err == nil
	}
	r := peer.Receipt{Nodes: 1, Of: 1}
	if n.Peers != nil {
		r = peer.Wait{
			Gateways: n.Peers.Gateways, Absent: n.Peers.Absent,
			Progress: func(map[string]string) (peer.Confirmed, <-chan struct{}) {
				return func(id string) (time.Time, bool) { return time.Time{}, reached[id] }, nil
			},
			Enough: func(peer.Receipt) bool { return true }, // the others learn of it with later reports
		}.Run(ctx)
	}
	return forgiven, operation.Applied{Nodes: r.Nodes, Of: r.Of, Missing: r.Missing, Unreachable: r.Unreachable, Ms: time.Since(began).Milliseconds()}
}

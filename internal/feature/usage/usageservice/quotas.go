package usageservice

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/internal/feature/usage"
	"grapevine/internal/operation"
	"grapevine/internal/peer"
	"grapevine/internal/service"
)

// QuotasName is the name of the service for quotas.
const QuotasName = "quotas"

// Nodes serve these calls from feature level 3. Read-only edges enforce quotas too, and are believed about their own requests.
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

// NewQuotas returns the service for quotas. If file is empty, the counts are only in memory.
func NewQuotas(n *service.Node, file string) service.Service {
	quotas, link := n.Gateway.Usage().Quotas, quotaLink{Link{n.ID, n.Peers}}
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
		Name: QuotasName, Alarms: quotas.Alarms,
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
		Metrics: []prometheus.Collector{prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "grapevine_quota_callers",
			Help: "Callers that quotas have counted in the current month or day, whichever has more. From 500,000 on, new callers receive 503.",
		}, func() float64 { return float64(quotas.Callers()) })},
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
func Reset(ctx context.Context, n *service.Node, consumer string) (forgiven int64, applied operation.Applied) {
	began := time.Now()
	quotas, link := n.Gateway.Usage().Quotas, quotaLink{Link{n.ID, n.Peers}}
	var names map[string]string
	if n.Peers != nil {
		names, _ = n.Peers.Gateways()
		applied.Unreachable, _ = n.Peers.Absent()
	}
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(names)), func(id string) bool { return id == n.ID })
	gathering, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	peer.Each(others, peer.AllNodes, func(_ int, id string) { // requests that are not reported yet must be forgiven too
		if page, err := link.Fetch(gathering, id, usage.Query{Consumer: consumer}); err == nil {
			_ = quotas.Receive(usage.Report{Counts: page.Counts}) // without it, the consumer loses a few requests
		}
	})
	forgiven, report := quotas.Reset(consumer)
	applied.Nodes = 1
	for i, err := range peer.Map(others, peer.AllNodes, func(id string) error { return link.Report(ctx, id, report) }) {
		if err == nil {
			applied.Nodes++
		} else {
			applied.Missing = append(applied.Missing, names[others[i]])
		}
	}
	applied.Of, applied.Ms = 1+len(others), time.Since(began).Milliseconds()
	return forgiven, applied
}

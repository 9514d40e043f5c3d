package api

import (
	"grapevine/gateway"
	"grapevine/kv"
)

// This file lists the features that declare their own operations, and has the exported names of their documents.

// newHost returns what the handlers of features may use of a.
func newHost(a *API) *host {
	return &host{
		logger: a.Logger, name: func() string { return a.Node().Name }, now: a.Now, view: func() kv.View { return a.Store.View() }, table: a.table,
		gateways: a.gateways, closing: a.closing, waitBound: a.WaitBound, clocksAhead: a.ClocksAhead, lowestLevel: a.LowestLevel, readable: a.Readable,
		catchUp: func(c *call) error { return a.within(c, a.Cluster.Read) }, requestedView: a.view, timeToStore: a.timeToStore, propose: a.propose,
		write: func(c *call, t kv.Txn) (writeResult, error) {
			w, err := a.write(c, t)
			return w.writeResult, err
		},
		await: func(c *call, rev kv.Rev, share Share) Applied {
			w := keyWrite{writeResult: writeResult{result: kv.Result{Rev: rev}, applied: a.unapplied()}}
			if share != Nobody {
				a.await(c, &w, share)
			}
			return w.applied
		},
	}
}

// table returns the live table, or nil if the node runs no gateway.
func (a *API) table() *gateway.Table {
	if a.Gateway == nil {
		return nil
	}
	return a.Gateway.Table()
}

func (a *API) gateways() (nodes []gatewayState) {
	for _, m := range byAddress(a.Cluster.Members()) {
		if m.Status != StatusLeft && !m.NoGateway {
			nodes = append(nodes, gatewayState{m.ID, m.Node, m.Status, m.Status == StatusAlive})
		}
	}
	return nodes
}

package review

import (
	"context"
	"sync"

	"grapevine/agent/service"
	"grapevine/agent/service/gatewaynode"
	"grapevine/gateway/spec"
	"grapevine/internal/base/notify"
	"grapevine/internal/base/peer"
	"grapevine/kv"
)

var call = peer.Post[Request, Response]("/node/review").ToReadOnly()

// NewOthers returns the Others of a node, or nil if the node is in no cluster.
func NewOthers(n *gatewaynode.Node) *Others {
	if n.Peers == nil {
		return nil
	}
	ask := func(ctx context.Context, node kv.OwnerID, q Request) (Response, error) {
		return call.Ask(ctx, n.Peers, string(node), q)
	}
	return &Others{ID: kv.OwnerID(n.ID), NoGateway: n.Gateway == nil, Ask: ask, Departed: new(Departures), Removed: n.Peers.Removed, Gateways: func() map[kv.OwnerID]string {
		names := map[kv.OwnerID]string{}
		nodes, _ := n.Peers.Gateways()
		for id, name := range nodes {
			names[kv.OwnerID(id)] = name
		}
		return names
	}}
}

// Service returns the service that publishes the digest of this node's files, and answers the other nodes' requests for a review.
// On a node without a gateway, it only remembers the files of the others. o may be nil.
func (o *Others) Service(n *gatewaynode.Node) service.Service {
	if o == nil {
		return service.Service{}
	}
	call.Serve(n.Router, func(ctx context.Context, q Request) (Response, error) {
		return Of(n.Gateway).Answer(ctx, n.Store.View(), q)
	})
	swapped := make(chan struct{}, 1)
	return service.Service{
		Run: func(ctx context.Context) error {
			var following sync.WaitGroup
			defer following.Wait()
			ctx, stop := context.WithCancel(ctx)
			defer stop()
			following.Go(func() { o.Departed.Run(ctx, n.Store) })
			return tellFiles(ctx, n, swapped)
		},
		OnSwap: func() { notify.Wake(swapped) },
	}
}

// tellFiles publishes the digest of the node's files, and updates it after each reload, until ctx is done. swapped signals a new
// route table.
func tellFiles(ctx context.Context, n *gatewaynode.Node, swapped <-chan struct{}) error {
	own, err := n.Store.Own(kv.OwnerID(n.ID))
	if err != nil {
		return err
	}
	key := kv.Key(FilesPrefix + n.ID)
	for told := (*spec.File)(nil); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-swapped:
		}
		file := n.Gateway.Table().Static()
		if file == told {
			continue
		}
		told = file
		if digest := Digest(file); digest == "" {
			err = own.Withdraw(key)
		} else {
			err = own.Put(key, []byte(digest))
		}
		if err != nil {
			n.Logger.Error("can't tell other nodes about the files: their writes are not compared with them", "err", err)
		}
	}
}

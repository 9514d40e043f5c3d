package services

import (
	"context"
	"sync"

	"grapevine/agent/internal/calls"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/review"
	"grapevine/internal/peer"
	"grapevine/kv"
)

func (s *Set) reviewer() review.Node { return review.Of(s.gateway) }

// OtherFiles returns the way to the nodes with other files, or nil if the node is in no cluster.
func (s *Set) OtherFiles() *review.Others {
	if s.cluster == nil {
		return nil
	}
	return &review.Others{ID: kv.OwnerID(s.o.ID), Ask: s.cluster.AskReview, Departed: &s.departed, Gateways: func() map[kv.OwnerID]string {
		names := map[kv.OwnerID]string{}
		nodes, _ := s.cluster.Gateways()
		for _, node := range nodes {
			names[kv.OwnerID(node.ID)] = node.Name
		}
		return names
	}}
}

// reviewService tells other nodes which files this one has, and what a write would do together with them. A node without a
// gateway has no table, and only remembers the files of the others.
func (s *Set) reviewService() service {
	if s.cluster == nil {
		return service{}
	}
	swapped := make(chan struct{}, 1)
	return service{
		run: func(ctx context.Context) error {
			var following sync.WaitGroup
			defer following.Wait()
			ctx, stop := context.WithCancel(ctx)
			defer stop()
			following.Go(func() { s.departed.Follow(ctx, s.o.Store) })
			return s.tellFiles(ctx, swapped)
		},
		onTable: func(*gateway.Table) {
			select {
			case swapped <- struct{}{}:
			default:
			}
		},
		register: func(r *peer.Router) {
			calls.Review.Register(r, func(_ context.Context, q review.Question) (review.Answer, error) {
				return s.reviewer().Answer(s.o.Store.View(), q)
			})
		},
	}
}

// tellFiles keeps the digest of the node's files up to date, until ctx is done.
func (s *Set) tellFiles(ctx context.Context, swapped <-chan struct{}) error {
	own, err := s.o.Store.Own(kv.OwnerID(s.o.ID))
	if err != nil {
		return err
	}
	key := kv.Key(review.FilesPrefix + s.o.ID)
	for told := (*spec.File)(nil); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-swapped:
		}
		file := s.gateway.Table().Static()
		if file == told {
			continue
		}
		told = file
		if digest := review.Digest(file); digest == "" {
			err = own.Withdraw(key)
		} else {
			err = own.Put(key, []byte(digest))
		}
		if err != nil {
			s.o.Logger.Error("can't tell other nodes about the files: their writes are not compared with them", "err", err)
		}
	}
}

package services

import (
	"context"

	"grapevine/gateway"
)

// revisionService tells the other nodes which revision this one serves.
func (s *Set) revisionService() service {
	switch {
	case s.cluster == nil:
		return service{}
	case s.gateway != nil:
		return service{onTable: func(t *gateway.Table) {
			if t.IsCanary() {
				s.cluster.ServedCanary(t.Rev(), t.OperatorHash())
			} else {
				s.cluster.Served(t.Rev(), t.OperatorHash())
			}
		}}
	}
	return service{run: func(ctx context.Context) error {
		for ctx.Err() == nil {
			changed := s.o.Store.Changed()
			s.cluster.Served(s.o.Store.View().Rev(), "")
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
		return nil
	}}
}

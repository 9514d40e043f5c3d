package wiring

import (
	"context"

	"grapevine/agent/service"
	"grapevine/internal/base/sleep"
)

// revisionService tells the other nodes which revision this one serves.
func (s *Set) revisionService() service.Service {
	switch {
	case s.cluster == nil:
		return service.Service{}
	case s.Gateway != nil:
		return service.Service{OnSwap: func() {
			if t := s.Gateway.Table(); t.IsCanary() {
				s.cluster.ServedCanary(t.Rev(), t.OperatorHash())
			} else {
				s.cluster.Served(t.Rev(), t.OperatorHash())
			}
		}}
	}
	return service.Service{Run: func(ctx context.Context) error {
		for ctx.Err() == nil {
			changed := s.Store.Changed()
			s.cluster.Served(s.Store.View().Rev(), "")
			sleep.On(ctx, changed)
		}
		return nil
	}}
}

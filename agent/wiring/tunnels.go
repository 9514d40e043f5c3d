package wiring

import (
	"context"
	"errors"
	"net"

	"grapevine/kv"
)

// onlyHTTP2 is called by the gateway's dials, so the gateway has a table.
func (s *Set) onlyHTTP2(instance kv.Key) bool { return s.Gateway.Table().OnlyHTTP2(instance) }

func (s *Set) dialRelay(ctx context.Context, node string) (net.Conn, error) {
	if !s.started.Load() || s.cluster == nil { // health checks begin with the first table
		return nil, errors.New("this node is in no cluster")
	}
	return s.cluster.DialRelay(ctx, node)
}

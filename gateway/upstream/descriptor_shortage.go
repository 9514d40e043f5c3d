package upstream

import (
	"cmp"
	"context"
	"errors"
	"net"
	"time"

	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/overload/shortage"
	"grapevine/gateway/tunnel"
	"grapevine/gateway/upstream/health"
	"grapevine/internal/base/clock"
)

func isOwnShortage(err error) bool {
	return failure.PhaseOf(err) == exchange.PhaseConnect && shortage.Is(err)
}

// relieved returns a dial of p to which idle connections give way.
func (r *Registry) relieved(p *poolClient, dial health.Dial) health.Dial {
	return func(ctx context.Context) (conn net.Conn, err error) {
		err = r.Reserve.Retry(ctx, func() error {
			conn, err = dial(ctx)
			if shortage.Is(err) {
				p.attempts.shortAt.Store(int32(clock.Elapsed()/time.Second) + 1)
			}
			return err
		})
		return conn, err
	}
}

// afterShortage replaces the connect timeout of an attempt during which a dial lacked a descriptor. With HTTP/2, requests
// share a dial, and may give up before it reports the cause.
func (p *poolClient) afterShortage(err error, start time.Duration) error {
	attempt, ok := errors.AsType[*exchange.AttemptError](err)
	timedOut := ok && attempt.Phase == exchange.PhaseConnect && errors.Is(err, exchange.ErrTimeout)
	shortAt := time.Duration(p.attempts.shortAt.Load()) * time.Second
	if !timedOut || shortAt == 0 || shortAt <= start {
		return err
	}
	return &exchange.AttemptError{Phase: attempt.Phase, Destination: attempt.Destination, Err: shortage.ErrTimeout}
}

// relievedTunnels is Registry.relieved for tunnels. The agent accepts their connections, so a shortage would look like an
// instance that doesn't connect.
type relievedTunnels struct {
	registry *Registry
	client   *poolClient
}

func (t relievedTunnels) Dial(ctx context.Context, instance string, protocol tunnel.Protocol) (net.Conn, context.Context, error) {
	tunnels := t.registry.o.Tunnels
	if tunnels == nil {
		return nil, nil, tunnel.ErrNoDialer
	}
	var current context.Context
	dial := t.registry.relieved(t.client, func(ctx context.Context) (conn net.Conn, err error) {
		if err := shortage.Check(); err != nil {
			return nil, err
		}
		conn, current, err = tunnels.Dial(ctx, instance, protocol)
		if err != nil {
			return nil, cmp.Or(shortage.Check(), err)
		}
		return conn, nil
	})
	conn, err := dial(ctx)
	return conn, current, err
}

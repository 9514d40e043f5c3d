package api_test

import (
	"context"
	"testing"
	"time"

	"grapevine/gateway/restart"
)

func restartsWith(body string, err error) contract {
	c := contract{send: func(n *node) reply { return n.socket.do("POST", "/v1/restart", body) }}
	return c.with(func(s *setup) {
		s.Restart = func(context.Context, time.Duration) (restart.Restarted, error) { return restart.Restarted{}, err }
	})
}

func TestRestartNeedsTheSocket(t *testing.T) {
	n := startNode(t, restartsWith("{}", nil).setup)
	problem(t, n.tcp.do("POST", "/v1/restart", "{}"), 403, "denied")
}

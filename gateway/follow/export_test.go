package follow

import (
	"bytes"
	"context"
	"net"

	"grapevine/internal/base/reach"
	"grapevine/internal/base/sse"
	"grapevine/kv"
)

// Silence is the maximum time without data from an agent.
const Silence = idleTimeout

// Dial replaces the function that connects to the agent.
func (s *Source) Dial(dial func(context.Context) (net.Conn, error)) {
	s.dial = func(ctx context.Context, _ reach.Address) (net.Conn, error) { return dial(ctx) }
}

// Tell applies a stream to a mirror until the stream ends.
func Tell(mirror *kv.Mirror, raw []byte) error {
	told := stream{mirror: mirror}
	for e, err := range sse.Events(bytes.NewReader(raw)) {
		if err == nil {
			err = told.process(e)
		}
		if err != nil {
			return err
		}
	}
	return errClosed
}

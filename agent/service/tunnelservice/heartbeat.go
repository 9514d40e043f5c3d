package tunnelservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/net/http2"

	"grapevine/gateway/tunnel"
)

// Heartbeats are HTTP/2 PING frames, which every server answers by itself. They have their own connection, so that
// they never wait behind a large body.

const (
	// HeartbeatEvery is the pause between two heartbeats.
	HeartbeatEvery = 2 * time.Second
	// heartbeatTimeout is how long an instance may take to answer a heartbeat, or to open the connection for them.
	heartbeatTimeout = 8 * time.Second
	// A round-trip time is sent to other nodes again if it has changed by half and by at least publishChange. This happens
	// at most once in publishEvery.
	publishChange = 5 * time.Millisecond
	publishEvery  = time.Minute
	// maxFrame is the default maximum size of a frame (RFC 9113 §4.2).
	maxFrame = 16 << 10
)

// monitor sends heartbeats until they fail or the tunnel has finished. Then it ends the lease.
func (t *Tunnel) monitor() {
	ctx, cancel := context.WithTimeout(context.Background(), heartbeatTimeout)
	defer cancel()
	c, err := t.dial(ctx, purpose{Protocol: tunnel.HTTP2})
	if err != nil {
		t.lease.Lose(fmt.Sprintf("the instance has not opened a connection within %v of the dial event", heartbeatTimeout))
		return
	}
	defer c.Close()
	t.hub.mu.Lock()
	t.heartbeat = c
	t.finishIfIdle()
	t.hub.mu.Unlock()
	if err := t.ping(c); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.lease.Lose("the connection for heartbeats has ended: " + err.Error())
		return
	}
	t.lease.Lose(fmt.Sprintf("the instance has not answered a heartbeat within %v", heartbeatTimeout))
	t.abort()
}

// ping sends heartbeats on c until one fails, and returns the error.
func (t *Tunnel) ping(c net.Conn) error {
	frames := http2.NewFramer(c, c)
	frames.SetMaxReadFrameSize(maxFrame)
	if _, err := io.WriteString(c, http2.ClientPreface); err != nil {
		return err
	}
	if err := frames.WriteSettings(); err != nil {
		return err
	}
	for {
		sent := time.Now()
		_ = c.SetDeadline(sent.Add(heartbeatTimeout)) // only fails if c is closed
		if err := frames.WritePing(false, [8]byte{}); err != nil {
			return err
		}
		if err := awaitAck(frames); err != nil {
			return err
		}
		t.recordHeartbeat(time.Since(sent))
		select {
		case <-time.After(HeartbeatEvery):
		case <-c.(*conn).closed:
			return net.ErrClosed
		}
	}
}

// awaitAck reads frames up to the response to a PING, and answers those that require it.
func awaitAck(frames *http2.Framer) error {
	for {
		frame, err := frames.ReadFrame()
		switch f := frame.(type) {
		case *http2.PingFrame:
			if f.IsAck() {
				return nil
			}
			err = frames.WritePing(true, f.Data)
		case *http2.SettingsFrame:
			if !f.IsAck() {
				err = frames.WriteSettingsAck()
			}
		case *http2.GoAwayFrame:
			err = errors.New("the instance has sent GOAWAY")
		}
		if err != nil {
			return err
		}
	}
}

func (t *Tunnel) recordHeartbeat(took time.Duration) {
	t.hub.mu.Lock()
	defer t.hub.mu.Unlock()
	t.lastHeartbeat = time.Now().UTC().Truncate(time.Millisecond)
	t.roundTrip = (3*cmp.Or(t.roundTrip, took) + took) / 4
	known := t.record.RoundTrip
	changed := (t.roundTrip - known).Abs() > max(publishChange, known/2)
	if (t.published.IsZero() || changed && time.Since(t.published) > publishEvery) && t.ownsKey() {
		t.record.RoundTrip, t.published = t.roundTrip, time.Now()
		_ = t.publish() // the key exists, so no limit applies
	}
}

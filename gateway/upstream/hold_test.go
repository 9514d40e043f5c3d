package upstream

import (
	"context"
	"net"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
)

// crashing is an upstream that resets its first request after a delay. It then refuses connections until it has restarted.
type crashing struct {
	*delayed     // responds after the restart
	crashesAfter time.Duration
	restartTakes time.Duration
	crashed      time.Time
}

func (c *crashing) isDown() bool { return time.Since(c.crashed) < c.restartTakes }

// dial is for the health check that follows a refused connection.
func (c *crashing) dial(context.Context) (net.Conn, error) {
	if c.isDown() {
		return nil, syscall.ECONNREFUSED
	}
	conn, _ := net.Pipe()
	return conn, nil
}

func (c *crashing) RoundTrip(x *exchange.Exchange, b bounds) error {
	if c.crashed.IsZero() {
		time.Sleep(c.crashesAfter)
		c.crashed = time.Now()
		return &exchange.AttemptError{Phase: exchange.PhaseExchange, Err: syscall.ECONNRESET}
	}
	if c.isDown() {
		return &exchange.AttemptError{Phase: exchange.PhaseConnect, Err: syscall.ECONNREFUSED}
	}
	return c.delayed.RoundTrip(x, b)
}

// Each attempt is within the timeout, but the two together are not. The time of the hold between them doesn't count.
func TestHoldKeepsTheTimeOfAttempts(t *testing.T) {
	const ms = time.Millisecond
	restarted := &delayed{takes: 900 * ms, status: 200}
	backend := &crashing{delayed: restarted, crashesAfter: 700 * ms, restartTakes: time.Minute}
	withFakeTime(t, func(t *testing.T, f *fixture) {
		f.registry.pool("http://10.0.0.1", nil, "", socketConfined).created.Store(&poolClient{upstream: backend, dial: backend.dial})
		const cluster = `"destinations":{"a":"http://10.0.0.1"},"health":{"passive":{"enabled":false}}`
		f.put("gateway/clusters/c", `{`+cluster+`}`)
		f.put("gateway/routes/r", `{"path":"/r","cluster":"c","timeout":"1s","hold":"5m","retry":{"attempts":1,"on":["reset"]}}`)
		status := make(chan int)
		go func() { status <- f.get("/r") }()
		time.Sleep(30 * time.Second)
		synctest.Wait()
		f.put("gateway/clusters/c", `{"description":"changed during the hold",`+cluster+`}`)
		if got := <-status; got != 504 || !slices.Equal(restarted.had, []time.Duration{300 * ms}) {
			t.Errorf("got %d, and the timeouts %v after the hold; want 504, and the remaining 300ms", got, restarted.had)
		}
	})
}

package upstream

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/protocol/attempt"
)

// stuckPath is a backend that never answers the path /stuck.
type stuckPath struct {
	*workers
	connecting time.Duration
}

func (s stuckPath) RoundTrip(x *exchange.Exchange, b bounds) error {
	if string(x.Request.Target) != "/stuck" {
		return s.workers.RoundTrip(x, b)
	}
	dial := attempt.Current.Get(x)
	dial.Begin()
	time.Sleep(s.connecting)
	dial.End(nil)
	if x.Request.Body != nil {
		io.Copy(io.Discard, x.Request.Body)
	}
	return awaitResponse(x, b, nil)
}

func asStuck(x *exchange.Exchange) { x.Request.Target = []byte("/stuck") }

func TestTimeoutDuringRelease(t *testing.T) {
	const second = time.Second
	for name, test := range map[string]struct {
		after, answersFor            time.Duration // since the window's end, and since the request
		connecting, upload, deadline time.Duration
		lasts, broken                bool // another released request has no response; the breaker is open
		want                         time.Duration
	}{
		"others are answered": {answersFor: 40 * second, want: 26 * second},
		"the answers end":     {answersFor: 10 * second, want: 14 * second},
		"no answers":          {want: 4 * second},
		"slow connection":     {connecting: 5 * second, want: 9 * second},
		"slow upload":         {upload: 9 * second, want: 13 * second},
		"gRPC deadline":       {answersFor: 40 * second, deadline: time.Minute, want: 4 * second},
		"trial":               {answersFor: 40 * second, broken: true, want: 4 * second},
		"new request":         {after: 5 * second, answersFor: 40 * second, lasts: true, want: 26 * second},
		"after the release":   {after: 5 * second, answersFor: 40 * second, want: 4 * second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSite(t, 1, 100, 10*time.Millisecond, withBreakerOn, `,"timeout":"4s"`)
				s.nodes[0].instances[0].client.upstream = stuckPath{s.backend, test.connecting}
				if test.broken {
					s.sicken()
				}
				s.close(20 * second)
				s.backend.mode.Store("200")
				if !test.broken {
					s.send(50, time.Millisecond)
				}
				if test.lasts {
					s.send(1, 0, asStuck)
				}
				s.reopen()
				const gap = 100 * time.Millisecond
				s.send(int(test.after/gap), gap)
				var longest longestWaits
				s.send(1, gap, asStuck, longest.watch, func(x *exchange.Exchange) {
					if test.deadline > 0 {
						withDeadline(test.deadline, false)(x)
					}
					if test.upload > 0 {
						body, client := io.Pipe()
						time.AfterFunc(test.upload, func() { client.Close() })
						x.Request.Body, x.Request.ContentLength = body, -1
					}
				})
				s.send(int(test.answersFor/gap), gap)
				s.lost()
				if got := longest.total.Round(second); got != test.want {
					t.Errorf("the request failed after %s, want %s", got, test.want)
				}
			})
		})
	}
}

package http1

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/protocol/eventloop"
	"grapevine/internal/base/socket"
)

// Joining and leaving a loop is expensive compared with what the loop saves on one request. So a connection joins
// only after several consecutive requests that didn't block. If it has to leave soon afterwards, this threshold
// increases.
const (
	minJoinAfter = 8
	maxJoinAfter = 2048
	joinBackoff  = 4
	// longStay is the number of requests in a loop after which minJoinAfter applies again.
	longStay = 128
)

// A loop that often waits costs a tenth more than goroutines, because each wait goes through two epoll sets. So connections
// leave the loops after lightAfter of the sweeper's rounds below lightRate, and join again after one round at busyRate.
const (
	lightRate  = 3000 // requests per second and processor
	busyRate   = 4000
	lightAfter = 3
)

// loopsVariable is the environment variable that overrides Server.Cooperative.
const loopsVariable = "GRAPEVINE_HTTP1_LOOPS"

// loops are the event loops of a server.
type loops struct {
	eventloop.Group
	configure   sync.Once
	off, always bool
	err         error

	// light is set while there are too few requests for loops to pay.
	light       atomic.Bool
	anyRate     bool // never set light; for tests
	lightRounds int  // number of the sweeper's consecutive rounds with few requests
}

// CheckEnvironment returns an error if GRAPEVINE_HTTP1_LOOPS is invalid. Server.Serve returns the same error. Call
// CheckEnvironment to report the error before other parts of the program have started.
func CheckEnvironment() error {
	_, err := loopsMode()
	return err
}

func loopsMode() (string, error) {
	mode := os.Getenv(loopsVariable)
	if mode != "" && mode != "off" && mode != "always" {
		return "", fmt.Errorf(`environment variable %s is %q: set it to "off" or "always", or leave it empty`, loopsVariable, mode)
	}
	if mode == "always" && socket.Portable {
		return "", fmt.Errorf(`environment variable %s is "always", but event loops need Linux: leave it empty`, loopsVariable)
	}
	return mode, nil
}

func (s *Server) configureLoops() error {
	l := &s.loops
	l.configure.Do(func() {
		l.OnPause = func() { s.logger().Debug("event loops paused", "reason", "a request blocked its loop") }
		var mode string
		mode, l.err = loopsMode()
		l.off, l.always = mode == "off" || mode == "" && !s.Cooperative, mode == "always"
	})
	return l.err
}

func (c *conn) wantsLoop() bool {
	l := &c.s.loops
	able := c.raw != nil || c.below != nil && c.used // a loop does no handshake
	return c.canPark && able && !l.off && (l.always || c.loop.streak >= c.loop.joinAfter && !l.light.Load())
}

// countRound is called by the sweeper with the number of requests in its last round. A round without requests
// says nothing about the next ones.
func (l *loops) countRound(requests int) {
	switch rate := requests * int(time.Second/sweepEvery) / runtime.GOMAXPROCS(0); {
	case requests == 0 || l.always || l.anyRate:
	case rate < lightRate:
		if l.lightRounds++; l.lightRounds == lightAfter {
			l.light.Store(true)
		}
	case rate >= busyRate || !l.light.Load():
		l.lightRounds = 0
		l.light.Store(false)
	}
}

// countRequest counts a request after which the connection stays open.
func (l *loopState) countRequest() {
	if l.blocked.Load() && l.blocked.Swap(false) && !l.joined.Load() {
		l.streak = 0
		return
	}
	l.streak = min(l.streak+1, maxJoinAfter)
}

// countLeave decides when the connection may join a loop again.
func (l *loopState) countLeave() {
	l.joinAfter = min(joinBackoff*l.joinAfter, maxJoinAfter)
	if l.streak >= longStay {
		l.joinAfter = minJoinAfter
	}
	l.streak = 0
}

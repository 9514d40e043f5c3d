package upstream

import (
	"context"
	"errors"
	"time"

	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/internal/base/clock"
)

// If all clients give up before the gateway does, no attempt at a dead destination ever fails. So a long silence counts towards an
// ejection even if the client has ended it. It never counts for the circuit breaker.

// countedSilence is a little less than minSilence, because a part of a deadline of one second is used up before the attempt.
const countedSilence = minSilence - 50*time.Millisecond

var errNoAnswer = errors.New("no answer before the call's deadline")

// silenceOf returns the failure that counts against d for an attempt that its client or its deadline has ended, or nil. err and
// waited are the results of roundTrip.
func (c *Cluster) silenceOf(d *Destination, x *exchange.Exchange, err error, took, waited time.Duration) error {
	phase := failure.PhaseOf(err)
	givenUp := phase == exchange.PhaseClientGone || x.PastDeadline()
	if !givenUp || phase == exchange.PhaseAborted {
		return nil
	}
	// Clients cancel a call by their own clocks, often just before the deadline that they have sent.
	left, hasDeadline := x.TimeLeft()
	missed := hasDeadline && x.TimeLimit == 0 && left <= took/20
	silent := waited > 0 && d.pool.client().connector.isSilent(clock.Elapsed()-waited)
	switch {
	case waited >= countedSilence && (silent || missed):
		return d.connectTimeout()
	case silent:
		d.verify(c.registry.stopping)
	case missed && took >= countedSilence && c.countsMissedDeadlines():
		return &exchange.AttemptError{Phase: exchange.PhaseTimeout, Destination: d.address, Err: errNoAnswer}
	}
	return nil
}

func (c *Cluster) countsMissedDeadlines() bool {
	h := c.Planned.Policy.Health
	return h != nil && h.Passive != nil && h.Passive.CountMissedDeadlines
}

// verify dials in place of a request that had too little time, and counts a failure if the destination stays silent. It returns
// at once. An address has one such dial at a time.
func (d *Destination) verify(ctx context.Context) {
	client := d.pool.client()
	if client.connector.verifying.Swap(true) {
		return
	}
	go func() {
		defer client.connector.verifying.Store(false)
		ctx, cancel := context.WithTimeout(ctx, minSilence)
		defer cancel()
		start := clock.Elapsed()
		if client.connector.dialAhead(ctx) || ctx.Err() != context.DeadlineExceeded {
			return
		}
		if err := client.afterShortage(d.connectTimeout(), start); !isOwnShortage(err) {
			d.health.Failed(0, err)
			d.health.Refused(err)
		}
	}()
}

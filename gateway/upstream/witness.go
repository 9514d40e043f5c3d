package upstream

import (
	"bytes"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/upstream/autobalance"
	"grapevine/internal/base/clock"
)

// This file counts how the requests to an announced instance end.

// trialFor is how long NoteTrial lasts. It covers a few rounds of a trial.
const trialFor = 5 * time.Second

// counts are the counters behind Attempts.
type counts struct{ sent, good, refused, neutral, failed, abandoned atomic.Uint64 }

func (c *counts) load() Attempts {
	a := Attempts{Refused: c.refused.Load(), Neutral: c.neutral.Load(), Failed: c.failed.Load(), Abandoned: c.abandoned.Load()}
	a.Served = c.good.Load() + a.Refused + a.Neutral
	a.Sent = c.sent.Load() // last, so that it is never less than the sum of the others
	return a
}

// witness observes one process. begin and end do nothing for nil, which configured destinations have.
type witness struct {
	since time.Duration
	used  atomic.Pointer[usage] // created on first use, because most instances of a large table are idle

	mu          sync.Mutex // guards the last connection attempt
	connectedAt time.Time
	servedThen  uint64
	connectErr  error
}

// usage has what a witness knows about requests.
type usage struct {
	dealt, tied        counts
	usedAt, trialUntil atomic.Int64 // moments
	run, failedAt      atomic.Int64 // the failures in a row, and the moment of the last one

	badClient      atomic.Uint64 // identifies the client of the last tied request that went wrong, or is 0
	severalClients atomic.Bool
	statuses       atomic.Pointer[errorCounts] // nil until the first error
}

func (w *witness) usage() *usage {
	if w.used.Load() == nil {
		w.used.CompareAndSwap(nil, new(usage))
	}
	return w.used.Load()
}

// begin counts an attempt that starts at a moment, and returns the argument for end.
func (w *witness) begin(t *attempting, start time.Duration) *counts {
	if w == nil {
		return nil
	}
	u := w.usage()
	c := &u.dealt
	if t.l.balancer.Hashes(&t.x.Request) || t.c.HasAffinity(&t.x.Request) {
		c = &u.tied
	}
	c.sent.Add(1)
	u.usedAt.Store(int64(start))
	return c
}

// end counts the result of an attempt at d, which has ended with err.
func (w *witness) end(t *attempting, d *Destination, err error, c *counts) {
	if w == nil {
		return
	}
	u := w.used.Load()
	switch outcome := d.outcomeForAuto(t.x, err); outcome {
	case autobalance.Abandoned:
		u.noteBad(t, c, 0)
		c.abandoned.Add(1)
	case autobalance.Failed, autobalance.Lost:
		now, status := clock.Elapsed(), 0
		if err == nil {
			status = t.x.Response.Status
		}
		u.run.Add(1)
		u.failedAt.Store(int64(now))
		t.failedOnTrial = err == nil && t.policy.retry == nil && now < time.Duration(u.trialUntil.Load())
		u.noteBad(t, c, status)
		c.failed.Add(1)
	default:
		if u.run.Load() != 0 {
			u.run.Store(0)
		}
		u.countServed(t, c, outcome == autobalance.Rejected)
	}
}

func (u *usage) countServed(t *attempting, c *counts, isRejected bool) {
	switch {
	case !isRejected:
		c.good.Add(1)
	case isNeutral(t.x):
		c.neutral.Add(1)
	default:
		u.noteBad(t, c, t.x.Response.Status)
		c.refused.Add(1)
	}
}

// errorCounts has the number of responses for each status from 400 to 599.
type errorCounts [200]atomic.Uint32

// noteBad records the client and the status of a request that has failed or was refused. status is 0 without a response.
func (u *usage) noteBad(t *attempting, c *counts, status int) {
	if c == &u.tied && !u.severalClients.Load() {
		client := t.l.balancer.ClientOf(&t.x.Request) | 1
		if before := u.badClient.Swap(client); before != 0 && before != client {
			u.severalClients.Store(true)
		}
	}
	if i := status - http.StatusBadRequest; i >= 0 && i < len(errorCounts{}) {
		if u.statuses.Load() == nil {
			u.statuses.CompareAndSwap(nil, new(errorCounts))
		}
		u.statuses.Load()[i].Add(1)
	}
}

// errorsByStatus returns Evidence.Errors.
func (u *usage) errorsByStatus() map[string]uint64 {
	all := u.statuses.Load()
	if all == nil {
		return nil
	}
	errors := map[string]uint64{}
	for i := range all {
		if n := all[i].Load(); n > 0 {
			errors[strconv.Itoa(http.StatusBadRequest+i)] = uint64(n)
		}
	}
	return errors
}

// isNeutral reports whether a 4xx response says nothing about a release. 401 is the first step of a login. And a release rightly lacks
// the files of the previous one, such as app.3f9a.js, and those that robots ask for.
func isNeutral(x *exchange.Exchange) bool {
	path, _, _ := bytes.Cut(x.Request.Target, []byte("?"))
	return x.Response.Status == http.StatusUnauthorized || bytes.ContainsRune(path[bytes.LastIndexByte(path, '/')+1:], '.')
}

// NoteTrial says that the destination of an instance is on trial. For some seconds, the reads that it fails are repeated at another one.
func (d *Destination) NoteTrial() {
	d.witness.usage().trialUntil.Store(int64(clock.Elapsed() + trialFor))
}

package consensus

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// This file gets a request to the Raft leader. If this node leads, it executes the request itself. Otherwise it calls the leader
// that it knows, follows redirects, and retries during an election. A write keeps its request id in all attempts, so that it is
// executed at most once.

// Pauses between two attempts to reach a leader. An election takes one to two seconds: trying more often is
// useless, and trying less often adds to that time.
const (
	shortestWait = 20 * time.Millisecond
	longestWait  = 250 * time.Millisecond
)

// minAttempt is the minimum remaining time for another attempt. An attempt in progress also gets this much time
// when the leader changes: aborting it just before its response arrives would leave the outcome of a write
// unknown.
const minAttempt = 50 * time.Millisecond

// route sends a request to the current leader, and retries until its context is done.
type route struct {
	// leader returns the known leader, and whether it is this node. changed is closed when the leader may have changed.
	leader func() (to Leader, here bool, changed <-chan struct{})
	// voters returns the ids of all voters, and the ids of the unreachable voters.
	voters func() (all, unreachable []string)
	// quit, if set, is closed when no more attempts may be made.
	quit <-chan struct{}
	// timeout is the time after which a request fails if no majority of the voters is reachable; 0: none (Options.LeaderTimeout).
	timeout time.Duration
}

// steps are the two ways to execute a request: here if this node leads, or there on another node.
type steps struct {
	id    string // request id of a write; "" if nothing is changed
	here  func(ctx context.Context) error
	there func(ctx context.Context, to Leader) error
}

// follow executes a request on the leader, and returns its error. It retries until there is a response, or until pause gives up.
func (r route) follow(ctx context.Context, s steps) error {
	f := &search{route: r, steps: s, wait: sleep.Backoff{Least: shortestWait, Most: longestWait}, began: time.Now()}
	for {
		asked, changed, err := f.ask(ctx)
		if f.isAnswer(ctx, err) {
			return f.result(err)
		}
		if f.mayRedirect(asked) {
			continue
		}
		if err := f.pause(ctx, changed); err != nil {
			return f.giveUp(err)
		}
	}
}

// search is the state of one request across its attempts to reach the leader.
type search struct {
	route
	steps
	last       error  // error of the last attempt
	unknown    bool   // a node may have executed the write
	hint       Leader // the leader according to the last response
	redirected bool   // a hint was followed immediately
	wait       sleep.Backoff
	began      time.Time
}

// ask makes one attempt. It executes the request here if this node leads. Otherwise it calls the leader that the last response has
// named, or the known leader if that has a later term.
func (f *search) ask(ctx context.Context) (to Leader, changed <-chan struct{}, err error) {
	to, here, changed := f.leader()
	if here {
		return to, changed, f.here(ctx)
	}
	if f.hint.Address != "" && f.hint.Term >= to.Term {
		to = f.hint
	}
	if to.Address == "" || f.there == nil {
		return to, changed, ErrNoLeader
	}
	return to, changed, attempt(ctx, changed, to, f.there)
}

// isAnswer reports whether err is the response to the request (nil or a refusal), rather than a failure to get one. It also updates
// f.last, f.hint and f.unknown.
func (f *search) isAnswer(ctx context.Context, err error) bool {
	f.last, f.hint = err, Leader{}
	var redirect *NotLeaderError
	switch {
	case errors.As(err, new(*UnknownError)):
		f.unknown = f.id != ""
		return false
	case errors.As(err, &redirect):
		f.hint = redirect.Leader
		return false
	}
	return !isNotDone(err) && (err == nil || ctx.Err() == nil || !errors.Is(err, ctx.Err()))
}

// result returns the error of a request that got the response err. A leader that admits no writes refuses them without
// looking up their ids. So its refusal says nothing about an earlier attempt that got no response.
func (f *search) result(err error) error {
	if f.unknown && (errors.As(err, new(*RefusedError)) || errors.As(err, new(admitError))) {
		return &UnknownError{ID: f.id, Err: fmt.Errorf("an attempt got no response, and a later one was refused: %v", err)}
	}
	return err
}

// isNotDone reports whether a request was not executed for a reason that may not apply on another node or a
// moment later.
func isNotDone(err error) bool {
	return errors.As(err, new(*UnreachableError)) || errors.As(err, new(*StoppedError)) || errors.As(err, new(*notDoneError)) || errors.Is(err, ErrNoLeader)
}

// mayRedirect reports whether the response named another leader that can be tried immediately. If two nodes name
// each other, there are pauses in between.
func (f *search) mayRedirect(asked Leader) bool {
	if f.redirected || f.hint.Address == "" || f.hint == asked {
		return false
	}
	f.redirected = true
	return true
}

// pause waits before the next attempt. It returns an error if there must be none.
func (f *search) pause(ctx context.Context, changed <-chan struct{}) error {
	f.redirected = false
	select {
	case <-changed:
		f.wait.Reset()
	case <-time.After(f.wait.Next()):
	case <-ctx.Done():
	case <-f.quit:
		return ErrClosed
	}
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < minAttempt {
		return context.DeadlineExceeded
	}
	if f.isHopeless() {
		return ErrNoQuorum
	}
	return ctx.Err()
}

// isHopeless reports whether the timeout has expired and too few voters can be reached to elect a leader. With a
// majority, an election is under way.
func (f *search) isHopeless() bool {
	if f.timeout == 0 || time.Since(f.began) < f.timeout {
		return false
	}
	all, unreachable := f.voters()
	return len(all) > 0 && !hasQuorum(all, unreachable)
}

// giveUp returns the error of a request that is not retried because of cause.
func (f *search) giveUp(cause error) error {
	closed := errors.Is(cause, ErrClosed)
	if !errors.Is(f.last, cause) && !errors.Is(f.last, ErrNoLeader) {
		cause = fmt.Errorf("%w: %w", cause, f.last)
	}
	switch {
	case f.unknown:
		return &UnknownError{ID: f.id, Err: cause}
	case closed:
		return ErrClosed
	}
	to, _, _ := f.leader()
	all, unreachable := f.voters()
	return &UnavailableError{Leader: to.Address, Voters: all, Unreachable: unreachable, Err: cause}
}

// attempt calls one leader, and aborts the call when the leader may have changed. Otherwise a call to an
// isolated node might never end.
func attempt(ctx context.Context, changed <-chan struct{}, to Leader, there func(context.Context, Leader) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ended := make(chan struct{})
	defer close(ended)
	go func() {
		select {
		case <-changed:
			select {
			case <-time.After(minAttempt):
			case <-ended:
			}
			cancel(fmt.Errorf("%s may no longer lead", to.Address))
		case <-ended:
		}
	}()
	return there(ctx, to)
}

func newRequestID() string {
	var b [16]byte
	rand.Read(b[:]) // never returns an error: it ends the process instead
	return hex.EncodeToString(b[:])
}

// requests executes the writes, dry runs and reads of a node that has a store. Each method takes the function here, which it calls
// if this node leads; otherwise it calls the leader through remote.
type requests struct {
	route
	store  *kv.Store
	remote Remote
}

func (r requests) propose(ctx context.Context, t kv.Txn, here func(context.Context, kv.Txn) (kv.Result, error)) (result kv.Result, err error) {
	t.ID = cmp.Or(t.ID, newRequestID())
	err = r.follow(ctx, r.steps(t.ID,
		func(ctx context.Context) error { result, err = here(ctx, t); return err },
		func(ctx context.Context, to Leader) error { result, err = r.remote.Propose(ctx, to, t); return err },
	))
	if err != nil {
		return kv.Result{}, err
	}
	return result, nil
}

func (r requests) dryRun(ctx context.Context, t kv.Txn, here func(context.Context, kv.Txn) (kv.Result, error)) (result kv.Result, err error) {
	err = r.follow(ctx, r.steps("",
		func(ctx context.Context) error { result, err = here(ctx, t); return err },
		func(ctx context.Context, to Leader) error { result, err = r.remote.DryRun(ctx, to, t); return err },
	))
	if err != nil {
		return kv.Result{}, err
	}
	return result, nil
}

// read returns a view of this node's store that includes everything acknowledged before the call on any node.
func (r requests) read(ctx context.Context, here func(context.Context) (kv.Rev, error)) (kv.View, error) {
	var rev kv.Rev
	err := r.follow(ctx, r.steps("",
		func(ctx context.Context) (err error) { rev, err = here(ctx); return err },
		func(ctx context.Context, to Leader) (err error) { rev, err = r.remote.Read(ctx, to); return err },
	))
	if err != nil {
		return kv.View{}, err
	}
	return reached(ctx, r.store, rev)
}

// steps returns the steps of a request. there is omitted on a node without a Remote.
func (r requests) steps(id string, here func(context.Context) error, there func(context.Context, Leader) error) steps {
	if r.remote == nil {
		there = nil
	}
	return steps{id: id, here: here, there: there}
}

// reached waits until a store has reached a revision, and returns its view.
func reached(ctx context.Context, store *kv.Store, rev kv.Rev) (kv.View, error) {
	if err := sleep.Until(ctx, store.Changed, func() bool { return store.View().Rev().Compare(rev) >= 0 }); err != nil {
		return kv.View{}, fmt.Errorf("this node is at revision %s, the leader at %s: %w", store.View().Rev(), rev, err)
	}
	return store.View(), nil
}

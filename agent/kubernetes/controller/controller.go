// Package controller keeps the keys that are generated from Kubernetes resources equal to their translation.
//
// Each node with the controller has an ephemeral key with its state. A node begins a session if no other works, and ends
// it if one with a lower id does. Correctness does not depend on that: a session's writes are conditional on
// spec.ControllerKey, which it reads before it lists the resources. docs/design/kubernetes.md has the reasons.
package controller

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"grapevine/agent/kubernetes/kube"
	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/agent/secrets"
	"grapevine/gateway/spec"
	"grapevine/internal/base/clock"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/reach"
	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

const (
	// turn is how long a node waits for each node before it, so that usually only one lists the resources.
	turn     = time.Second
	maxTurns = 10
	// reportAfter is how long a problem lasts before it is more than a takeover or a reconnect.
	reportAfter = 5 * time.Second
	maxProblem  = 600 // bytes; an ephemeral value has 4 KiB, and JSON may need six for each
)

// Settings come from the node's flags.
type Settings struct {
	// Listening: see kuberoutes.Input. A change of its result must change the store.
	Listening func(spec.ListenerName) bool
	// These four fields are passed to the translation as kuberoutes.Input. They are the controller name in our classes, the ranges
	// from which Gateways get addresses, the ports of the node's listeners, and the addresses to publish in statuses.
	ControllerName string
	Addresses      []netip.Prefix
	TakenPorts     map[int]string
	Published      []string
	// PublishedService, unless it is zero, names a Service whose addresses are published too. Its default
	// namespace is the default namespace of the client.
	PublishedService kuberoutes.Name
}

// Options describe the node. All fields are required.
type Options struct {
	Settings
	Node    kv.OwnerID
	Name    string
	Store   *kv.Store
	Secrets *secrets.Box
	Clock   *clock.Clock
	// Yields reports whether the node must leave the work to another one, although none works yet. Optional.
	Yields func() bool
	// Connect returns a client, which the controller closes.
	Connect func() (*kube.Client, error)
	Kinds   []*kuberoutes.Kind
	// NewTranslator is called for each session, so that a node that stands by keeps no results.
	NewTranslator func() func(kuberoutes.Input) kuberoutes.Output
	// Prepare returns nil when the store is current, and all nodes can read generated keys.
	Prepare func(context.Context) error
	Propose func(context.Context, kv.Txn) (kv.Result, error)
	// AwaitOwned returns when the other gateways have those ephemeral keys of an owner that Store has, or when the context is
	// done. It is nil without a cluster.
	AwaitOwned func(context.Context, kv.OwnerID)
	// Check validates a write like Propose, but for any state and any size.
	Check func(current, candidate kv.View) error
	// Refuses reports whether only an operator may make an address a destination.
	Refuses func(netip.AddrPort) bool
	Logger  *slog.Logger
}

// state is the value of a node's key.
type state struct {
	// Working means that the node writes the keys of the resources, or is about to continue after a brief failure.
	Working bool      `json:"working,omitzero"`
	Problem string    `json:"problem,omitzero"`
	Since   time.Time `json:"since,omitzero"` // of the problem
}

// states yields the states of the live nodes, ordered by id.
func states(view kv.View) func(func(kv.OwnerID, state) bool) {
	return func(yield func(kv.OwnerID, state) bool) {
		for entry := range view.Under(spec.ControllerStates) {
			var s state
			if entry.Own != nil && !entry.Own.Orphaned && json.Unmarshal(entry.Value, &s) == nil && !yield(entry.Own.Owner, s) {
				return
			}
		}
	}
}

// Problem returns why changes of resources or their statuses are not written, or "". It works on every node. lasting means
// that it is more than a takeover or a reconnect. now is the cluster's time.
func Problem(view kv.View, now time.Time) (problem string, lasting bool) {
	var first state
	for _, s := range states(view) {
		if s.Working {
			first = s
			break
		}
		if first.Problem == "" {
			first = s
		}
	}
	// A date in the future must not hide the problem until then.
	return escape.Line(first.Problem), first.Problem != "" && now.Sub(first.Since).Abs() >= reportAfter
}

// Controller is one node's part. Its methods are safe for concurrent use.
type Controller struct {
	o Options

	mu      sync.Mutex // guards the fields below
	own     *kv.Own
	state   state
	stopped bool
	cancel  context.CancelFunc // ends Run
}

// New returns a controller that does nothing until Run.
func New(o Options) *Controller { return &Controller{o: o} }

// Working reports whether this node writes the generated keys.
func (c *Controller) Working() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.Working
}

// Stop lets another node take over at once.
func (c *Controller) Stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped, c.state = true, (state{})
	if c.own != nil {
		c.cancel()
		_ = c.own.Withdraw(c.key()) // withdrawing can't fail
	}
}

func (c *Controller) key() kv.Key { return keyOf(c.o.Node) }

func keyOf(node kv.OwnerID) kv.Key { return kv.Key(spec.ControllerStates + node) }

// Resign removes the state that a node had before it was restarted without the controller. Other nodes may be waiting for it.
func Resign(store *kv.Store, node kv.OwnerID) error {
	if _, there := store.View().Get(keyOf(node)); !there {
		return nil
	}
	own, err := store.Own(node)
	if err != nil {
		return err
	}
	return own.Withdraw(keyOf(node))
}

// Run works until ctx is done.
func (c *Controller) Run(ctx context.Context) error {
	own, err := c.o.Store.Own(c.o.Node)
	if err != nil {
		return err
	}
	running, cancel := context.WithCancel(ctx)
	defer cancel()
	c.mu.Lock()
	c.own, c.cancel = own, cancel
	stopped := c.stopped
	c.mu.Unlock()
	c.report(false, nil)
	for backoff := new(reach.Backoff); !stopped && c.awaitTurn(running); {
		began := time.Now()
		err := c.attempt(running)
		if errors.Is(err, errOvertaken) || errors.Is(err, errVersionsChanged) || running.Err() != nil {
			err = nil
		}
		c.report(false, err)
		backoff.Held(time.Since(began))
		sleep.For(running, backoff.Pause())
	}
	c.Stop()
	<-ctx.Done()
	return nil
}

// errOvertaken ends a session whose resources may be older than the resources of another node.
var errOvertaken = errors.New("another controller is at work")

// awaitTurn waits until this node should begin a session. It returns false if ctx is done.
func (c *Controller) awaitTurn(ctx context.Context) bool {
	for ctx.Err() == nil {
		if c.outranked() {
			c.report(false, nil) // an earlier problem may be gone when it matters again
		}
		_ = sleep.Until(ctx, c.o.Store.Changed, func() bool { return !c.outranked() })
		before := 0
		for node, s := range states(c.o.Store.View()) {
			if node < c.o.Node && s.Problem == "" {
				before++
			}
		}
		if sleep.For(ctx, time.Duration(min(before, maxTurns))*turn) && ctx.Err() == nil && !c.outranked() {
			return true
		}
	}
	return false
}

// outranked reports whether this node must leave the work to another. A node that returns doesn't displace a working one.
func (c *Controller) outranked() bool {
	if c.o.Yields != nil && c.o.Yields() {
		return true
	}
	for node, s := range states(c.o.Store.View()) {
		if s.Working && node != c.o.Node && (node < c.o.Node || !c.Working()) {
			return true
		}
	}
	return false
}

// attempt runs a session until it fails, or another node works.
func (c *Controller) attempt(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var tasks sync.WaitGroup
	tasks.Go(func() {
		_ = sleep.Until(ctx, c.o.Store.Changed, c.outranked)
		cancel(errOvertaken)
	})
	cancel(c.session(ctx, cancel, &tasks))
	tasks.Wait()
	return context.Cause(ctx)
}

// report tells all nodes this one's state.
func (c *Controller) report(working bool, problem error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped {
		return
	}
	now := state{Working: working}
	if problem != nil {
		now.Problem, now.Since = shorten("node "+c.o.Name+": "+problem.Error(), maxProblem), cmp.Or(c.state.Since, c.o.Clock.Now())
	}
	if _, stored := c.o.Store.View().Get(c.key()); stored && now == c.state && now.Working {
		return
	}
	switch {
	case now.Problem != "" && c.state.Problem == "":
		c.o.Logger.Warn("the Kubernetes controller fails; the generated keys stay in use", "err", problem)
	case now.Problem == "" && working && now != c.state:
		c.o.Logger.Info("this node runs the Kubernetes controller")
	}
	c.state = now
	value, _ := json.Marshal(now)
	if err := c.own.Put(c.key(), value); err != nil {
		c.o.Logger.Error("can't tell other nodes the state of the Kubernetes controller", "err", err)
	}
}

// shorten returns foreign text as one line of about limit bytes at most.
func shorten(text string, limit int) string { return escape.Cut(escape.Line(text), limit) }

package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
	"grapevine/internal/base/panics"
	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

const (
	// retryEvery is the interval at which rejected keys, statuses and events are tried again.
	retryEvery = 10 * time.Second
	// callTimeout limits each call to the leader.
	callTimeout = 30 * time.Second
	maxReason   = 1000 // bytes; an event's message has at most 1 KiB
)

// session is one run of the controller, with its own copy of the Kubernetes objects: one list for each kind. It writes
// nothing while a list is out of date.
type session struct {
	*Options
	resources *resources
	translate func(kuberoutes.Input) kuberoutes.Output
	keys      *keys
	service   kuberoutes.Name           // PublishedService with its namespace
	rejected  map[kuberoutes.Ref]string // by the last reconcile
	unopened  []spec.ListenerName       // listeners that no node had opened at the last translation
}

// session runs a session until ctx is done or an error occurs.
// Its goroutines are added to tasks, and end with ctx. They report errors to fail.
func (c *Controller) session(ctx context.Context, fail func(error), tasks *sync.WaitGroup) error {
	preparing, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if err := c.o.Prepare(preparing); err != nil {
		return err
	}
	client, err := c.o.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	// The keys are read first, so that the lists are at least as new as what any controller has written.
	s := &session{Options: &c.o, keys: newKeys(&c.o), resources: newResources(client, c.o.Kinds), translate: c.o.NewTranslator()}
	s.service = kuberoutes.Name{Namespace: cmp.Or(c.o.PublishedService.Namespace, client.Namespace()), Name: c.o.PublishedService.Name}
	s.resources.start(ctx, fail, tasks)
	if !c.awaitLists(ctx, s.resources) {
		return nil
	}
	served := s.resources.versions
	statuses, events := newStatusSender(client, served), newEventSender(client, served, c.o.Name)
	statuses.start(ctx, tasks)
	events.start(ctx, tasks)
	retry := sleep.After(retryEvery)
	for c.awaitLists(ctx, s.resources) {
		out, err := s.reconcile(ctx)
		if errors.Is(err, errOutdated) {
			continue
		}
		if err != nil {
			return err
		}
		statuses.set(out.Statuses)
		events.set(limitEvents(out.Events))
		for due := false; !due; {
			changed := c.o.Store.Changed()
			c.report(true, cmp.Or(served.problem(c.o.Kinds), statuses.problem(), events.problem()))
			if slices.ContainsFunc(s.unopened, s.Listening) {
				break
			}
			if before := s.keys.view.Rev(); s.keys.refresh() || s.waits() && s.keys.view.Rev() != before {
				break
			}
			select {
			case <-changed:
			case <-statuses.changed:
			case <-events.changed:
			case <-s.resources.changed:
				due = true
			case <-retry:
				retry = sleep.After(retryEvery)
				due = true
			case <-ctx.Done():
				return nil
			}
		}
	}
	return nil
}

// awaitLists waits until all lists are current, and reports why they aren't. It returns false if ctx is done.
func (c *Controller) awaitLists(ctx context.Context, r *resources) bool {
	for ctx.Err() == nil {
		f, current := r.oldestFailure()
		if current {
			return true
		}
		if f.err != nil {
			c.report(c.Working() && f.isBrief(), f.err)
		}
		select {
		case <-r.progress:
		case <-time.After(reportAfter): // the failure may no longer be brief
		case <-ctx.Done():
		}
	}
	return false
}

// waits reports whether resources were rejected or deletions postponed. A change to an operator's key may resolve both.
func (s *session) waits() bool { return len(s.rejected)+len(s.keys.retained) > 0 }

// reconcile writes the differences between the store and the translation, and returns the translation. It begins without
// earlier rejections, because their cause may be in any resource or key.
func (s *session) reconcile(ctx context.Context) (_ kuberoutes.Output, err error) {
	// Otherwise one resource could stop all nodes with the controller, one after another.
	defer func() {
		if cause := recover(); cause != nil {
			panics.Recovered(cause)
			s.Logger.Error("panic in the Kubernetes controller", "cause", cause, "stack", string(debug.Stack()))
			err = errors.New("internal error; see the node's log")
		}
	}()
	rejected, skipped := map[kuberoutes.Ref]string{}, map[kv.Key]bool{}
	clear(s.keys.retained)
	for ctx.Err() == nil {
		out, err := s.translation(rejected)
		if err == nil {
			err = s.keys.write(ctx, out.Keys, skipped)
		}
		if err == nil {
			err = s.keys.conclude(ctx, out)
		}
		faults, invalid := errors.AsType[spec.Faults](err)
		switch {
		case err == nil:
			for owner, reason := range rejected {
				if s.rejected[owner] != reason {
					s.Logger.Warn("the keys of a Kubernetes resource are rejected", "resource", owner.String(), "reason", reason)
				}
			}
			s.rejected = rejected
			return out, nil
		case errors.Is(err, errConflict):
		case !invalid:
			return out, err
		case !s.blame(faults, out.Keys, rejected, skipped):
			return out, fmt.Errorf("the generated keys are rejected: %w", err)
		}
	}
	return kuberoutes.Output{}, context.Cause(ctx)
}

// blame rejects the owners of invalid keys. If an owner was rejected already, it skips the key. It reports whether the next
// attempt differs from this one.
func (s *session) blame(faults spec.Faults, wanted []kuberoutes.Key, rejected map[kuberoutes.Ref]string, skipped map[kv.Key]bool) (differs bool) {
	first := map[string]spec.Fault{}
	for _, f := range slices.Backward(faults) {
		first[f.Key] = f
	}
	before := maps.Clone(rejected)
	for _, k := range wanted {
		f, invalid := first[k.Key]
		if !invalid || skipped[kv.Key(k.Key)] {
			continue
		}
		differs = true
		if before[k.Owner] != "" {
			skipped[kv.Key(k.Key)] = true
		} else if rejected[k.Owner] == "" {
			rejected[k.Owner] = reasonOf(f)
		}
	}
	return differs || s.keys.retain(faults)
}

// translation returns the translation of the present resources, or errOutdated.
func (s *session) translation(rejected map[kuberoutes.Ref]string) (kuberoutes.Output, error) {
	r := s.resources
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-r.changed: // it is part of this translation
	default:
	}
	if !r.isCurrent() {
		return kuberoutes.Output{}, errOutdated
	}
	maps.Copy(rejected, r.unreadable)
	service := r.objects.Service(s.service.Namespace, s.service.Name)
	s.unopened = nil
	return s.translate(kuberoutes.Input{
		Objects: r.objects, Now: time.Now(), Addresses: s.Addresses, TakenPorts: s.TakenPorts, Rejected: maps.Clone(rejected),
		ControllerName: s.ControllerName, Published: kuberoutes.AddressesOf(s.Published, service), PublishedService: service, Listening: s.isListening,
	}), nil
}

// isListening records the listeners that no node has opened, so that the status follows as soon as one does.
func (s *session) isListening(name spec.ListenerName) bool {
	open := s.Listening == nil || s.Listening(name)
	if !open {
		s.unopened = append(s.unopened, name)
	}
	return open
}

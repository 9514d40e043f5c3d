package controller

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"sync"
	"time"

	"grapevine/agent/kubernetes/kube"
	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/internal/base/notify"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
)

const (
	statusWorkers = 4
	// eventPause limits the rate of events, which fill the API server's store.
	eventPause = 50 * time.Millisecond
	maxEvents  = 20 // of each object
)

// sender sends the items of the latest translation to the API server, each once. K identifies an item.
type sender[T any, K comparable] struct {
	workers int
	id      func(T) K
	same    func(a, b T) bool // for items with the same id
	send    func(context.Context, T) error
	wake    chan struct{} // has a value if the queue may not be empty
	changed chan struct{} // has a value if problem may have another result

	mu       sync.Mutex // guards the fields below, and the attempts
	queue    []T
	attempts map[K]*attempt[T]
	failure  error // the last one, while an attempt has failed
}

type attempt[T any] struct {
	item   T
	failed time.Time // zero: it is in progress, or has succeeded
}

// start adds the workers to tasks. They end with ctx.
func (s *sender[T, K]) start(ctx context.Context, tasks *sync.WaitGroup) {
	s.wake, s.changed = make(chan struct{}, 1), make(chan struct{}, 1)
	for range s.workers {
		tasks.Go(func() {
			for ctx.Err() == nil {
				if a := s.next(); a != nil {
					s.finish(a, s.send(ctx, a.item))
					continue
				}
				select {
				case <-s.wake:
				case <-ctx.Done():
				}
			}
		})
	}
}

// set replaces the items.
func (s *sender[T, K]) set(items []T) {
	s.mu.Lock()
	defer s.mu.Unlock()
	attempts, failing := map[K]*attempt[T]{}, false
	for _, item := range items {
		if a := s.attempts[s.id(item)]; a != nil {
			attempts[s.id(item)], failing = a, failing || !a.failed.IsZero()
		}
	}
	s.queue, s.attempts = items, attempts
	if !failing {
		s.failure = nil
	}
	notify.Wake(s.wake)
}

// next returns the next item that is due, or nil.
func (s *sender[T, K]) next() *attempt[T] {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.queue) > 0 {
		item := s.queue[0]
		s.queue = s.queue[1:]
		a := s.attempts[s.id(item)]
		switch {
		case a == nil || !s.same(a.item, item):
			a = &attempt[T]{item: item}
			s.attempts[s.id(item)] = a
		case a.failed.IsZero() || time.Since(a.failed) < retryEvery/2:
			continue
		default:
			a.failed = time.Now() // it counts as failed until it succeeds
		}
		notify.Wake(s.wake) // for the next worker
		return a
	}
	s.queue = nil
	return nil
}

func (s *sender[T, K]) finish(a *attempt[T], err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch a.failed = (time.Time{}); kube.StatusCode(err) {
	case http.StatusNotFound, http.StatusConflict: // the object has changed and is translated again, or the event exists
	default:
		if err != nil {
			a.failed, s.failure = time.Now(), err
			notify.Wake(s.changed)
		}
	}
}

// problem returns why an item could not be sent, or nil.
func (s *sender[T, K]) problem() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failure
}

type object = map[string]any

func newStatusSender(client *kube.Client, served versions) *sender[kuberoutes.Status, kuberoutes.Object] {
	return &sender[kuberoutes.Status, kuberoutes.Object]{
		workers: statusWorkers,
		id:      func(s kuberoutes.Status) kuberoutes.Object { return s.Object },
		same:    func(a, b kuberoutes.Status) bool { return reflect.DeepEqual(a.Status, b.Status) },
		send: func(ctx context.Context, s kuberoutes.Status) error {
			if served[s.Kind].unknown { // the status would replace one that could not be read
				return nil
			}
			meta, path := s.Object.Meta(), "/apis/"+served[s.Kind].name
			if !s.Kind.Global {
				path += "/namespaces/" + url.PathEscape(meta.Namespace)
			}
			// PUT would also replace the annotations of an Ingress.
			return client.Do(ctx, http.MethodPatch, path+"/"+s.Kind.Resource+"/"+url.PathEscape(meta.Name)+"/status", []object{
				{"op": "replace", "path": "/metadata/resourceVersion", "value": meta.ResourceVersion},
				{"op": "add", "path": "/status", "value": s.Status},
			}, nil)
		},
	}
}

type eventID struct {
	uid, reason, message string
	generation           int64
}

func idOfEvent(e kuberoutes.Event) eventID {
	return eventID{e.Object.Meta().UID, e.Reason, e.Message, e.Object.Meta().Generation}
}

func newEventSender(client *kube.Client, served versions, node string) *sender[kuberoutes.Event, eventID] {
	return &sender[kuberoutes.Event, eventID]{
		workers: 1, id: idOfEvent, same: func(_, _ kuberoutes.Event) bool { return true },
		send: func(ctx context.Context, e kuberoutes.Event) error {
			defer sleep.For(ctx, eventPause)
			meta, now := e.Object.Meta(), time.Now().UTC().Format(time.RFC3339)
			// With this name, the API server rejects a repetition by the next controller.
			sum := sha256.Sum256(fmt.Appendf(nil, "%#v", idOfEvent(e)))
			name := fmt.Sprintf("%s.%x", strings.TrimRight(meta.Name[:min(len(meta.Name), 200)], ".-"), sum[:8])
			err := client.Do(ctx, http.MethodPost, "/api/v1/namespaces/"+url.PathEscape(cmp.Or(meta.Namespace, "default"))+"/events", object{
				"apiVersion": "v1", "kind": "Event", "metadata": object{"name": name},
				"involvedObject": object{"apiVersion": served[e.Kind].name, "kind": e.Kind.Name, "namespace": meta.Namespace, "name": meta.Name, "uid": meta.UID},
				"type":           "Warning", "reason": e.Reason, "message": shorten(e.Message, maxReason),
				"source": object{"component": "grapevine", "host": node}, "firstTimestamp": now, "lastTimestamp": now, "count": 1,
			}, nil)
			if kube.StatusCode(err) == http.StatusForbidden && strings.Contains(err.Error(), "being terminated") { // the namespace
				return nil
			}
			return err
		},
	}
}

func limitEvents(events []kuberoutes.Event) []kuberoutes.Event {
	counts := map[kuberoutes.Object]int{}
	return xslices.Without(events, func(e kuberoutes.Event) bool {
		counts[e.Object]++
		return counts[e.Object] > maxEvents
	})
}

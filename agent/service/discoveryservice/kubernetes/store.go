package kubernetes

import (
	"fmt"
	"slices"
	"sync"

	"grapevine/internal/base/userinput"
)

const maxStore = 256 << 20

// store has the slices of one namespace. It implements kube.Store.
type store struct {
	mu        *sync.Mutex // the mutex of the source
	namespace *namespace
	byName    map[string]*slice
	byService map[string][]*slice
	size      int
}

func newStore(mu *sync.Mutex, n *namespace) *store {
	return &store{mu: mu, namespace: n, byName: map[string]*slice{}, byService: map[string][]*slice{}}
}

func (s *store) Put(object *endpointSlice) error {
	next := object.compact()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.size+next.size > maxStore {
		return fmt.Errorf("the slices of the namespace are %w", &userinput.TooLargeError{Limit: maxStore})
	}
	previous := s.remove(next.name)
	s.byName[next.name] = next
	s.byService[next.service] = append(s.byService[next.service], next)
	s.size += next.size
	s.changed(next.service)
	if previous != nil && previous.service != next.service {
		s.changed(previous.service)
	}
	return nil
}

func (s *store) Delete(object *endpointSlice) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if previous := s.remove(object.Metadata.Name); previous != nil {
		s.changed(previous.service)
	}
}

func (s *store) Publish() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.namespace.replace(s, nil)
}

func (s *store) remove(name string) *slice {
	old := s.byName[name]
	if old == nil {
		return nil
	}
	delete(s.byName, name)
	s.size -= old.size
	s.byService[old.service] = slices.DeleteFunc(s.byService[old.service], func(other *slice) bool { return other == old })
	if len(s.byService[old.service]) == 0 {
		delete(s.byService, old.service)
	}
	return old
}

func (s *store) changed(service string) {
	if s.namespace.store == s {
		s.namespace.changed(service)
	}
}

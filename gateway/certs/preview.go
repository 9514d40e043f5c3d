package certs

import (
	"reflect"
)

// With returns a copy of the store's certificates in which one layer is replaced, to see what a change would do.
func (s *Store) With(layer Layer, list []*Certificate) *Store {
	t := s.table.Load()
	next := NewStore()
	next.layers, next.byHost = t.layers, t.byHost
	next.Set(layer, list)
	return next
}

// Offered returns the one of Valid that a client receives, or nil if it receives an invalid certificate or none.
func (s *Store) Offered(listener, host string) *Certificate {
	chosen, _ := s.table.Load().certificate(listener, helloFor(host)) // nil after an error
	for _, c := range s.Valid(listener, host) {
		if c.TLS == chosen {
			return c
		}
	}
	return nil
}

// Except returns the certificates that another store lacks, or has with another chain or other settings.
func (s *Store) Except(other *Store) (list []*Certificate) {
	shared := map[string]*Certificate{}
	for _, c := range other.table.Load().all {
		shared[c.Name] = c
	}
	for _, c := range s.table.Load().all {
		if d := shared[c.Name]; d == nil || !c.equal(d) || !reflect.DeepEqual(c.Scope, d.Scope) {
			list = append(list, c)
		}
	}
	return list
}

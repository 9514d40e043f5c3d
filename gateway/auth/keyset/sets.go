package keyset

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"grapevine/kv"
)

// Sets contains the current Document of each provider. The Documents come from the store, or from this node alone if
// the store can't be written or has none.
type Sets struct {
	current atomic.Pointer[map[string]*Document]

	mu     sync.Mutex // guards the fields below, and changes of current
	stored map[string]stored
	own    map[string]*Document
	// providers are the providers that were passed to the last call of Use.
	providers map[string]Provider
}

// stored is a key in the store. Its document is nil if it is invalid.
type stored struct {
	rev      kv.Rev
	value    []byte
	document *Document
}

// Get returns a provider's Document, or nil if there is none or if the provider has another authority or
// metadataUrl now. Each change of the content results in another pointer.
func (s *Sets) Get(provider, authority string) *Document {
	all := s.current.Load()
	if all == nil {
		return nil
	}
	if d := (*all)[provider]; d != nil && d.Authority == authority {
		return d
	}
	return nil
}

// Use sets the configured providers. From now on, Documents that came from another metadataUrl count as absent.
func (s *Sets) Use(providers map[string]Provider) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !maps.Equal(s.providers, providers) {
		s.providers = providers
		s.publish()
	}
}

// fits reports whether a Document, which may be nil, came from the provider's metadataUrl. The caller holds mu.
func (s *Sets) fits(provider string, d *Document) bool {
	return d != nil && d.MetadataURL == s.providers[provider].MetadataURL
}

// Read takes over the Documents of the store. A change in the store replaces the node's own Document.
func (s *Sets) Read(view kv.View) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next, changed := map[string]stored{}, false
	for entry := range view.Under(strings.TrimSuffix(Prefix, "/")) {
		provider := strings.TrimPrefix(string(entry.Key), Prefix)
		old, had := s.stored[provider]
		if had && old.rev == entry.ModRev && bytes.Equal(old.value, entry.Value) {
			next[provider] = old
			continue
		}
		document := new(Document)
		if json.Unmarshal(entry.Value, document) != nil {
			document = nil
		}
		next[provider], changed = stored{entry.ModRev, entry.Value, document}, true
		delete(s.own, provider)
	}
	if changed || len(next) != len(s.stored) {
		s.stored = next
		s.publish()
	}
}

// SetOwn sets the Document that this node has fetched for itself. It has precedence until the store has a new one, or
// until SetOwn is called with nil.
func (s *Sets) SetOwn(provider string, d *Document) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.own == nil {
		s.own = map[string]*Document{}
	}
	if d == nil {
		delete(s.own, provider)
	} else {
		s.own[provider] = d
	}
	s.publish()
}

// IsStored reports whether the store has a Document of a provider with this authority.
func (s *Sets) IsStored(provider, authority string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.stored[provider].document
	return s.fits(provider, d) && d.Authority == authority
}

// Own returns the providers whose Document this node has fetched for itself.
func (s *Sets) Own() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.own))
}

// publish updates current. The caller holds mu.
func (s *Sets) publish() {
	all := map[string]*Document{}
	for provider, entry := range s.stored {
		if s.fits(provider, entry.document) {
			all[provider] = entry.document
		}
	}
	for provider, d := range s.own {
		if s.fits(provider, d) {
			all[provider] = d
		}
	}
	s.current.Store(&all)
}

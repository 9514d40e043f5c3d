// Package keysetservice gives all nodes of a cluster the same public keys of token issuers.
//
// The leader fetches the keys of the providers in gateway/config/auth and writes them to the store, from where every
// gateway gets them. If a token has an unknown key id, the other nodes ask the leader.
// docs/design/security.md#public-keys-of-issuers has the reasons.
package keysetservice

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"grapevine/gateway/auth/keyset"
	"grapevine/internal/base/clock"
	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// Options configure a Manager. All fields are required, except where stated.
type Options struct {
	Name    string // of this node
	Store   interface{ View() kv.View }
	Gateway Gateway
	Propose func(ctx context.Context, t kv.Txn) (kv.Result, error)
	// Cluster is nil if this node is in no cluster.
	Cluster Cluster
	// Clock shows the cluster's time; nil: this node's own.
	Clock  *clock.Clock
	Logger *slog.Logger
}

// Gateway is the part of this node's gateway that a Manager needs.
type Gateway interface {
	// Providers returns the configured providers, unless valid is false. changed is closed when they may have changed.
	Providers() (providers map[string]keyset.Provider, changed <-chan struct{}, valid bool)
	KeySets() *keyset.Sets
	// Wait returns when the gateway serves a revision, or with ctx's error.
	Wait(ctx context.Context, rev kv.Rev) error
}

// Cluster is the part of this node's cluster that a Manager needs.
type Cluster interface {
	// Leads reports whether this node is the leader.
	Leads() bool
	// CutOff returns for how long this node has not known a leader, or 0 if it knows one.
	CutOff() time.Duration
	// AskKeys sends a request to the leader, which answers with Manager.Response.
	AskKeys(ctx context.Context, q Request) (Response, error)
}

// Manager keeps the keys of this node's gateway up to date. If this node leads, it also keeps the keys in the store up
// to date.
type Manager struct {
	o       Options
	sets    *keyset.Sets
	renewer *keyset.Renewer

	mu sync.Mutex // guards the fields below
	// missing maps each provider without keys in the store to the time when this was first noticed.
	missing map[string]time.Time
	// quiet maps each request to the leader's last answer.
	quiet map[Request]quiet
}

// New returns a Manager.
func New(o Options) *Manager {
	m := &Manager{o: o, sets: o.Gateway.KeySets(), missing: map[string]time.Time{}, quiet: map[Request]quiet{}}
	m.renewer = keyset.NewRenewer(keyset.RenewerOptions{
		Providers: func() (map[string]keyset.Provider, <-chan struct{}) {
			providers, changed, _ := o.Gateway.Providers()
			return providers, changed
		},
		Current: m.sets.Get, Save: m.save, Active: m.fetches, Done: m.record, Logger: o.Logger,
	})
	return m
}

// leads reports whether this node fetches the keys for the whole cluster.
func (m *Manager) leads() bool { return m.o.Cluster == nil || m.o.Cluster.Leads() }

// alone reports whether this node has to fetch all keys for itself, because there is no leader.
func (m *Manager) alone() bool { return m.o.Cluster != nil && m.o.Cluster.CutOff() > 0 }

// missingFor is how long a node waits for the leader to write the keys of a provider before it fetches them for
// itself. The leader can't write them if the provider is only in the files of other nodes, or if it can't reach the
// provider.
const missingFor = 30 * time.Second

// fetches reports whether this node fetches a provider's keys periodically.
func (m *Manager) fetches(provider, authority string) bool {
	if m.leads() || m.alone() {
		return true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.sets.IsStored(provider, authority) {
		delete(m.missing, provider)
		return false
	}
	since, known := m.missing[provider]
	if !known {
		m.missing[provider] = time.Now()
	}
	return known && time.Since(since) >= missingFor
}

// Refresh implements keyset.Refresh for this node's gateway.
func (m *Manager) Refresh(ctx context.Context, provider string) (*keyset.Document, error) {
	providers, _, _ := m.o.Gateway.Providers()
	p, there := providers[provider]
	if !there {
		return nil, keyset.ErrUnknownProvider
	}
	if !m.leads() && !m.alone() {
		if answered, err := m.ask(ctx, requestAbout(provider, p)); answered {
			return m.sets.Get(provider, p.Authority), err
		}
	}
	d, _, err := m.renewer.Refresh(ctx, provider)
	return d, err
}

// tidyEvery is how often a node compares the keys in the store with those that it has fetched for itself.
const tidyEvery = 5 * time.Second

// Run runs the manager until ctx is done.
func (m *Manager) Run(ctx context.Context) error {
	var renewing sync.WaitGroup
	renewing.Go(func() { m.renewer.Run(ctx) })
	defer renewing.Wait()
	for ctx.Err() == nil {
		providers, changed, valid := m.o.Gateway.Providers()
		if valid {
			m.tidy(ctx, providers)
		}
		if len(providers) > 0 || m.leftovers(providers) != nil {
			sleep.AtMost(ctx, tidyEvery)
			continue
		}
		sleep.On(ctx, changed)
	}
	return nil
}

// tidy deletes the stored data of removed providers. It also handles keys that this node has fetched only for
// itself: the leader writes them to the store, and other nodes replace them with the keys in the store.
func (m *Manager) tidy(ctx context.Context, providers map[string]keyset.Provider) {
	if old := m.leftovers(providers); old != nil && m.leads() {
		m.propose(ctx, "remove the keys of removed providers", old...)
	}
	for _, name := range m.sets.Own() {
		provider, there := providers[name]
		switch d := m.sets.Get(name, provider.Authority); {
		case !there:
			m.sets.SetOwn(name, nil)
		case d == nil || m.alone():
		case m.leads():
			m.store(ctx, name, d)
		case m.sets.IsStored(name, provider.Authority):
			// The leader may still have older keys. Once it has fetched them again, its keys are used.
			answered, err := m.ask(ctx, requestAbout(name, provider))
			if _, recent := errors.AsType[*keyset.CooldownError](err); answered && (err == nil || recent) {
				m.sets.SetOwn(name, nil)
			}
		}
	}
}

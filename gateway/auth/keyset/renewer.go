package keyset

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
)

const (
	// renewEvery is the maximum time between two periodic fetches from a provider. The actual time is up to a third
	// shorter. A key that the provider has withdrawn is accepted for at most this long.
	renewEvery = 10 * time.Minute
	// Cooldown is the minimum time between two fetches from a provider because of unknown key ids, which anybody can
	// invent.
	Cooldown = 30 * time.Second
	// firstRenewal is the maximum time until a new Renewer fetches a Document again that already exists.
	firstRenewal = time.Minute
	// After a failure, the pause before the next attempt grows from retryLeast to retryMost.
	retryLeast, retryMost = time.Second, time.Minute

	pollProviders = time.Second
)

// ErrUnknownProvider is the error for a provider that is not configured.
var ErrUnknownProvider = errors.New("there is no such provider in gateway/config/auth")

// RenewerOptions configure a Renewer. All fields are required, except where stated.
type RenewerOptions struct {
	// Providers returns the configured providers by name, and a channel that is closed when they may have changed.
	Providers func() (map[string]Provider, <-chan struct{})
	// Current returns the Document in use, or nil.
	Current func(provider, authority string) *Document
	// Save puts a new Document into use. Afterwards, Current returns a Document with this content.
	Save func(ctx context.Context, provider string, d *Document)
	// Active reports whether this Renewer fetches a provider's Document periodically.
	Active func(provider, authority string) bool
	// Done is called after each fetch, with its error; nil: no callback.
	Done   func(ctx context.Context, provider string, err error)
	Logger *slog.Logger
}

// Renewer fetches the Documents of providers. If a fetch fails, the last Document stays in use.
type Renewer struct {
	o        RenewerOptions
	started  chan struct{} // closed when Run has begun
	starting sync.Once

	mu      sync.Mutex // guards the fields below, and the fields of all tasks
	tasks   map[string]*task
	fetches sync.WaitGroup
	// ctx ends all fetches. It is nil while Run does not run.
	ctx context.Context
}

// task is the state of one provider.
type task struct {
	provider Provider
	active   bool
	had      bool      // there was a Document
	next     time.Time // when to fetch periodically
	asked    time.Time // the last fetch because of an unknown key id
	retry    sleep.Backoff
	problem  *Problem
	// fetching is closed when the current fetch ends. It is nil if there is none.
	fetching chan struct{}
}

// Problem describes why the keys of a provider can't be fetched.
type Problem struct {
	Provider string    `json:"provider"`
	Error    string    `json:"error"`
	Since    time.Time `json:"since"`
}

// NewRenewer returns a Renewer.
func NewRenewer(o RenewerOptions) *Renewer {
	return &Renewer{o: o, tasks: map[string]*task{}, started: make(chan struct{})}
}

// Run fetches Documents when a provider is configured, and then periodically, until ctx is done.
func (r *Renewer) Run(ctx context.Context) {
	defer r.fetches.Wait()
	r.mu.Lock()
	r.ctx = ctx
	r.mu.Unlock()
	r.starting.Do(func() { close(r.started) })
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.ctx = nil
	}()
	for ctx.Err() == nil {
		providers, changed := r.o.Providers()
		r.renew(providers)
		if len(providers) > 0 {
			sleep.AtMost(ctx, pollProviders)
			continue
		}
		sleep.On(ctx, changed)
	}
}

// renew starts the fetches that are due.
func (r *Renewer) renew(providers map[string]Provider) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name := range r.tasks {
		if _, there := providers[name]; !there {
			delete(r.tasks, name)
		}
	}
	for name, provider := range providers {
		t := r.task(name, provider)
		has := r.o.Current(name, provider.Authority) != nil
		active := r.o.Active(name, provider.Authority)
		switch {
		case active && !t.active && has:
			t.next = time.Now().Add(rand.N(firstRenewal))
		case active && t.had && !has: // somebody has deleted it
			t.next = time.Now()
		case !active:
			t.problem = nil
		}
		t.active, t.had = active, has
		if t.active && t.fetching == nil && !time.Now().Before(t.next) {
			r.start(name, t)
		}
	}
}

// task returns the task of a provider. If its settings have changed, it returns a new one. The caller holds mu.
func (r *Renewer) task(name string, provider Provider) *task {
	t := r.tasks[name]
	if t == nil || t.provider != provider {
		t = &task{provider: provider, retry: sleep.Backoff{Least: retryLeast, Most: retryMost}}
		r.tasks[name] = t
	}
	return t
}

// start starts a fetch. The caller holds mu.
func (r *Renewer) start(name string, t *task) {
	ended := make(chan struct{})
	t.fetching = ended
	ctx := r.ctx
	r.fetches.Go(func() {
		defer close(ended)
		last := r.o.Current(name, t.provider.Authority)
		d, err := Fetch(ctx, t.provider, last)
		if err == nil && d != last && r.isCurrent(name, t) {
			r.o.Logger.Info("fetched the keys of a token issuer", "provider", name, "authority", t.provider.Authority)
			r.o.Save(ctx, name, d)
		}
		if r.o.Done != nil && ctx.Err() == nil {
			r.o.Done(ctx, name, err)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		t.fetching = nil
		if ctx.Err() == nil {
			r.finish(name, t, err)
		}
	})
}

// isCurrent returns false if the provider's settings have changed or it was removed.
func (r *Renewer) isCurrent(name string, t *task) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.tasks[name] == t
}

// finish records the result of a fetch. The caller holds mu.
func (r *Renewer) finish(name string, t *task, err error) {
	switch {
	case err == nil:
		if t.problem != nil {
			r.o.Logger.Info("the keys of a token issuer can be fetched again", "provider", name)
		}
		t.problem = nil
		t.retry.Reset()
		t.next = time.Now().Add(renewEvery - rand.N(renewEvery/3))
		return
	case t.problem == nil:
		t.problem = &Problem{Provider: name, Error: err.Error(), Since: time.Now().UTC()}
		r.o.Logger.Warn("the keys of a token issuer can't be fetched", "provider", name, "err", err)
	case t.problem.Error != err.Error():
		t.problem = &Problem{Provider: name, Error: err.Error(), Since: t.problem.Since}
		r.o.Logger.Warn("the keys of a token issuer still can't be fetched", "provider", name, "err", err)
	}
	t.next = time.Now().Add(t.retry.Next())
}

// Refresh fetches a provider's Document because of an unknown key id, unless it did so within the Cooldown. Concurrent
// calls share one fetch. It returns the newest Document, or nil if there is none. err is the reason why the last fetch
// failed, or a *CooldownError if that fetch began before the call. wait is the time until another call can cause a
// fetch.
func (r *Renewer) Refresh(ctx context.Context, name string) (d *Document, wait time.Duration, err error) {
	providers, _ := r.o.Providers()
	provider, there := providers[name]
	if !there {
		return nil, 0, ErrUnknownProvider
	}
	select {
	case <-r.started: // the first requests can arrive before Run has begun
	case <-ctx.Done():
		return r.o.Current(name, provider.Authority), 0, ctx.Err()
	}
	first, began := r.o.Current(name, provider.Authority), time.Now()
	for {
		ended, wait, err := r.ask(name, provider, began)
		if ended == nil {
			return r.o.Current(name, provider.Authority), wait, err
		}
		if !sleep.On(ctx, ended) {
			return first, 0, ctx.Err()
		}
		if d := r.o.Current(name, provider.Authority); d != first {
			return d, 0, nil
		}
		// That fetch may have begun before the provider had the new key, so ask again.
	}
}

// ask returns a channel that is closed when the current fetch ends. If no fetch is running, ask starts one. If a fetch
// is not allowed yet, ask returns nil, the time until it is allowed, and the error for Refresh to return. began is when
// Refresh was called.
func (r *Renewer) ask(name string, provider Provider, began time.Time) (ended <-chan struct{}, wait time.Duration, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.task(name, provider)
	if t.fetching != nil {
		return t.fetching, 0, nil
	}
	if t.problem != nil {
		err = errors.New(t.problem.Error)
	}
	if r.ctx == nil {
		return nil, 0, errors.New("the gateway is not running")
	}
	has := r.o.Current(name, provider.Authority) != nil
	if wait = time.Until(t.asked.Add(Cooldown)); !has && t.problem != nil {
		wait = time.Until(t.next)
	}
	if wait > 0 {
		if err == nil && t.asked.Before(began) {
			err = &CooldownError{Until: t.asked.Add(Cooldown)}
		}
		return nil, wait, err
	}
	// The first Document and its repeated attempts are needed anyway. They don't delay the fetch for a new key.
	if has || t.problem == nil && !t.next.IsZero() {
		t.asked = time.Now()
	}
	r.start(name, t)
	return t.fetching, 0, nil
}

// Problems returns why Documents can't be fetched, sorted by provider.
func (r *Renewer) Problems() (problems []Problem) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.tasks {
		if t.problem != nil {
			problems = append(problems, *t.problem)
		}
	}
	xslices.SortBy(problems, func(p Problem) string { return p.Provider })
	return problems
}

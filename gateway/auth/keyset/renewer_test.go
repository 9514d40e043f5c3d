package keyset_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/auth/keyset"
	"grapevine/kv"
)

// renewing is a running Renewer whose Documents are in a Sets.
type renewing struct {
	*keyset.Renewer
	sets keyset.Sets

	mu        sync.Mutex // guards the fields below
	providers map[string]keyset.Provider
	changed   chan struct{}
	done      func() // is called once, at the end of the next fetch
}

func (r *renewing) configure(providers map[string]keyset.Provider) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.providers = providers
	close(r.changed)
	r.changed = make(chan struct{})
}

func renew(t *testing.T, i *issuer) *renewing {
	r := &renewing{changed: make(chan struct{})}
	r.Renewer = keyset.NewRenewer(keyset.RenewerOptions{
		Providers: func() (map[string]keyset.Provider, <-chan struct{}) {
			r.mu.Lock()
			defer r.mu.Unlock()
			return r.providers, r.changed
		},
		Current: r.sets.Get,
		Save:    func(_ context.Context, provider string, d *keyset.Document) { r.sets.SetOwn(provider, d) },
		Active:  func(string, string) bool { return true },
		Done: func(context.Context, string, error) {
			r.mu.Lock()
			done := r.done
			r.done = nil
			r.mu.Unlock()
			if done != nil {
				done()
			}
		},
		Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		r.Run(ctx)
	}()
	t.Cleanup(func() { cancel(); <-ended })
	r.configure(map[string]keyset.Provider{"main": i.provider()})
	r.await(t, "the first keys", func() bool { return r.sets.Get("main", i.URL) != nil })
	return r
}

func (r *renewing) await(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for began := time.Now(); !holds(); <-time.After(time.Second) {
		if time.Since(began) > 20*time.Minute {
			t.Fatalf("%s: not within 20 minutes", what)
		}
	}
}

// inFakeTime runs a test in a bubble. The provider is outside, because time stands still while a server in the bubble
// waits for connections.
func inFakeTime(t *testing.T, test func(t *testing.T, i *issuer, r *renewing)) {
	i := newIssuer(t, httptest.NewServer)
	synctest.Test(t, func(t *testing.T) { test(t, i, renew(t, i)) })
}

// The last keys stay in use while the provider can't be reached. It gets about one request a minute.
func TestOutage(t *testing.T) {
	inFakeTime(t, func(t *testing.T, i *issuer, r *renewing) {
		first := r.sets.Get("main", i.URL)
		i.change(func() { i.down = true })
		began := time.Now()
		for time.Since(began) < time.Hour {
			<-time.After(time.Second)
			if r.sets.Get("main", i.URL) != first {
				t.Fatalf("the keys were lost after %v", time.Since(began))
			}
		}
		problems := r.Problems()
		if len(problems) != 1 || problems[0].Provider != "main" || time.Since(problems[0].Since) < 45*time.Minute || !strings.Contains(problems[0].Error, "openid-configuration") {
			t.Errorf("got %+v", problems)
		}
		i.change(func() { i.down, i.keys = false, set(newKey(t, "b")) })
		r.await(t, "new keys after the outage", func() bool { return r.sets.Get("main", i.URL) != first })
		if problems := r.Problems(); len(problems) != 0 {
			t.Errorf("after the outage: %+v", problems)
		}
	})
}

// A key that the provider has withdrawn is accepted for at most ten minutes. The others are fetched once in that time.
func TestPeriodicRenewal(t *testing.T) {
	inFakeTime(t, func(t *testing.T, i *issuer, r *renewing) {
		first, began := r.sets.Get("main", i.URL), time.Now()
		i.change(func() { i.keys = set(newKey(t, "b")) })
		r.await(t, "the renewal", func() bool { return r.sets.Get("main", i.URL) != first })
		if took := time.Since(began); took > 10*time.Minute+time.Second {
			t.Errorf("the withdrawn key was accepted for %v", took)
		}
		<-time.After(time.Hour)
		i.change(func() {
			if i.fetches < 7 || i.fetches > 12 {
				t.Errorf("the keys were fetched %d times in an hour", i.fetches)
			}
		})
	})
}

// Anybody can invent key ids. They cause one fetch for each Cooldown.
func TestFloodOfUnknownKeys(t *testing.T) {
	inFakeTime(t, func(t *testing.T, i *issuer, r *renewing) {
		before := i.fetches
		var asking sync.WaitGroup
		for range 50 {
			asking.Go(func() {
				for range 100 { // for 100 seconds
					d, wait, err := r.Refresh(t.Context(), "main")
					if cooldown, is := errors.AsType[*keyset.CooldownError](err); d == nil || err != nil && (!is || time.Until(cooldown.Until) != wait) {
						t.Errorf("got %v, %v, %v", d, wait, err)
					}
					<-time.After(time.Second)
				}
			})
		}
		asking.Wait()
		if n := i.fetches - before; n != 4 { // at 0, 30, 60 and 90 s
			t.Errorf("%d fetches, want 4", n)
		}
	})
}

// Refresh returns the new keys after a rotation, also right after the first fetch.
func TestRotation(t *testing.T) {
	inFakeTime(t, func(t *testing.T, i *issuer, r *renewing) {
		for _, id := range []string{"b", "c"} {
			i.change(func() { i.keys = set(newKey(t, id)) })
			d, _, err := r.Refresh(t.Context(), "main")
			if err != nil || ids(t, d.Keys) != id {
				t.Errorf("got %v, %v; want key %s", d, err, id)
			}
			<-time.After(keyset.Cooldown)
		}
		if _, _, err := r.Refresh(t.Context(), "other"); err != keyset.ErrUnknownProvider {
			t.Errorf("an unknown provider: %v", err)
		}
	})
}

// If the provider changes its keys during a periodic fetch, that fetch is not enough for a token with the new key.
func TestRotationDuringFetch(t *testing.T) {
	inFakeTime(t, func(t *testing.T, i *issuer, r *renewing) {
		got := make(chan string, 1)
		r.mu.Lock()
		r.done = func() {
			i.change(func() { i.keys = set(newKey(t, "b")) })
			go func() {
				d, _, err := r.Refresh(context.Background(), "main")
				if err != nil {
					t.Error(err)
				}
				got <- ids(t, d.Keys)
			}()
			<-time.After(time.Second) // until Refresh waits for this fetch
		}
		r.mu.Unlock()
		if keys := <-got; keys != "b" {
			t.Errorf("got key %s, want b", keys)
		}
	})
}

// A provider with another authority has no keys until they are fetched from there.
func TestChangedAuthority(t *testing.T) {
	other := newIssuer(t, httptest.NewServer)
	inFakeTime(t, func(t *testing.T, i *issuer, r *renewing) {
		if r.sets.Get("main", other.URL) != nil {
			t.Error("the keys of the old authority are used for the new one")
		}
		r.configure(map[string]keyset.Provider{"main": other.provider()})
		r.await(t, "the keys of the new authority", func() bool { return r.sets.Get("main", other.URL) != nil })
	})
}

// A change in the store replaces the keys that the node has fetched for itself.
func TestRefreshWaitsForRun(t *testing.T) {
	i := newIssuer(t, httptest.NewServer)
	synctest.Test(t, func(t *testing.T) {
		var sets keyset.Sets
		r := keyset.NewRenewer(keyset.RenewerOptions{
			Providers: func() (map[string]keyset.Provider, <-chan struct{}) {
				return map[string]keyset.Provider{"main": i.provider()}, nil
			},
			Current: sets.Get,
			Save:    func(_ context.Context, provider string, d *keyset.Document) { sets.SetOwn(provider, d) },
			Active:  func(string, string) bool { return false },
			Logger:  slog.New(slog.DiscardHandler),
		})
		time.AfterFunc(time.Second, func() { r.Run(t.Context()) })
		if d, _, err := r.Refresh(t.Context(), "main"); d == nil {
			t.Errorf("got no keys: %v", err)
		}
	})
}

func TestSets(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	var sets keyset.Sets
	own := &keyset.Document{Authority: "https://a.example", Issuer: "own"}
	sets.SetOwn("main", own)
	write := func(value string) {
		t.Helper()
		put(t, store, "gateway/jwks/main", value)
		sets.Read(store.View())
	}
	write(`{"authority":"https://a.example","issuer":"stored"}`)
	stored := sets.Get("main", "https://a.example")
	if stored == nil || stored.Issuer != "stored" || len(sets.Own()) != 0 {
		t.Fatalf("got %+v, own %v", stored, sets.Own())
	}
	sets.SetOwn("main", own)
	put(t, store, "app/x", "1")
	if sets.Read(store.View()); sets.Get("main", "https://a.example") != own {
		t.Error("another key in the store replaces the node's own keys")
	}
	if sets.SetOwn("main", nil); sets.Get("main", "https://a.example") != stored {
		t.Error("an unchanged document has another pointer")
	}
	if write("broken"); sets.Get("main", "https://a.example") != nil {
		t.Error("a broken document is used")
	}
}

func put(t *testing.T, store *kv.Store, key, value string) {
	t.Helper()
	commit, _, err := store.View().Resolve(kv.Txn{Then: []kv.Op{kv.Put(kv.Key(key), []byte(value))}})
	if err == nil {
		err = store.Merge(commit)
	}
	if err != nil {
		t.Fatal(err)
	}
}

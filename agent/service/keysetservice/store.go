package keysetservice

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/auth/keyset"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// problemPrefix is the prefix of the keys with the leader's problems, which all nodes show.
const problemPrefix = "cluster/jwks-problems/"

// writeTimeout limits a write to the store, and the wait until the gateway has it.
const writeTimeout = 5 * time.Second

// save puts a new Document into use: for all nodes if this node leads and can write, else for this node alone.
func (m *Manager) save(ctx context.Context, provider string, d *keyset.Document) {
	if !m.leads() || !m.store(ctx, provider, d) {
		m.sets.SetOwn(provider, d)
	}
}

// store writes a Document for all nodes. It returns false if that failed.
func (m *Manager) store(ctx context.Context, provider string, d *keyset.Document) bool {
	value, err := json.Marshal(d)
	if err != nil {
		return false
	}
	result, ok := m.propose(ctx, "fetched the keys of "+provider, kv.Put(kv.Key(keyset.Prefix+provider), value))
	if !ok {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	return m.o.Gateway.Wait(ctx, result.Rev) == nil
}

func (m *Manager) propose(ctx context.Context, message string, ops ...kv.Op) (kv.Result, bool) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	result, err := m.o.Propose(ctx, kv.Txn{Then: ops, By: "agent " + m.o.Name, At: m.o.Clock.Now(), Message: "jwks: " + message})
	if err != nil {
		m.o.Logger.Debug("the keys of token issuers can't be written to the store", "what", message, "err", err)
	}
	return result, err == nil
}

// leftovers returns the operations that delete the stored data of removed providers, or nil.
func (m *Manager) leftovers(providers map[string]keyset.Provider) (old []kv.Op) {
	view := m.o.Store.View()
	for _, prefix := range []string{keyset.Prefix, problemPrefix} {
		for entry := range view.Under(strings.TrimSuffix(prefix, "/")) {
			if _, there := providers[strings.TrimPrefix(string(entry.Key), prefix)]; !there {
				old = append(old, kv.Delete(entry.Key))
			}
		}
	}
	return old
}

// rewriteEvery is the minimum time between two changes of the error of a problem. Errors may alternate.
const rewriteEvery = 10 * time.Minute

// record stores the result of a fetch by the leader, so that all nodes can show a problem.
func (m *Manager) record(ctx context.Context, provider string, err error) {
	if m.o.Cluster == nil || !m.o.Cluster.Leads() {
		return
	}
	key := kv.Key(problemPrefix + provider)
	entry, there := m.o.Store.View().Get(key)
	before, now := problemIn(entry), m.o.Clock.Now()
	misdated := before.Since.Sub(now) > rewriteEvery
	reworded := err != nil && err.Error() != before.Error && now.Sub(entry.At).Abs() > rewriteEvery
	switch {
	case err == nil && there:
		m.propose(ctx, provider+" can be reached", kv.Delete(key))
	case err != nil && (!there || misdated || reworded):
		problem := keyset.Problem{Provider: provider, Error: err.Error(), Since: before.Since}
		if !there || misdated {
			problem.Since = now.UTC()
		}
		value, _ := json.Marshal(problem) // strings and times always marshal
		m.propose(ctx, provider+" can't be reached", kv.Put(key, value))
	}
}

func problemIn(entry kv.Entry) (p keyset.Problem) {
	_ = json.Unmarshal(entry.Value, &p) // a missing or invalid one counts as none
	return p
}

// Problems returns why keys can't be fetched, sorted by provider. m may be nil.
func (m *Manager) Problems() []keyset.Problem {
	if m == nil {
		return nil
	}
	problems := m.renewer.Problems()
	for entry := range m.o.Store.View().Under(strings.TrimSuffix(problemPrefix, "/")) {
		p := problemIn(entry)
		if !slices.ContainsFunc(problems, func(own keyset.Problem) bool { return own.Provider == p.Provider }) {
			problems = append(problems, p)
		}
	}
	xslices.SortBy(problems, func(p keyset.Problem) string { return p.Provider })
	return problems
}

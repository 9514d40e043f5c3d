package keysetservice

import (
	"context"
	"errors"
	"time"

	"grapevine/gateway/auth/keyset"
	"grapevine/kv"
)

// Request asks the leader for the newest keys of a provider.
type Request struct {
	Provider    string `json:"provider"`
	Authority   string `json:"authority"`
	MetadataURL string `json:"metadataUrl,omitempty"`
}

func requestAbout(name string, p keyset.Provider) Request {
	return Request{Provider: name, Authority: p.Authority, MetadataURL: p.MetadataURL}
}

// Response is the leader's response.
type Response struct {
	// Rev is the revision of the newest keys in the store. It is empty if the store doesn't have them. The node that
	// asks must then fetch them for itself.
	Rev string `json:"rev,omitempty"`
	// Pending means that the leader is still fetching the keys. Ask again.
	Pending bool `json:"pending,omitempty"`
	// Wait is the time until the leader may fetch the keys again because of an unknown key id.
	Wait time.Duration `json:"wait,omitempty"`
	// Old means that the leader has not fetched the keys for this request, because its previous fetch was too
	// recent.
	Old bool `json:"old,omitempty"`
	// Error is why the leader can't fetch the keys.
	Error string `json:"error,omitempty"`
}

// answerMargin is the minimum time between the leader's answer and the caller's timeout.
const answerMargin = 200 * time.Millisecond

// Response handles a request from another node. It fetches the keys again, unless the previous fetch was too
// recent.
func (m *Manager) Answer(ctx context.Context, q Request) (Response, error) {
	if deadline, bounded := ctx.Deadline(); bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-answerMargin))
		defer cancel()
	}
	providers, _, _ := m.o.Gateway.Providers()
	if requestAbout(q.Provider, providers[q.Provider]) != q {
		return Response{}, nil
	}
	_, wait, err := m.renewer.Refresh(ctx, q.Provider)
	a := Response{Wait: wait, Pending: ctx.Err() != nil}
	if _, a.Old = errors.AsType[*keyset.CooldownError](err); err != nil && !a.Old {
		a.Error = err.Error()
	}
	if entry, there := m.o.Store.View().Get(keyset.Prefix + kv.Key(q.Provider)); there && m.sets.IsStored(q.Provider, q.Authority) {
		a.Rev = entry.ModRev.String()
	}
	return a, nil
}

// quiet is the stored result of a request to the leader. The field until is the earliest time at which the
// request may be sent again.
type quiet struct {
	until    time.Time
	answered bool
	err      error
}

const (
	// askTimeout is the time limit for one request. The leader answers earlier, unless it can't be reached.
	askTimeout = 2 * time.Second
	// silentFor is the time for which a request is not repeated after the leader did not answer it.
	silentFor = 10 * time.Second
)

// ask asks the leader to fetch the keys of a provider, and waits until this node's gateway has them. If the
// leader may not fetch them again yet, ask returns a *keyset.CooldownError. If answered is false, the leader did
// not help, and this node must fetch the keys itself.
func (m *Manager) ask(ctx context.Context, q Request) (answered bool, err error) {
	m.mu.Lock()
	last, known := m.quiet[q]
	m.mu.Unlock()
	if known && time.Now().Before(last.until) {
		if last.answered && last.err == nil {
			return true, &keyset.CooldownError{Until: last.until}
		}
		return last.answered, last.err
	}
	a, err := m.askOnce(ctx, q)
	for err == nil && a.Pending {
		a, err = m.askOnce(ctx, q)
	}
	if ctx.Err() != nil {
		return true, ctx.Err()
	}
	next := quiet{until: time.Now().Add(silentFor)}
	if err == nil && (a.Rev != "" || a.Error != "") {
		next = quiet{until: time.Now().Add(a.Wait), answered: true}
	}
	if a.Error != "" {
		next.err = errors.New(a.Error)
	}
	if rev, err := kv.ParseRev(a.Rev, 0); err == nil && next.answered {
		if err := m.o.Gateway.Wait(ctx, rev); err != nil {
			return true, err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.quiet[q] = next
	if next.answered && next.err == nil && a.Old {
		return true, &keyset.CooldownError{Until: next.until}
	}
	return next.answered, next.err
}

func (m *Manager) askOnce(ctx context.Context, q Request) (Response, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return m.o.Cluster.AskKeys(ctx, q)
}

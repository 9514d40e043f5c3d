package revocation

import (
	"encoding/json"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/sortedmap"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// List answers whether a session or a token is revoked. A nil or zero List is empty.
type List struct {
	// Now returns the time with which the expiry of entries is compared; nil: time.Now. Set it before Read.
	Now func() time.Time

	current atomic.Pointer[lookup] // nil: there are no entries

	// Only Read uses these.
	view    kv.View
	entries map[kv.Key]*Entry
}

// lookup has the entries by the names in them. It is immutable.
type lookup struct {
	bySubject, bySession, byToken sortedmap.Map[[]*Entry]
	count                         int
	now                           func() time.Time
}

// Read takes over the entries of a view. It must not be called concurrently. Its cost depends on the number of keys that
// have changed since the previous view, if the view remembers them.
func (l *List) Read(view kv.View) {
	changed, known := view.ChangedSince(l.view)
	l.view = view
	now := l.current.Load()
	if !known || l.entries == nil {
		changed, now, l.entries = nil, nil, map[kv.Key]*Entry{}
		for stored := range view.Under(strings.TrimSuffix(Prefix, "/")) {
			changed = append(changed, stored.Key)
		}
	} else if !slices.ContainsFunc(changed, isOurs) {
		return
	}
	if now == nil {
		now = &lookup{}
	}
	e := edit{now.bySubject.Edit(), now.bySession.Edit(), now.byToken.Edit()}
	for _, key := range changed {
		if !isOurs(key) {
			continue
		}
		if old := l.entries[key]; old != nil {
			delete(l.entries, key)
			e.change(old, func(list []*Entry) []*Entry { return xslices.Except(list, old) })
		}
		stored, _ := view.Get(key)
		if added := Decode(stored.Value); added != nil {
			l.entries[key] = added
			e.change(added, func(list []*Entry) []*Entry { return append(slices.Clip(list), added) })
		}
	}
	if len(l.entries) == 0 {
		l.current.Store(nil)
		return
	}
	if l.Now == nil {
		l.Now = time.Now
	}
	l.current.Store(&lookup{e.bySubject.Now(), e.bySession.Now(), e.byToken.Now(), len(l.entries), l.Now})
}

func isOurs(key kv.Key) bool { return strings.HasPrefix(string(key), Prefix) }

type edit struct{ bySubject, bySession, byToken *sortedmap.Edit[[]*Entry] }

// change replaces the lists for the names in an entry.
func (e edit) change(entry *Entry, next func([]*Entry) []*Entry) {
	for by, name := range map[*sortedmap.Edit[[]*Entry]]string{e.bySubject: entry.Subject, e.bySession: entry.SessionID, e.byToken: entry.TokenID} {
		if name == "" {
			continue
		}
		if list := next(by.Get(name)); len(list) > 0 {
			by.Set(name, list)
		} else {
			by.Del(name)
		}
	}
}

func (l *List) load() *lookup {
	if l == nil {
		return nil
	}
	return l.current.Load()
}

// Len returns the number of entries.
func (l *List) Len() int {
	if now := l.load(); now != nil {
		return now.count
	}
	return 0
}

// latest returns the latest At of the entries that apply to a provider, or the zero Time. Entries with a session id count
// only if ofSessions is true.
func (l *lookup) latest(entries []*Entry, provider string, ofSessions bool) (at time.Time) {
	for _, e := range entries {
		if (e.Provider == "" || e.Provider == provider) && (ofSessions || e.SessionID == "") && e.At.After(at) && l.now().Before(e.Expires) {
			at = e.At
		}
	}
	return at
}

// SessionsUntil returns the time up to which the sessions of a browser are revoked, or the zero Time. id is the claim sid.
// If a session has none, every logout of its user ends it, because it could be the one that was meant.
func (l *List) SessionsUntil(provider, subject, id string) time.Time {
	now := l.load()
	if now == nil {
		return time.Time{}
	}
	return now.until(provider, subject, id, id == "")
}

func (l *lookup) until(provider, subject, id string, anySession bool) time.Time {
	user, session := l.latest(l.bySubject.Get(subject), provider, anySession), l.latest(l.bySession.Get(id), provider, true)
	if user.After(session) {
		return user
	}
	return session
}

// Token reports whether a caller's bearer token is revoked. A token that doesn't say when it was issued counts as old.
func (l *List) Token(caller *exchange.Identity) bool {
	now := l.load()
	if now == nil {
		return false
	}
	for _, claim := range [...]string{"jti", "uti"} { // uti is the name in Microsoft Entra ID
		if id, _ := caller.Claims[claim].(string); !now.latest(now.byToken.Get(id), caller.Provider, true).IsZero() {
			return true
		}
	}
	session, _ := caller.Claims["sid"].(string)
	until := now.until(caller.Provider, caller.Subject, session, false)
	if until.IsZero() {
		return false
	}
	issued, _ := caller.Claims["iat"].(json.Number)
	seconds, err := issued.Float64()
	return err != nil || seconds*1000 <= float64(until.UnixMilli())
}

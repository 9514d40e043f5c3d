package httpcache

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"grapevine/gateway/auth/identity"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
)

// This file finds the headers that prevent all hits of a route, because they keep responses apart and differ in each request.

const (
	// missesForAlarm is how often in a row a header must have another value for a URL that was fetched before.
	missesForAlarm = 16
	// These limit the memory of a route, because clients choose the URLs and the headers.
	rememberedValues, maxSuspects, maxSuspectName = 128, 8, 64
)

// misses describes the responses that a route has stored since a request last found one.
type misses struct {
	ended   atomic.Bool // a request has found a response, so suspects is outdated
	episode finding.Episode

	// Cache.mu guards these.
	last     *[rememberedValues]headerValue // nil until it is needed; indexed by headerValue.at
	suspects []suspect
}

// headerValue has the hashes of a URL with a header's name, and of that header's value.
type headerValue struct{ at, value uint64 }

// suspect is a header that had another value in several misses in a row.
type suspect struct {
	name   string
	misses int
}

// end records that a request has found a response. Most calls only read, so that hits don't contend.
func (m *misses) end() {
	if !m.ended.Load() {
		m.ended.Store(true)
	}
}

// countMiss compares the headers that select the new entry e with those of the URL's previous fetch. The caller holds Cache.mu.
func (f *fetch) countMiss(e *entry) {
	if f.stale != nil {
		return
	}
	m := f.scope.misses
	if m.ended.Swap(false) {
		m.suspects = m.suspects[:0]
	}
	url := xxhash.Sum64String(f.at.Host)*31*31 + xxhash.Sum64String(f.at.Path)*31 + xxhash.Sum64String(f.at.Query)
	for _, field := range f.forwarded {
		if len(field.Name) > maxSuspectName || !f.selects(field.Name, e) {
			continue
		}
		now := headerValue{url ^ xxhash.Sum64(field.Name), xxhash.Sum64(f.forwarded.Get(string(field.Name)))}
		if m.compare(field.Name, now) >= missesForAlarm {
			m.episode.Extend()
			f.policy.cache.neverHit[f.scope] = struct{}{}
		}
	}
}

// selects reports whether a header of the request is in the key of e, and may differ for one URL.
func (f *fetch) selects(name []byte, e *entry) bool {
	isNamed := func(listed string) bool { return exchange.SameField(name, listed) }
	switch {
	case slices.ContainsFunc(e.vary, isNamed), slices.ContainsFunc(f.policy.FromRequest, isNamed):
		return true
	case slices.ContainsFunc(f.policy.spec.Headers, func(listed spec.HeaderName) bool { return isNamed(string(listed)) }):
		return true
	case redirecting.Has(name):
		return !aboutTheURL.Has(name) && (!isRequestID(name) || namesSecret(name))
	case namesSecret(name):
		return e.variesBySecrets() && !f.policy.IdentityHeaders.Has(name)
	}
	return e.variesByUnknown() && f.isUnknown(name)
}

// aboutTheURL are the redirecting headers that are not in the key, or that only repeat a part of the URL.
var aboutTheURL = identity.NewNames("Forwarded", "X-Forwarded-For", "X-Original-Forwarded-For", "X-Forwarded-Proto", "X-Forwarded-Host", "X-Forwarded-Port")

// compare remembers the value of a header, and returns in how many misses in a row it has changed.
func (m *misses) compare(name []byte, now headerValue) (changes int) {
	if m.last == nil {
		m.last = new([rememberedValues]headerValue)
	}
	slot := &m.last[now.at%rememberedValues]
	before := *slot
	*slot = now
	i := slices.IndexFunc(m.suspects, func(s suspect) bool { return exchange.EqualName(name, s.name) })
	switch {
	case before.at != now.at: // the slot had another URL or header, so there is nothing to compare
	case before == now && i >= 0:
		m.suspects = slices.Delete(m.suspects, i, i+1)
	case i >= 0:
		m.suspects[i].misses++
		return m.suspects[i].misses
	case before != now && len(m.suspects) < maxSuspects:
		m.suspects = append(m.suspects, suspect{string(name), 1})
	}
	return 0
}

// Alarms returns an alarm for each route whose hits a header prevents. live returns the policy of a route, or nil.
func (c *Cache) Alarms(live func(route string) *Policy) (alarms finding.Alarms) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forgetAlarms(live)
	for _, s := range slices.SortedFunc(maps.Keys(c.neverHit), func(a, b *scope) int { return cmp.Compare(a.route, b.route) }) {
		var names []string
		for _, header := range s.misses.suspects {
			if header.misses >= missesForAlarm {
				names = append(names, header.name)
			}
		}
		if names != nil {
			alarms.Add(finding.CacheNeverHits, "the cache of route %s has no hits, because the header %s differs in each request",
				s.route, strings.Join(names, " and ")).Subject = s.route
		}
	}
	return alarms
}

// forgetAlarms removes the routes that have changed, have had a hit, or are no longer used. The caller holds mu.
func (c *Cache) forgetAlarms(live func(route string) *Policy) {
	for s := range c.neverHit {
		p := live(s.route)
		isLive := p != nil && p.scope == s
		if !isLive || s.misses.ended.Load() || !s.misses.episode.Active() {
			delete(c.neverHit, s)
		}
	}
}

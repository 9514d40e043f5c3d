package acme

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"grapevine/gateway/certs"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

func TestStatesOfAHost(t *testing.T) {
	inTerm(t, "steps", func(t *testing.T, f *fixture) {
		want := func(when string, s HostStatus) {
			t.Helper()
			s.Host, s.Origin = shop, f.config.Origins[shop]
			got, found := f.Host(shop)
			same(t, when, []any{got, found}, []any{s, true})
			same(t, when, f.Hosts(), []HostStatus{s})
		}
		f.add(shop, spec.OriginListed)
		want("listed", HostStatus{State: HostOrdered})
		f.add(shop, spec.OriginTenant)
		want("new", HostStatus{State: HostWaiting, Reason: "it has not been checked yet"})
		long := f.issue(shop, 0, week)
		want("stored, but not yet served", HostStatus{State: HostOrdered})
		f.putRecord(shop, record{Problem: Problem{Error: "refused"}, Next: in(time.Hour + time.Millisecond)})
		want("failed", HostStatus{State: HostFailed, Reason: "refused", NextAttempt: in(time.Hour)})

		f.spend(f.config.domainBudget(shop, in(0)), 40)
		f.spend(f.config.orderBudgets(spec.OriginTenant, false, in(0))[0], 5400+9) // half of them, and one in each second
		for wait, r := range map[time.Duration]record{week / 40: {}, 0: {Paid: true}, 10 * time.Second: {Paid: true, Retry: 1}} {
			r.State, r.Queued = HostOrdered, true
			f.putRecord(shop, r)
			want("queued", HostStatus{State: HostOrdered, NextAttempt: in(wait)})
		}
		f.add(shop, spec.OriginListed)
		f.putRecord(shop, record{State: HostOrdered, Queued: true})
		want("the operator's needs no weekly budget", HostStatus{State: HostOrdered, NextAttempt: in(0)})

		f.l.commit(kv.Put(progressKey(shop), []byte("{")))
		f.serve(f.issue("*.example.com", 0, day), long)
		want("with a damaged record", HostStatus{State: HostServed, NotAfter: in(week)})
	})
	inTerm(t, "unknown", func(t *testing.T, f *fixture) {
		found := func(m *Manager) bool {
			_, found := m.Host(shop)
			return found
		}
		var none *Manager
		same(t, "without a Manager", []any{found(none), len(none.Hosts()), len(none.Problems())}, []any{false, 0, 0})
		same(t, "not configured", found(f.Manager), false)
		f.l.config.Store(nil)
		same(t, "without a configuration", []any{found(f.Manager), len(f.Hosts())}, []any{false, 0})
		f.l.config.Store(f.a.config(shop))
		same(t, "just configured", found(f.Manager), true)
	})
	inTerm(t, "on its listener", func(t *testing.T, f *fixture) {
		c := f.issue(shop, 0, week)
		c.Scope = &certs.Scope{Listeners: []spec.ListenerName{"partners"}}
		f.l.certs.Set(certs.Keys, []*certs.Certificate{c})
		f.config.Listeners = map[string][]spec.ListenerName{shop: {"partners"}, "other.test": {"partners"}}
		f.add(shop, spec.OriginListener)
		f.add("other.test", spec.OriginListed)
		same(t, "hosts", f.Hosts(), []HostStatus{
			{Host: "other.test", Origin: spec.OriginListed, State: HostOrdered},
			{Host: shop, Origin: spec.OriginListener, State: HostServed, NotAfter: in(week)},
		})
		f.add("without.test", spec.OriginListener)
		f.config.SkipCovered = true
		f.add(shop, spec.OriginRoute)
		same(t, "as the host of a route", f.Hosts()[1], HostStatus{Host: shop, Origin: spec.OriginRoute, State: HostOrdered})
	})
}

func TestWhichRecordsAreProblems(t *testing.T) {
	inTerm(t, "each kind", func(t *testing.T, f *fixture) {
		for name, r := range map[string]record{
			"failed": {Retry: 1}, "blocked": {State: HostWaiting}, "left": {State: HostWaiting, Left: true}, "queued": {State: HostOrdered},
		} {
			f.add(name, spec.OriginTenant)
			f.issue(name, 0, day)
			r.Error, r.At = "why", in(0)
			f.putRecord(name, r)
		}
		f.add("new", spec.OriginTenant)
		f.putRecord("new", record{State: HostWaiting})
		f.issue("removed", 0, day)
		f.putRecord("removed", record{State: HostWaiting})
		f.putRecord("gone", record{Retry: 1})
		f.putRecord("leaders", record{})
		f.add("damaged", spec.OriginTenant)
		f.issue("damaged", 0, day)
		damaged := []byte(`{"state":"waiting-for-dns","host":1}`)
		f.l.commit(kv.Put(problemKey("damaged"), damaged), kv.Put(progressKey("damaged"), damaged))
		failed := Problem{"failed", "why", in(0)}
		same(t, "problems", f.Problems(), []Problem{failed, {Host: "leaders"}, {"blocked", "its renewal waits for DNS: why", in(0)}})
		same(t, "text", failed.String(), "certificate for failed: can't be obtained (2000-01-01T00:00:00Z): why")
	})
}

func TestOnlyTheCurrentChallengeIsAnswered(t *testing.T) {
	inTerm(t, "steps", func(t *testing.T, f *fixture) {
		h := f.add(shop, spec.OriginListed)
		c := acme.Challenge{Type: "http-01", Token: "token", KeyAuthorization: "answer", Identifier: acme.Identifier{Type: "dns", Value: shop}}
		var spread kv.Rev
		f.o.Spread = func(ctx context.Context, rev kv.Rev) {
			spread = rev
			<-ctx.Done()
		}
		same(t, "wait for other nodes", timed(func() { wantError(t, storeSolver{h}.Present(t.Context(), c), "") }), 10*time.Second)
		same(t, "revision", spread, f.view().Rev())
		same(t, "answer", f.HTTPAnswer("SHOP.example.com", "token"), "answer")
		same(t, "another token", f.HTTPAnswer(shop, "other"), "")
		same(t, "another host with the same key", f.HTTPAnswer(shop+"!", "token"), "")
		same(t, "another type", f.TLSAnswer(shop) == nil, true)
		c.Type = "tls-alpn-01"
		wantError(t, storeSolver{h}.Present(t.Context(), c), "")
		same(t, "only TLS is answered", f.TLSAnswer(shop) != nil && f.HTTPAnswer(shop, "token") == "", true)

		data, _ := json.Marshal(c)
		f.putFiles(challengeKey(f.authority, shop), map[kv.Key][]byte{"": append([]byte(`{"url":1,`), data[1:]...)})
		f.putFiles(serversPrefix+"/other", map[kv.Key][]byte{"": data})
		same(t, "damaged, or elsewhere", f.TLSAnswer(shop) == nil, true)
		f.l.noQuorum.Store(true)
		h.validation = validation{}
		c.URL = "https://ca.test/challenge"
		wantError(t, storeSolver{h}.Present(canceled(), c), "no quorum")
		same(t, "validation that was not stored", h.validation.url, "")
	})
}

func TestWhichCertificateIsServed(t *testing.T) {
	inTerm(t, "of several authorities", func(t *testing.T, f *fixture) {
		served := func() time.Duration {
			return time.Until(f.toServe(f.readPairs(f.view(), nil), f.config)[0].TLS.Leaf.NotAfter)
		}
		f.issue(shop, -day, 2*time.Second)
		for i, name := range []string{"-a", "-c", "-b"} {
			f.authority = name
			pass(time.Millisecond)
			f.issue(shop, -day, time.Duration(i+1)*day)
		}
		pass(time.Second - 3*time.Millisecond)
		same(t, "the configured one", served(), time.Second)
		pass(time.Second)
		same(t, "the last one, after its expiry", served(), 3*day-2*time.Second)
	})
	inTerm(t, "between two writes of an old leader", func(t *testing.T, f *fixture) {
		f.issue(shop, 0, day)
		before, key := f.readPairs(f.view(), nil), certificateKey(f.authority, shop)
		same(t, "an unchanged pair is not read again", f.readPairs(f.view(), before)[key] == before[key], true)
		_, other, _ := newKey()
		f.putFiles(key, map[kv.Key][]byte{".key": other})
		same(t, "with the pair from before", f.readPairs(f.view(), before), before)
		same(t, "without it", len(f.readPairs(f.view(), nil)), 0)
	})
	inTerm(t, "as the default", func(t *testing.T, f *fixture) {
		for _, name := range []string{"customer", "former", "own"} {
			f.issue(name, 0, day)
		}
		neverDefault := func() (list []bool) {
			for _, c := range f.toServe(f.readPairs(f.view(), nil), f.config) {
				list = append(list, c.NeverDefault)
			}
			return list
		}
		f.add("own", spec.OriginListed)
		same(t, "without customers", neverDefault(), []bool{false, false, false})
		f.add("customer", spec.OriginTenant)
		same(t, "with customers", neverDefault(), []bool{true, true, false})
	})
}

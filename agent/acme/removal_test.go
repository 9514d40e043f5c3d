package acme

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"grapevine/agent/acme/dnsprovider"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// dnsService is a DNS provider that has only errors.
type dnsService struct {
	add, remove error
	removals    testutil.Log
}

func (s *dnsService) Add(context.Context, string, string, string) error { return s.add }

func (s *dnsService) Remove(_ context.Context, _, name, _ string) error {
	s.removals.Write([]byte(name + "\n"))
	return s.remove
}

func (f *fixture) withProvider(s *dnsService) {
	f.config.DNS = true
	f.config.DNSProvider = &dnsprovider.Provider{Zone: "example.com", Service: s}
	f.locate = func(p *dnsprovider.Provider, _ context.Context, name string) (string, error) {
		if !p.InZone(name) {
			return "", dnsprovider.ErrOutsideZone
		}
		return name, nil
	}
}

// stateOf returns what the store says about a DNS record.
func (f *fixture) stateOf(r txtRecord) string {
	entry, there := f.view().Get(r.key())
	switch stored := readTXT(entry); {
	case !there:
		return "forgotten"
	case stored.Removed:
		return "removed"
	case f.isLeft(stored):
		return "left"
	}
	return "in use"
}

func dnsChallenge(name string) acme.Challenge {
	return acme.Challenge{URL: "challenge", Identifier: acme.Identifier{Value: name}}
}

func TestWhoCreatesADNSRecord(t *testing.T) {
	inTerm(t, "steps", func(t *testing.T, f *fixture) {
		s := &dnsSolver{host: f.add(shop, spec.OriginListed)}
		s.leaveChanges = func() {}
		wantError(t, s.Present(t.Context(), dnsChallenge(shop)), "dns-01 needs a way to change DNS records")
		wantError(t, s.CleanUp(t.Context(), acme.Challenge{}), "")
		f.withProvider(new(dnsService))
		wantError(t, s.Present(t.Context(), dnsChallenge("other.test")), dnsprovider.ErrOutsideZone.Error())
		f.o.DNSCommand = "command"
		for name, byCommand := range map[string]bool{shop: false, "other.test": true} {
			r, err := s.place(t.Context(), dnsChallenge(name))
			wantError(t, err, "")
			same(t, name, []any{r.Name, r.ByCommand}, []any{"_acme-challenge." + name, byCommand})
		}
		f.config.DNSWait = time.Minute
		wantError(t, s.Present(t.Context(), dnsChallenge(shop)), "")
		wantError(t, s.Wait(canceled(), acme.Challenge{}), "canceled")
		f.l.noQuorum.Store(true)
		wantError(t, s.Present(canceled(), dnsChallenge(shop)), "no quorum")
		same(t, "a record that was not stored", s.record, nil)

		f.putPause(providersHosts, time.Hour)
		f.putPause(shop, time.Minute)
		same(t, "the longest pause", s.pause().Reason, providersHosts)
		same(t, "a customer's host", f.add("other.test", spec.OriginTenant).pause(), nil)
		f.config.DNSProvider = nil
		same(t, "without a provider", s.pause().Reason, shop)
	})
}

func TestDNSRecordAfterItsOrder(t *testing.T) {
	refused := errors.New("refused")
	for name, test := range map[string]struct {
		add, remove error
		requested   bool
		want        string
	}{
		"validated":       {nil, nil, true, "removed"},
		"never looked up": {nil, nil, false, "forgotten"},
		"not removed":     {nil, refused, true, "left"},
		"never added":     {refused, refused, false, "forgotten"},
		"perhaps added":   {refused, context.DeadlineExceeded, false, "left"},
	} {
		inTerm(t, name, func(t *testing.T, f *fixture) {
			f.withProvider(&dnsService{add: test.add, remove: test.remove})
			s := &dnsSolver{host: f.add(shop, spec.OriginListed)}
			left := false
			s.leaveChanges = func() { left = true }
			same(t, "added", errors.Is(s.Present(t.Context(), dnsChallenge(shop)), test.add), true)
			same(t, "during the order", []any{f.stateOf(*s.record), left}, []any{"in use", true})
			s.validation.requested = test.requested
			same(t, "removed", errors.Is(s.CleanUp(t.Context(), acme.Challenge{}), test.remove), true)
			f.l.commit(s.endChallenge(false)...)
			same(t, "afterwards", f.stateOf(*s.record), test.want)
		})
	}
}

func TestWaitForResolvers(t *testing.T) {
	inTerm(t, "steps", func(t *testing.T, f *fixture) {
		f.config.DNSWait = time.Second
		r, other := txtRecord{Name: "n", Value: "new"}, txtRecord{Name: "n", Value: "old"}
		f.l.commit(putJSON(r.key(), r), kv.Put(other.key(), []byte("{")))
		same(t, "alone", f.untilVisible(r), time.Second)
		f.l.commit(putJSON(other.key(), other))
		same(t, "beside another value", f.untilVisible(r), time.Second+cachedFor)
		f.l.commit(f.afterRemoval(other, nil)...)
		pass(10 * time.Second)
		same(t, "after its removal", f.untilVisible(r), cachedFor-10*time.Second)
	})
}

func TestRemovalOfRecordsThatWereLeft(t *testing.T) {
	refused := errors.New("refused")
	for name, test := range map[string]struct {
		change              func(f *fixture, s *dnsService, r *txtRecord)
		state               string
		removals, abandoned int // of two records
	}{
		"removed":         {func(*fixture, *dnsService, *txtRecord) {}, "removed", 2, 0},
		"in use":          {func(f *fixture, _ *dnsService, r *txtRecord) { r.Term = f.began }, "in use", 0, 0},
		"still cached":    {func(_ *fixture, _ *dnsService, r *txtRecord) { r.Removed, r.At = true, in(-cachedFor) }, "removed", 0, 0},
		"not cached":      {func(_ *fixture, _ *dnsService, r *txtRecord) { r.Removed, r.At = true, in(-cachedFor-1) }, "forgotten", 0, 0},
		"fails for a day": {func(_ *fixture, s *dnsService, r *txtRecord) { s.remove, r.At = refused, in(-day) }, "left", 1, 0},
		"fails longer":    {func(_ *fixture, s *dnsService, r *txtRecord) { s.remove, r.At = refused, in(-day-1) }, "removed", 2, 2},
		"old":             {func(_ *fixture, _ *dnsService, r *txtRecord) { r.At = in(-week) }, "removed", 2, 0},
		"paused":          {func(f *fixture, _ *dnsService, _ *txtRecord) { f.putPause(providersHosts, day) }, "left", 0, 0},
		"no quorum":       {func(f *fixture, _ *dnsService, _ *txtRecord) { f.l.noQuorum.Store(true) }, "left", 1, 0},
		"another zone":    {func(_ *fixture, _ *dnsService, r *txtRecord) { r.Name = "other.test" }, "removed", 0, 2},
		"no command":      {func(_ *fixture, _ *dnsService, r *txtRecord) { r.ByCommand = true }, "removed", 0, 2},
		"no settings":     {func(f *fixture, _ *dnsService, _ *txtRecord) { f.config = nil }, "removed", 0, 2},
	} {
		inTerm(t, name, func(t *testing.T, f *fixture) {
			s, r := new(dnsService), txtRecord{Host: shop, Name: shop, At: in(0)}
			f.withProvider(s)
			test.change(f, s, &r)
			for _, r.Value = range []string{"a", "b"} {
				f.l.commit(putJSON(r.key(), r))
			}
			time.AfterFunc(30*time.Second, f.end)
			f.sweep()
			same(t, "state", f.stateOf(r), test.state)
			same(t, "removals", s.removals.Count(r.Name), test.removals)
			same(t, "warnings", f.logs.Count("remove it yourself"), test.abandoned)
		})
	}
	inTerm(t, "single steps", func(t *testing.T, f *fixture) {
		s, r := new(dnsService), txtRecord{Host: shop, Name: shop, Value: "a", Term: f.began, At: in(0)}
		f.withProvider(s)
		f.l.commit(putJSON(r.key(), r))
		same(t, "used again", []any{f.removeLeft(r), s.removals.Count(shop)}, []any{true, 0})
		f.l.commit(f.afterRemoval(r, refused)...)
		s.remove = refused
		same(t, "refused", []any{f.removeLeft(r), f.writes.Count("acme:")}, []any{false, 0})
		s.remove = &dnsprovider.LimitError{Until: in(time.Hour)}
		same(t, "limited", []any{f.removeLeft(r), f.names(pausesPrefix)}, []any{false, providersHosts})
		s.remove = nil
		f.end()
		done, _ := f.turnAtRecord(t.Context(), "*."+shop)
		same(t, "during an order", []any{f.removeLeft(r), s.removals.Count(shop)}, []any{false, 2})
		done()
		same(t, "after the term", []any{f.removeLeft(r), f.stateOf(r)}, []any{false, "left"})
	})
}

func TestCommandThatFails(t *testing.T) {
	inTerm(t, "is not run again", func(t *testing.T, f *fixture) {
		f.o.DNSCommand = filepath.Join(t.TempDir(), "dns")
		if err := os.WriteFile(f.o.DNSCommand, []byte("#!/bin/sh\necho \"no $2 $3\"\nexit 1\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		r := txtRecord{Name: "name", Value: "value", ByCommand: true}
		wantError(t, f.addTXT(t.Context(), r), "dns present: exit status 1: no name. value")
		wantError(t, f.removeTXT(t.Context(), r), "")
		wantError(t, f.removeTXT(canceled(), r), "canceled")
		same(t, "warnings", f.logs.Count("remove it yourself"), 1)
	})
}

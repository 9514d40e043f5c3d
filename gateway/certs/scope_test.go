package certs

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/spec"
)

func within(c *Certificate, listener spec.ListenerName, hosts ...spec.Host) *Certificate {
	settings := &spec.Certificate{Hosts: hosts}
	if listener != "" {
		settings.Listeners = []spec.ListenerName{listener}
	}
	c.Scope = ScopeOf(settings)
	return c
}

func TestScopesDecideWhereACertificateIsOffered(t *testing.T) {
	ca := certstest.NewAuthority(t, "Root")
	issue := func(name string, hours time.Duration, hosts ...string) *Certificate {
		return certificate(t, name, ca.IssueWith(t, validity(-9*time.Hour, hours*time.Hour), hosts...))
	}
	all := []*Certificate{
		within(issue("early", 1, "a.test"), "", "a.test"), within(issue("late", 2, "a.test"), "", "a.test", "both.test"),
		within(issue("unnamed", 3, "x.test"), "", "a.test", "alias.test", "*.deep.wide.test"),
		within(issue("expired", -1, "old.test"), "", "old.test"), within(issue("wide", 1, "b.deep.wide.test"), "", "*.wide.test"),
		within(issue("inner", 1, "in.test"), "inner"), within(issue("inner-a", 1, "a.test"), "inner", "a.test"),
		within(issue("inner-old", -1, "old.test"), "inner", "old.test"),
		within(issue("default", 1, "default.test"), ""), issue("both", 1, "both.test", "second.test"),
	}
	store := NewStore()
	store.Set(Keys, all)
	for _, test := range []struct {
		listener, host, offered string
		valid                   []string
	}{
		{"https", "a.test", "late", []string{"early", "late"}},
		{"https", "alias.test", "unnamed", nil},
		{"https", "both.test", "both", []string{"both"}},
		{"https", "x.test", "default", nil},
		{"https", "old.test", "expired", nil},
		{"https", "c.wide.test", "wide", nil},
		{"https", "b.deep.wide.test", "unnamed", []string{"wide"}},
		{"other", "a.test", "default", nil},
		{"inner", "both.test", "inner", nil},
		{"inner", "old.test", "inner-old", nil},
		{"inner", "in.test", "inner", []string{"inner"}},
		{"inner", "a.test", "inner-a", []string{"inner-a"}},
	} {
		got := must(store.table.Load().certificate(test.listener, &tls.ClientHelloInfo{ServerName: test.host, SupportedVersions: []uint16{tls.VersionTLS13}}))
		offered := all[slices.IndexFunc(all, func(c *Certificate) bool { return c.TLS == got })].Name
		var valid []string
		for _, c := range store.Valid(test.listener, test.host) {
			valid = append(valid, c.Name)
		}
		if offered != test.offered || !slices.Equal(valid, test.valid) {
			t.Errorf("%+v: %s is offered, and %q are valid", test, offered, valid)
		}
	}
	for hosts, want := range map[[2]string]bool{
		{"both.test", "second.test"}: true, {"both.test", "a.test"}: false, {"alias.test", "A.test"}: true, {"alias.test", "x.test"}: false,
		{"old.test", "old.test"}: true, {"old.test", "default.test"}: false, {"unknown.test", "default.test"}: true,
	} {
		if store.Covers(defaultListener, hosts[0], hosts[1]) != want {
			t.Errorf("Covers%q is %t", hosts, !want)
		}
	}
	if NewStore().Covers(defaultListener, "a.test", "a.test") || !store.HasOwn("inner") || store.HasOwn("https") || store.HasOwn("other") {
		t.Error("an empty store covers a host, or HasOwn is wrong")
	}
}

func TestExpiriesThatNeedAttention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		retired := sketch("retired", 1, "a.test")
		retired.Retired = true
		store := NewStore()
		store.Set(Keys, []*Certificate{
			retired, sketch("lasts", 15, "a.test"), sketch("replaced", 2, "a.test"), within(sketch("scoped", 3, "a.test"), "inner"),
			sketch("nameless", 4), sketch("partly", 14, "a.test", "b.test"),
		})
		var got []string
		for _, s := range store.Expiring() {
			got = append(got, s.Name)
		}
		if !slices.Equal(got, []string{"scoped", "nameless", "partly"}) || time.Until(store.FirstExpiry()) != 48*time.Hour {
			t.Errorf("%q are expiring, the first at %v", got, store.FirstExpiry())
		}
	})
}

func TestShortLivedCertificateExpiresInItsLastQuarter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			lifetime, left time.Duration // in hours
			want           bool
		}{{160, 160, false}, {160, 41, false}, {160, 40, true}, {160, -1, true}, {336, 85, false}, {337, 336, true}} {
			short := sketch("short", 0, "a.test")
			leaf := short.TLS.Leaf
			leaf.NotAfter = time.Now().Add(c.left * time.Hour)
			leaf.NotBefore = leaf.NotAfter.Add(-c.lifetime * time.Hour)
			store := NewStore()
			store.Set(Keys, []*Certificate{short})
			if got := store.Expiring() != nil; got != c.want {
				t.Errorf("%d of %d hours are left: expiring is %t", c.left, c.lifetime, got)
			}
		}
	})
}

func TestMarkedDefaultComesFirst(t *testing.T) {
	marked := sketch("m", 9, "a.test")
	marked.Default = true
	marked.TLS.Leaf.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	store := NewStore()
	before := func() [3]bool {
		return [3]bool{store.DefaultBefore("a") != nil, store.DefaultBefore("m") != nil, store.DefaultBefore("z") != nil}
	}
	empty := before()
	store.Set(Keys, []*Certificate{sketch("b", 9, "b.test")})
	unmarked := before()
	store.Set(Keys, []*Certificate{marked, sketch("n", 9, "b.test")})
	inKeys := before()
	store.Set(Files, []*Certificate{marked})
	if got := [4][3]bool{empty, unmarked, inKeys, before()}; got != [4][3]bool{2: {2: true}, 3: {true, true, true}} {
		t.Errorf("the default stays for the names a, m and z: %v", got)
	}
}

func TestSettingsOfListenersAndHosts(t *testing.T) {
	ours, theirs := certstest.NewAuthority(t, "Ours"), certstest.NewAuthority(t, "Theirs")
	store := NewStore()
	store.ConfigureListeners(map[string]ListenerSettings{"inner": {Hosts: map[string]Settings{
		".ours.test": {ClientCAs: ours.Pool()}, "theirs.ours.test": {ClientCAs: theirs.Pool()},
	}}})
	store.AskClients(map[string]*x509.CertPool{".test": theirs.Pool()})
	chains := [][]*x509.Certificate{{ours.Issue(t, "alice").Cert, ours.Cert}}
	for _, test := range []struct {
		listener, host string
		auth           tls.ClientAuthType
		distrusts      bool
	}{
		{"inner", "a.b.Ours.test", tls.VerifyClientCertIfGiven, false},
		{"inner", "Theirs.ours.test", tls.VerifyClientCertIfGiven, true},
		{"inner", "ours.test", tls.RequestClientCert, false},
		{"https", "a.example", tls.NoClientCert, false},
	} {
		c := must(store.newConfig(test.listener, false).GetConfigForClient(&tls.ClientHelloInfo{ServerName: test.host}))
		distrusts := store.Distrusts(test.listener, &tls.ConnectionState{ServerName: test.host, VerifiedChains: chains})
		asked := test.auth == tls.RequestClientCert
		if c.ClientAuth != test.auth || distrusts != test.distrusts || c.SessionTicketsDisabled != asked || (c.VerifyConnection == nil) != (test.auth == tls.NoClientCert) {
			t.Errorf("%+v: got %v, distrusted: %t, no tickets: %t", test, c.ClientAuth, distrusts, c.SessionTicketsDisabled)
		}
	}
	if store.Distrusts("inner", &tls.ConnectionState{ServerName: "theirs.ours.test"}) || store.Distrusts("removed", &tls.ConnectionState{VerifiedChains: chains}) {
		t.Error("a client without a certificate, or of a removed listener, is distrusted")
	}
	_, err := store.newConfig("removed", false).GetConfigForClient(&tls.ClientHelloInfo{})
	wantText(t, "a removed listener", err, errNoListener.Error())
}

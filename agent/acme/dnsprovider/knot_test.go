//go:build linux

package dnsprovider_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"grapevine/agent/acme/dnsprovider"
	"grapevine/internal/testing/knottest"
	"grapevine/internal/testing/testutil"
)

func updates(server string) dnsprovider.RFC2136 {
	return dnsprovider.RFC2136{Server: server, KeyName: knottest.KeyName, Key: knottest.Key, Algorithm: "hmac-sha256"}
}

func TestUpdatesChangeRecords(t *testing.T) {
	knot := knottest.Start(t)
	checkChanges(t, updates(knot.Address), knot.TXT)
}

func TestRefusedUpdates(t *testing.T) {
	knot := knottest.Start(t, "alias.example.com. CNAME example.org.")
	type settings = dnsprovider.RFC2136
	for _, c := range []struct {
		change     func(*settings)
		zone, name string
		want       string
	}{
		{func(s *settings) { s.Key = "d3Jvbmc=" }, zone, record, "BADSIG: dnsProvider.rfc2136.key is not the secret of its key acme"},
		{func(s *settings) { s.Key = `"` + s.Key + `"` }, zone, record, "dnsProvider.rfc2136.key is not in base64"},
		{func(s *settings) { s.KeyName = "other" }, zone, record, "BADKEY: check that it has a key other with the algorithm hmac-sha256"},
		{func(s *settings) { s.Algorithm = "hmac-sha512" }, zone, record, "BADKEY: check that it has a key acme with the algorithm hmac-sha512"},
		{func(s *settings) { s.Server = strings.TrimPrefix(testutil.RefusingURL(), "http://") }, zone, record, "connection refused"},
		{func(*settings) {}, "example.org", "a.example.org", "may update"},
		{func(*settings) {}, "example.net", "a.example.net", "check that it is the primary server of dnsProvider.zone"},
		{func(*settings) {}, zone, "alias.example.com", "YXRRSET: the name has a CNAME"},
	} {
		s := updates(knot.Address)
		c.change(&s)
		err := s.Add(t.Context(), c.zone, c.name, "a")
		testutil.ErrorContains(t, err, c.want)
		if strings.Contains(err.Error(), strings.Trim(s.Key, `"`)) {
			t.Errorf("the error has the key: %v", err)
		}
	}
	if got := knot.TXT(record); got != nil {
		t.Errorf("the refused updates have added %q", got)
	}
}

func TestLocate(t *testing.T) {
	records := []string{
		"delegated.example.org. CNAME Org.Acme.example.com.",
		"twice.example.org. CNAME inner.example.com.", "inner.example.com. CNAME end.example.com.",
		"away.example.com. CNAME nowhere.example.org.",
		"loop.example.com. CNAME loop.example.org.", "loop.example.org. CNAME loop.example.com.",
		"*.apps.example.com. CNAME balancer.example.net.", "own.apps.example.com. CNAME end.example.com.",
		"*.shops.example.org. CNAME shops.example.com.",
	}
	for i := range 9 {
		records = append(records, fmt.Sprintf("%d.example.org. CNAME %d.example.org.", i, i+1))
	}
	knot := knottest.Start(t, records...)
	dead := strings.TrimPrefix(testutil.RefusingURL(), "http://")
	p := dnsprovider.Provider{Zone: zone, Resolvers: []string{dead, knot.Address}}
	for name, want := range map[string]string{
		record:                             record,
		"delegated.example.org":            "org.acme.example.com",
		"twice.example.org":                "end.example.com",
		"_acme-challenge.apps.example.com": "_acme-challenge.apps.example.com",
		"a.b.apps.example.com":             "a.b.apps.example.com",
		"own.apps.example.com":             "end.example.com",
		"a.shops.example.org":              "shops.example.com",
	} {
		if got, err := p.Locate(t.Context(), name); got != want || err != nil {
			t.Errorf("%s: got %q, %v, want %s", name, got, err, want)
		}
	}
	for name, want := range map[string]string{
		"plain.example.org": "plain.example.org is outside the zone of dnsProvider: make plain.example.org a CNAME for a name in example.com",
		"away.example.com":  "away.example.com -> nowhere.example.org is outside the zone",
		"1.example.org":     "8.example.org -> 9.example.org is outside the zone",
		"0.example.org":     "more than 8 CNAMEs",
		"loop.example.com":  "loop.example.com -> loop.example.org -> loop.example.com form a loop",
		"a.example.net":     "connection refused; " + knot.Address + ": responded with REFUSED",
	} {
		_, err := p.Locate(t.Context(), name)
		testutil.ErrorContains(t, err, want)
		if got := errors.Is(err, dnsprovider.ErrOutsideZone); got != strings.Contains(want, "outside") {
			t.Errorf("%s: is %v ErrOutsideZone: %t", name, err, got)
		}
	}
}

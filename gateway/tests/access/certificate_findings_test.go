package access_test

import (
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/analysis"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

func TestCertificateFindings(t *testing.T) {
	ca, bank := certstest.NewAuthority(t, "public"), certstest.NewAuthority(t, "bank")
	issue := func(by *certstest.Authority, days time.Duration, host string) spec.Certificate {
		pair := by.IssueWith(t, func(c *x509.Certificate) {
			c.NotBefore, c.NotAfter = time.Now().Add(-100*time.Hour), time.Now().Add(days*24*time.Hour)
		}, host)
		return spec.Certificate{Cert: string(pair.CertPEM()) + string(by.Chain()), Key: spec.Sealed(pair.KeyPEM())}
	}
	site, foreign := issue(ca, 30, "*.a.test"), issue(bank, 60, "shop.a.test")
	placeholder := issue(certstest.NewAuthority(t, "shop.a.test"), 90, "shop.a.test") // its issuer is its subject
	forBackends, misplaced := foreign, issue(ca, 30, "b.test")
	forBackends.BackendsOnly = true
	misplaced.Hosts = []spec.Host{"shop.a.test"}
	type set map[string]spec.Certificate
	for _, c := range []struct {
		name, hosts   string
		before, after set
		want          string
	}{
		{"first", "shop.a.test", nil, set{"a": site}, ""},
		{"renewed", "shop.a.test", set{"a": site}, set{"a": issue(ca.Authority(t, "next"), 60, "*.a.test")}, ""},
		{"deleted", "shop.a.test", set{"a": site}, nil, "certificate_lost:a"},
		{"any host", "", set{"a": site}, nil, "certificate_lost:a"},
		{"wildcard", "*.a.test", set{"a": foreign}, nil, "certificate_lost:a"},
		{"unused", "b.test", set{"a": site}, nil, ""},
		{"expired", "shop.a.test", set{"a": site}, set{"a": issue(ca, -1, "*.a.test")}, "certificate_lost:a"},
		{"other names", "shop.a.test", set{"a": site}, set{"a": site, "b": misplaced}, "certificate_lost:b"},
		{"other authority", "shop.a.test", set{"a": site}, set{"a": site, "b": foreign}, "certificate_untrusted:b"},
		{"for backends", "shop.a.test", set{"a": site}, set{"a": site, "b": forBackends}, ""},
		{"hidden", "shop.a.test", set{"a": placeholder}, set{"a": placeholder, "b": site}, "certificate_untrusted:b"},
		{"one name renewed", "shop.a.test", set{"a": foreign}, set{"a": issue(bank, 90, "shop.a.test")}, ""},
		{"one name expired", "shop.a.test", set{"a": foreign}, set{"a": issue(bank, -1, "shop.a.test")}, "certificate_lost:a"},
		{"one name hidden", "shop.a.test", set{"a": placeholder}, set{"a": placeholder, "b": foreign}, "certificate_untrusted:b"},
		{"no longer hidden", "shop.a.test", set{"a": placeholder, "b": site}, set{"b": site}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			store, err := kv.Open(kv.Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer store.Close()
			g := gateway.New(gateway.Options{Source: store, Keeper: store})
			tableWith := func(certs set) *gateway.Table {
				route := map[string]any{"path": "/", "hosts": strings.Fields(c.hosts), "respond": set{}}
				file, err := spec.ParseFiles(spec.Input{Name: "a.json", Data: spec.Encode(map[string]any{"certs": certs, "routes": map[string]any{"r": route}})})
				if err == nil {
					err = g.SetStatic(file)
				}
				if err != nil {
					t.Fatal(err)
				}
				return g.Table()
			}
			before, got := tableWith(c.before), ""
			for _, f := range analysis.Review(tableWith(c.after).ChangeSince(before), "certificate_lost", "certificate_untrusted") {
				got += f.Code + ":" + strings.TrimPrefix(f.Keys[0], "gateway/certs/")
			}
			if got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

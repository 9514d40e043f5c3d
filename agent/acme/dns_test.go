//go:build linux

package acme_test

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"grapevine/agent/acme"
	"grapevine/agent/acme/acmetest"
	"grapevine/agent/acme/dnsprovider"
	"grapevine/internal/testing/cloudflaretest"
	"grapevine/internal/testing/knottest"
	"grapevine/internal/testing/testutil"
)

// The provider creates the records in its zone, and the command is called only for others.
func TestCloudflareBesideTheCommand(t *testing.T) {
	resolver, api, n := knottest.Start(t), cloudflaretest.Start(t), startNode(t)
	dir := t.TempDir()
	command, calls := filepath.Join(dir, "dns"), filepath.Join(dir, "calls")
	if err := os.WriteFile(command, []byte("#!/bin/sh\necho \"$@\" >>"+calls+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	server := acmetest.Start(t, acmetest.Options{Lookup: api.TXT})
	provider := &dnsprovider.Provider{
		Zone: cloudflaretest.Zone, Resolvers: []string{resolver.Address},
		Service: dnsprovider.Cloudflare{Token: cloudflaretest.Token, Client: api.Client, Limiter: new(dnsprovider.Limiter)},
	}
	config := acme.Config{Hosts: []string{"*.example.com", "*.example.org"}, Directory: server.Directory, Roots: server.CA, DNS: true, DNSProvider: provider}
	m, _ := n.manage(config, func(o *acme.Options) { o.DNSCommand = command })
	n.await("*.example.com", nil)
	if left := api.TXT("_acme-challenge.example.com"); left != nil {
		t.Errorf("the records %q were not removed", left)
	}
	testutil.Eventually(t, "the order with the command, which creates no record, fails", func() bool { return len(m.Problems()) > 0 })
	got, _ := os.ReadFile(calls)
	if want := regexp.MustCompile(`^(present _acme-challenge\.example\.org\. \S+\ncleanup _acme-challenge\.example\.org\. \S+\n)+$`); !want.Match(got) {
		t.Errorf("the calls of the command were %q, want %s", got, want)
	}
}

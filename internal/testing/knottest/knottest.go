//go:build linux

// Package knottest runs the name server Knot DNS on loopback for tests. It refuses queries for other zones than its own.
package knottest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/servertest"
	"grapevine/internal/testing/testutil"
)

// The TSIG key with this name and secret, and the algorithm hmac-sha256, may update the TXT records of Zone.
const (
	Zone    = "example.com"
	KeyName = "acme"
	Key     = "c2VjcmV0IG9mIHRoZSB0ZXN0cyBmb3IgS25vdCBETlM="
)

// OtherZone accepts no updates.
const OtherZone = "example.org"

const configuration = `
server:
  listen: %[1]s
  rundir: %[2]s
  udp-workers: 1
  tcp-workers: 1
  background-workers: 1
  tcp-io-timeout: 60000
  tcp-idle-timeout: 60
log:
  - target: stderr
    any: info
database:
  storage: %[2]s
key:
  - id: ` + KeyName + `
    algorithm: hmac-sha256
    secret: ` + Key + `
acl:
  - id: acme
    key: ` + KeyName + `
    action: update
    update-type: TXT
template:
  - id: default
    storage: %[2]s
    zonefile-sync: -1
    journal-content: none
zone:
  - domain: ` + Zone + `
    acl: acme
  - domain: ` + OtherZone + `
`

// Server is a running Knot DNS.
type Server struct {
	Address string // IP:PORT, for UDP and TCP
	t       testing.TB
}

// Start starts a server with records such as "www.example.com. CNAME example.org.". It skips the test if Knot is missing.
func Start(t testing.TB, records ...string) *Server {
	t.Helper()
	s := &Server{Address: porttest.Reserve(t), t: t}
	dir, err := os.MkdirTemp("", "knot") // the directory of the test may be too long for the path of the control socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	files := map[string]string{"knot.conf": fmt.Sprintf(configuration, strings.Replace(s.Address, ":", "@", 1), dir)}
	for _, zone := range []string{Zone, OtherZone} {
		text := "$TTL 60\n@ SOA ns.invalid. ops.invalid. 1 60 60 60 60\n@ NS ns.invalid.\n"
		for _, record := range records {
			if dns.IsSubDomain(zone+".", strings.Fields(record)[0]) {
				text += record + "\n"
			}
		}
		files[zone+".zone"] = text
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	started := func(output *testutil.Log) bool {
		return output.Count("] loaded, serial") == 2 && output.Count("server started") > 0
	}
	servertest.Start(t, started, "knotd", "--config", filepath.Join(dir, "knot.conf"))
	return s
}

// TXT returns the sorted values of a name's TXT records. It follows CNAMEs as a resolver does, also to the other zone.
func (s *Server) TXT(name string) (values []string) {
	client := &dns.Client{Net: "tcp", Timeout: time.Minute}
	response, _, err := client.Exchange(new(dns.Msg).SetQuestion(dns.Fqdn(name), dns.TypeTXT), s.Address)
	if err != nil {
		s.t.Errorf("TXT records of %s: %v", name, err)
		return nil
	}
	for _, record := range response.Answer {
		switch record := record.(type) {
		case *dns.CNAME:
			return s.TXT(record.Target)
		case *dns.TXT:
			values = append(values, strings.Join(record.Txt, ""))
		}
	}
	slices.Sort(values)
	return values
}

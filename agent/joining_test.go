package agent_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/agent"
	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/testutil"
)

func TestMemberStartsWithoutItsTokenFile(t *testing.T) {
	c := config(t)
	c.Gossip = "127.0.0.1:0"
	missing := filepath.Join(t.TempDir(), "token")
	c.TokenFile = missing
	testutil.Contains(t, fails(t, c, 2), "--token-file", "no such file")
	c.TokenFile = ""
	if err := start(t, c).stopped(); err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		file string
		join []string
	}{{missing, nil}, {file(t, "empty", ""), nil}, {missing, []string{"127.0.0.1:1"}}, {"", []string{"127.0.0.1:1"}}} {
		c.TokenFile, c.Join = row.file, row.join
		n := start(t, c)
		n.set("app/a", "1")
		testutil.Contains(t, n.log.String(), "starting without a join token")
		if err := n.stopped(); err != nil {
			t.Fatal(err)
		}
	}
	c.TokenFile, c.Join, c.LeaveOnStop = "", nil, true
	testutil.Contains(t, fails(t, c, 2), "--leave-on-stop", "only on edges")
}

func TestOnlyMemberStartsWithoutItsKeptSecret(t *testing.T) {
	alone := config(t)
	alone.Gossip = "127.0.0.1:0"
	c := alone
	c.BootstrapExpect, c.Join, c.KeepSecret = 1, []string{"127.0.0.1:1"}, "file:"+filepath.Join(t.TempDir(), "missing", "secret")
	testutil.Contains(t, fails(t, c, 1), "--keep-secret", "the directory must exist")
	if err := start(t, alone).stopped(); err != nil {
		t.Fatal(err)
	}
	n := start(t, c)
	n.set("app/a", "1")
	testutil.Contains(t, n.log.String(), "starting without a join token", "--keep-secret")
}

func TestNodeWithoutItsCertificateIsNotReady(t *testing.T) {
	ca := certstest.NewAuthority(t, "Test Root")
	a, b := ca.Issue(t, "a.example.com"), ca.Issue(t, "b.example.com")
	lost := filepath.Join(t.TempDir(), "b.pem")
	c := config(t)
	c.HTTPS, c.KeepLastGood = "127.0.0.1:0", true
	c.Certificates = []certs.Location{{Cert: file(t, "a.pem", string(a.CertPEM())+string(a.KeyPEM()))}, {Cert: lost}}
	n := start(t, c)
	for _, listener := range []string{"http", "admin"} {
		if r := n.get(listener, "/ready"); r.status != 503 {
			t.Errorf("%s, without one of two certificates: %s", listener, r)
		}
	}
	write(t, lost, string(b.CertPEM())+string(b.KeyPEM()))
	for _, when := range []string{"with the file", "with the certificate in memory"} {
		if err := n.Reload(); err != nil {
			t.Fatal(err)
		}
		if r := n.get("http", "/ready"); r.status != 200 {
			t.Errorf("%s: %s", when, r)
		}
		if err := os.RemoveAll(lost); err != nil {
			t.Fatal(err)
		}
	}
}

func TestBootstrapSettings(t *testing.T) {
	secret := file(t, "secret", strings.Repeat("s", 32)+"\n")
	for want, change := range map[string]func(*agent.Config){
		"needs --join":                 func(c *agent.Config) { c.Join = nil },
		"their shared secret":          func(c *agent.Config) { c.TokenFile = "" },
		"no such file":                 func(c *agent.Config) { c.TokenFile += ".missing" },
		"has 5 characters":             func(c *agent.Config) { c.TokenFile = file(t, "short", "short") },
		"is a join token":              func(c *agent.Config) { c.TokenFile = file(t, "token", "gvt1."+strings.Repeat("A", 99)) },
		"must list all of these nodes": func(c *agent.Config) { c.BootstrapExpect = 5 },
		"not a number of nodes from 1": func(c *agent.Config) { c.BootstrapExpect = 65 },
		"an edge joins with the token": func(c *agent.Config) { c.Voter = agent.VoterNo },
		"give only one of them":        func(c *agent.Config) { c.KeepSecret = "file:" + secret },
		"--keep-secret: must be file:": func(c *agent.Config) { c.TokenFile, c.KeepSecret = "", secret },
		"needs a place of its own":     func(c *agent.Config) { c.KeepEdgeToken = "file:" + secret },
		"only for voters with":         func(c *agent.Config) { c.BootstrapExpect, c.KeepEdgeToken = 0, "file:"+secret+".edge" },
		"instead of --adopt":           func(c *agent.Config) { c.Adopt = true },
		"use the flag only on edges":   func(c *agent.Config) { c.LeaveOnStop = true },
	} {
		c := config(t)
		c.Gossip, c.BootstrapExpect, c.Join, c.TokenFile = "127.0.0.1:0", 3, []string{"127.0.0.1:1", "127.0.0.1:2"}, secret
		change(&c)
		testutil.Contains(t, fails(t, c, 2), want)
	}
}

func TestNodeWithoutItsCertificateDirectoryIsNotReady(t *testing.T) {
	ca := certstest.NewAuthority(t, "Test Root")
	dir := filepath.Join(t.TempDir(), "certs")
	a, b := filepath.Join(dir, "a.pem"), filepath.Join(dir, "b.pem")
	restore := func() {
		mkdir(t, dir)
		for path, host := range map[string]string{a: "a.example.com", b: "b.example.com"} {
			pair := ca.Issue(t, host)
			write(t, path, string(pair.CertPEM())+string(pair.KeyPEM()))
		}
	}
	c := config(t)
	c.HTTPS, c.KeepLastGood = "127.0.0.1:0", true
	for _, row := range []struct {
		name     string
		location certs.Location
		lose     func() error
		status   int
	}{
		{"nothing", certs.Location{Directory: dir}, func() error { return nil }, 200},
		{"one file on purpose", certs.Location{Directory: dir}, func() error { return os.Remove(a) }, 200},
		{"all files", certs.Location{Directory: dir}, func() error { return errors.Join(os.Remove(a), os.Remove(b)) }, 503},
		{"half of a file", certs.Location{Directory: dir}, func() error { return os.Truncate(a, 200) }, 503},
		{"the directory", certs.Location{Cert: dir}, func() error { return os.RemoveAll(dir) }, 503}, // as --cert passes it
	} {
		restore()
		if err := row.lose(); err != nil {
			t.Fatal(err)
		}
		c.Certificates = []certs.Location{row.location}
		n := start(t, c)
		if r := n.get("http", "/ready"); r.status != row.status {
			t.Errorf("after the loss of %s: %s", row.name, r)
		}
		restore()
		if err := n.Reload(); err != nil || n.get("http", "/ready").status != 200 {
			t.Errorf("not ready after the return of %s: %v", row.name, err)
		}
		if err := n.stopped(); err != nil {
			t.Fatal(err)
		}
	}
}

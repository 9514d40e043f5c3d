//go:build linux

package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
)

// setup is the configuration of a peer for a work.
type setup struct {
	work
	dir       string // directory for the peer's configuration and other files
	port      int    // has TLS if the work has
	plainPort int    // a further port without TLS, if port has TLS
	admin     int
	upstream  int
	instances []instance // the oldest first; they replace upstream
	site      string     // directory of the files that the peer serves
	peer      string     // its name
	prefixes  []string   // path prefixes of the routes, each ending in /
	cert      string     // PEM file with a certificate and its key
	issuer    *issuer
	syslog    net.Addr
	counted   bool // the program runs under callgrind
}

func (s setup) url(path string) string {
	if s.https() {
		return fmt.Sprintf("https://127.0.0.1:%d%s", s.port, path)
	}
	return fmt.Sprintf("http://127.0.0.1:%d%s", s.port, path)
}

// plain returns the port without TLS.
func (s setup) plain() int {
	if s.https() {
		return s.plainPort
	}
	return s.port
}

const (
	// origin is the origin of the web page, and the only origin that CORS allows.
	origin = "https://app.example.com"
	// highLimit is the rate limit for each client address, in requests per minute. The load never reaches this limit.
	highLimit = 100_000_000
)

type object = map[string]any

// peer is one program that is measured.
type peer struct {
	name    string
	product string // its column in the tables
	file    string
	version string // the argument that prints the version
	isFor   func(work) bool
	counted bool // it runs under callgrind
	// configure writes the configuration. It returns the arguments that serve it, and the text of the configuration.
	configure func(setup) (args []string, config string, err error)
	// change adds the last route of the setup to a running peer, in the way that is recommended for production.
	change func(context.Context, *process, setup) error
	// replace tells a running peer that an instance replaces another. Its setup already has the new list.
	replace func(ctx context.Context, r *running, old, added instance) error
}

const (
	oursName    = "grapevine"
	controlName = "control" // a second process of the same program
	beforeName  = "before"
	relayName   = "relay"
	ourProduct  = "Grapevine"
)

// allPeers lists the peers in the order of the tables. before is another build of the agent, or "". The programs whose names
// have a suffix are installed by .ci/peers.
func allPeers(agent, before string) []peer {
	all := []peer{gateway(oursName, agent), gateway(controlName, agent)}
	if before != "" {
		all = append(all, gateway(beforeName, before))
	}
	return append(all,
		nginx("nginx", false), nginx("nginx-new", false), nginx("nginx-http3", true),
		haproxy("haproxy", false), haproxy("haproxy-new", true), traefik(), caddy(), varnish(), relay())
}

// relay copies bytes without parsing them, so nearly all of its cost is the kernel's. It is no competitor.
func relay() peer {
	self, _ := os.Executable() // without it, the peer is reported as missing
	return peer{
		name: relayName, product: relayName, file: self, isFor: func(w work) bool { return w.name == "http1" || w.name == "http1/light" || w.name == "two/small" },
		configure: func(s setup) ([]string, string, error) {
			return []string{"relay", fmt.Sprint(s.port, s.upstream, s.workers())}, "", nil
		},
	}
}

func lookPath(program string) (string, error) {
	file, err := exec.LookPath(program)
	if err != nil {
		return "", fmt.Errorf("%s is not installed; see docs/performance.md", program)
	}
	return file, nil
}

func replaceFile(name, text string) error {
	if err := os.WriteFile(name+".new", []byte(text), 0o600); err != nil {
		return err
	}
	return os.Rename(name+".new", name)
}

func sum(name string) (string, error) {
	file, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer file.Close()
	hash := sha256.New()
	if _, err := io.Copy(hash, file); err != nil {
		return "", err
	}
	return hex.EncodeToString(hash.Sum(nil)), nil
}

var versionNumber = regexp.MustCompile(`\d+\.\d+\.\d+`)

// versionText returns the program's version number, or the commit of an agent.
func (p peer) versionText() (string, error) {
	if p.version == "" {
		return "", nil
	}
	out, err := exec.Command(p.file, p.version).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w: %s", p.file, p.version, err, out)
	}
	if words := strings.Fields(string(out)); p.product == ourProduct && len(words) > 1 {
		return words[1], nil
	}
	return string(versionNumber.Find(out)), nil
}

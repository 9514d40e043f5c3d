//go:build linux

package hosts

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/testing/testutil"
)

// advice says what the site does about a line of the checklist for production.
type advice struct {
	begins  string
	flags   func(*node) []string // for each node
	follow  func(*site)          // once the nodes run
	leftOut string               // the part that the site doesn't follow, and why
}

const stockToken = "the token of the service stock"

var checklist = []advice{
	{
		begins:  "Run **three nodes**",
		flags:   func(n *node) []string { return []string{"--region", n.name()} },
		leftOut: "the firewall: the network has no other hosts",
	},
	{
		begins:  "Give clients one address",
		follow:  func(s *site) { s.holder() },
		leftOut: "the load balancer, which is the alternative",
	},
	{
		begins: "Serve [HTTPS]",
		flags:  func(*node) []string { return []string{"--https", ":443"} },
		follow: (*site).serveHTTPS,
	},
	{
		begins: "Put internal routes and probes on a private",
		flags:  func(n *node) []string { return []string{"--listener", "internal=http://" + n.IP + ":9000"} },
		follow: func(s *site) {
			s.shell("agent config set gateway/routes/internal path=/internal,listeners=internal,respond.body=internal,allowAnonymous=true")
			for _, listener := range []string{"http", "https"} {
				testutil.Contains(s.t, s.shell("agent config set gateway/listeners/"+listener+" '"+noProbes+"'"), "load balancers and keepalived")
			}
		},
	},
	{
		begins: "Decide [who can reach the API]",
		flags:  func(*node) []string { return []string{"--admin", ":8500"} },
		follow: func(s *site) {
			const policy = `{"default": "deny", "grants": [{"token": "%x", "routes": ["stock"], "paths": ["/stock/**"]}]}`
			s.shell("agent config set gateway/config/announce '" + fmt.Sprintf(policy, sha256.Sum256([]byte(stockToken))) + "'")
		},
	},
	{
		begins: "Give routes a [`timeout`]",
		follow: func(s *site) {
			s.limitRoute(importedRoute)
			s.limitRoute("stock")
			s.shell("agent config set --merge gateway/clusters/pages health.active.path=/")
			s.shell("agent config set gateway/clusters/stock health.active.path=/")
		},
	},
	{
		begins: "Give [cached routes]",
		follow: func(s *site) {
			s.shell("agent config set --merge gateway/routes/" + importedRoute + " cache.lifetime=1s,cache.staleIfError=1h")
		},
	},
	{
		begins:  "Raise the limit of open files",
		leftOut: "all: the hosts inherit the machine's limit, and have only a dozen clients",
	},
	{
		begins:  "Scrape the metrics",
		flags:   func(n *node) []string { return []string{"--metrics", n.IP + ":9102"} },
		follow:  (*site).monitor,
		leftOut: "the alert rules, which need Prometheus",
	},
	{
		begins: "Schedule [backups]",
		follow: func(s *site) {
			s.shell("umask 077 && head -c 32 /dev/urandom | base64 >backup.key")
			s.shell("agent snapshot save grapevine.snap --secrets-key backup.key")
			s.shell("agent snapshot restore grapevine.snap --secrets-key backup.key --yes")
		},
		leftOut: "the schedule",
	},
	{
		begins: "With configuration files",
		flags: func(n *node) []string {
			writeFile(n.t, n.dir+"/gateway.yaml", readFile(n.t, "packaging/gateway.yaml"), 0o600)
			return []string{"--config", n.dir + "/gateway.yaml", "--keep-last-good"}
		},
	},
}

// importedRoute is the id that the import gives the only location of nginxSite.
const importedRoute = "default"

func (s *site) serveHTTPS() {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(s.shell("agent certs create site --host " + floatingIP + " --wait all")))
	s.traffic.tls = &tls.Config{RootCAs: roots}
	s.shell("agent config set --merge gateway/config/https redirect=on --wait all")
	testutil.Contains(s.t, s.shell("curl --silent --noproxy '*' --head http://"+floatingIP+"/page"), "308 Permanent Redirect")
}

func (s *site) limitRoute(id string) {
	s.shell("agent config set --merge gateway/routes/" + id + " timeout=2m,limits.maxBodyBytes=1MiB,limits.maxConcurrent=100 --wait all")
}

func (s *site) monitor() {
	s.shell("agent config set --merge gateway/config/logging access=on")
	for _, n := range s.nodes {
		if status, body := fetch("http://" + n.IP + ":9102/metrics"); status != http.StatusOK {
			s.t.Errorf("the metrics of %s: got %d %s, want 200", n.name(), status, body)
		}
	}
}

// adviceOfChecklist returns the advice in the order of the page. It fails unless each line has one, and each has a line.
func adviceOfChecklist(t *testing.T) (all []advice) {
	t.Helper()
	_, section, _ := strings.Cut(readFile(t, "docs/operations/production.md"), "\n## Checklist\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, line := range strings.Split(section, "\n- ")[1:] {
		i := slices.IndexFunc(checklist, func(a advice) bool { return strings.HasPrefix(line, a.begins) })
		if i < 0 || checklist[i].isEmpty() {
			t.Fatalf("the site neither follows this line of the checklist nor lists it as left out: %s", line)
		}
		all = append(all, checklist[i])
	}
	if len(all) != len(checklist) {
		t.Fatalf("the checklist has %d lines, and the site has advice for %d", len(all), len(checklist))
	}
	return all
}

func (a advice) isEmpty() bool { return a.flags == nil && a.follow == nil && a.leftOut == "" }

// This part of TestAdvisedSite needs neither time nor root.
func TestAdvisedSiteCoversTheChecklist(t *testing.T) {
	adviceOfChecklist(t)
}

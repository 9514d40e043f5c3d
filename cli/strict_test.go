package cli

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent"
	"grapevine/gateway/certs/certstest"
)

// want checks the exit code of a command, and a part of its output.
func (n *node) want(line string, exit int, text string) {
	n.t.Helper()
	if r := n.call(line); r.exit != exit || !strings.Contains(r.stdout+r.stderr, text) {
		n.t.Errorf("%s: got exit %d, want %d and %q\n%s%s", line, r.exit, exit, text, r.stdout, r.stderr)
	}
}

func TestMaintenanceOfAnUnusedCluster(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.must("config set gateway/routes/shop path=/shop,backends=" + refusingBackend)
	n.must("config set gateway/clusters/shop maxConcurrent=5")
	const flags = " --create --hold 20s --end-streams --wait-idle --strict"
	n.must("maintenance on shop" + flags)
	n.must("maintenance off shop")

	n.must("config set gateway/clusters/pool destinations.a=" + refusingBackend)
	n.must("config set --merge gateway/routes/shop backends=null,cluster=pool")
	n.must("config set --merge gateway/clusters/shop destinations.a=http://127.0.0.1:2")
	n.want("maintenance on shop"+flags, 3, "add pool to the command")
	n.want("maintenance on shop --strict", 3, "no route of this node uses")
	n.want("maintenance off shop", 4, "")
	n.want("maintenance on shop", 0, "no route of this node uses")
	n.must("maintenance on pool" + flags)
	n.want("maintenance on pool --strict --local", 2, "--strict")
}

func TestStrictRenewalKeepsAWorkingCertificate(t *testing.T) {
	n := startNodeWith(t, agent.Config{HTTPS: "127.0.0.1:0"})
	n.must("config set gateway/routes/shop hosts=shop.test,path=/,respond.body=ok")
	authority := certstest.NewAuthority(t, "Test Root")
	renewal := func(host string, days int) string {
		pair := authority.IssueWith(t, func(c *x509.Certificate) {
			c.NotAfter = time.Now().AddDate(0, 0, days)
			c.NotBefore = c.NotAfter.AddDate(0, 0, -90)
		}, host)
		file := filepath.Join(t.TempDir(), "shop.pem")
		if err := os.WriteFile(file, slices.Concat(pair.CertPEM(), pair.KeyPEM()), 0o600); err != nil {
			t.Fatal(err)
		}
		return "certs set shop --strict --cert '" + file + "'"
	}
	n.must(renewal("shop.test", 60) + " --cas 0")
	n.want(renewal("shop.test", 60)+" --cas 0", 5, "")
	n.must(renewal("shop.test", 89))
	working := n.must("config get gateway/certs/shop").stdout
	n.want(renewal("other.test", 89), 3, "clients refuse to connect")
	n.want(renewal("shop.test", -1), 3, "clients refuse to connect")
	n.want("config get gateway/certs/shop", 0, working)
}

func TestCertificateWithoutHTTPSGetsANoticeThatIsNotStrict(t *testing.T) {
	pair := certstest.NewAuthority(t, "Test Root").IssueWith(t, func(*x509.Certificate) {}, "shop.test")
	file := filepath.Join(t.TempDir(), "shop.pem")
	if err := os.WriteFile(file, slices.Concat(pair.CertPEM(), pair.KeyPEM()), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		config agent.Config
		flags  string
		notice bool
	}{
		{agent.Config{}, "--strict", true},
		{agent.Config{Listeners: []string{"internal=http://127.0.0.1:0"}}, "", true},
		{agent.Config{}, "--backends-only", false},
		{agent.Config{HTTPS: "127.0.0.1:0"}, "", false},
		{agent.Config{Listeners: []string{"internal=https://127.0.0.1:0"}}, "", false},
	} {
		said := startNodeWith(t, c.config).must("certs set shop --cert '" + file + "' " + c.flags).stderr
		if strings.Contains(said, "no node serves HTTPS") != c.notice {
			t.Errorf("with %+v: got %s", c, said)
		}
	}
}

package ui_test

import (
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/npm"
	"grapevine/internal/testing/programs"
)

func TestFromAnotherHost(t *testing.T) {
	t.Parallel()
	npm.Chromium(t)
	npm.Install(t, "dashboard", browserTests) // the namespace reaches no registry
	hosttest.Run(t, func(network *hosttest.Network) {
		host, dir := network.Add(), t.TempDir()
		clients := certstest.NewAuthority(t, "operators")
		asWriter := func(c *x509.Certificate) {
			c.Subject.CommonName = "ann"
			c.Subject.OrganizationalUnit = []string{"grapevine:write"}
		}
		client := clients.IssueWith(t, asWriter, "ann.test")
		onHost := strings.Join(host.Command(programs.Path(t, "agent")).Args, " ")
		for name, content := range map[string][]byte{
			"agent":       fmt.Appendf(nil, "#!/bin/sh\nexec %s \"$@\"\n", onHost),
			"clients.pem": clients.CertPEM(), "ann.pem": client.CertPEM(), "ann.key": client.KeyPEM(),
		} {
			if err := os.WriteFile(filepath.Join(dir, name), content, 0o700); err != nil {
				t.Fatal(err)
			}
		}
		runInBrowser(t, "remote.js", "PROGRAM="+filepath.Join(dir, "agent"), "NODE_IP="+host.IP, "CLIENTS="+dir)
	})
}

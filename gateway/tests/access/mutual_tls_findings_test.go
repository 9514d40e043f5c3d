package access_test

import (
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/analysis"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/base/finding"
)

// The write of either key and lint give the notice, until its cause has ended.
func TestMutualTLSFindings(t *testing.T) {
	ca := certstest.NewAuthority(t, "ca")
	withUsage := func(usages ...x509.ExtKeyUsage) string {
		return storedPair(ca.IssueWith(t, func(c *x509.Certificate) { c.ExtKeyUsage = usages }, "a.test"))
	}
	forServers := withUsage(x509.ExtKeyUsageServerAuth)
	authority := fmt.Sprintf(`{"cert":%q}`, ca.CertPEM())
	withList := fmt.Sprintf(`{"cert":%q}`, string(ca.CertPEM())+"-----BEGIN X509 CRL-----\nMAA=\n-----END X509 CRL-----\n")
	const (
		usage, list = "certificate_usage", "revocation_list_ignored"
		cluster     = `{"destinations":{"a":"https://127.0.0.1:1"},"tls":{"cert":"certs:c"}}`
	)
	for _, c := range []struct{ code, key, value, good, bad string }{
		{usage, "clusters/a", cluster, withUsage(x509.ExtKeyUsageClientAuth), forServers},
		{usage, "clusters/b", cluster, withUsage(), forServers},
		{list, "clusters/c", strings.Replace(cluster, `"cert"`, `"ca"`, 1), authority, withList},
		{list, "config/https", `{"clientCertificates":{"ca":"certs:c"}}`, authority, withList},
		{list, "config/acme", `{"hosts":["routes"],"directory":"https://127.0.0.1:1/dir","ca":"certs:c"}`, authority, withList},
		{list, "listeners/l", `{"address":"https://127.0.0.1:0","clientCertificates":{"ca":"certs:c"}}`, authority, withList},
		{list, "requirements/q", `{"paths":["/**"],"authenticatedBy":["certificate:certs:c"]}`, authority, withList},
		{list, "routes/r", `{"hosts":["a.test"],"path":"/","respond":{},"clientCertificate":{"ca":"certs:c"}}`, authority, withList},
	} {
		t.Run(c.key, func(t *testing.T) {
			f := gatewaytest.StartWithSecret(t, "")
			write := func(key, value string, want int) {
				t.Helper()
				before := f.Gateway.Table()
				f.Put("gateway/"+key, value)
				change := f.Gateway.Table().ChangeSince(before)
				for _, report := range []analysis.Report{analysis.Review(change), analysis.Lint(change)} {
					got := 0
					for _, found := range report {
						if found.Code == c.code && found.Severity == finding.Info {
							got++
						}
					}
					if got != want {
						t.Errorf("%s: want %d of %s in %v", key, want, c.code, report)
					}
				}
			}
			write("certs/c", c.bad, 0)
			write(c.key, c.value, 1)
			write("certs/c", c.good, 0)
			write("certs/c", c.bad, 1)
		})
	}
}

func storedPair(p certstest.Pair) string {
	return fmt.Sprintf(`{"cert":%q,"key":%q}`, p.CertPEM(), p.KeyPEM())
}

func TestShortLifetimeMetric(t *testing.T) {
	pair := certstest.NewAuthority(t, "ca").IssueWith(t, func(c *x509.Certificate) {
		c.NotBefore = time.Now()
		c.NotAfter = c.NotBefore.Add(160 * time.Hour)
	}, "a.test")
	f := gatewaytest.StartWithSecret(t, "")
	f.Put("gateway/certs/c", storedPair(pair))
	f.WantMetric(`grapevine_certificate_short_lifetime_seconds{name="c",source="gateway/certs/c"}`, 160*3600)
}

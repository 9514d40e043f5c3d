package certs

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/certs/certstest"
)

// resign returns another certificate for the subject and the key of p. It is valid for the given number of days from now.
func resign(p certstest.Pair, by certstest.Pair, days int) certstest.Pair {
	template := *p.Cert
	template.SerialNumber, template.AuthorityKeyId = nil, nil
	template.NotBefore, template.NotAfter = time.Now().AddDate(-1, 0, 0), time.Now().AddDate(0, 0, days)
	p.Cert = must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, &template, by.Cert, p.Key.Public(), by.Key))))
	return p
}

func TestBestChain(t *testing.T) {
	type pairs = []certstest.Pair
	b := newTestChain(t)
	root, middle, older := b.root.Pair, b.middle.Pair, certstest.NewAuthority(t, "Older Root").Pair
	expired, elsewhere := resign(middle, root, -1), resign(middle, older, 900)
	cross, expiredCross, back := resign(root, older, 30), resign(root, older, -1), resign(older, root, 30)
	for _, test := range []struct {
		name        string
		given, want pairs
		notice      string
	}{
		{"an expired and a renewed intermediate", pairs{expired, middle}, pairs{middle}, "it expired on"},
		{"only an expired intermediate", pairs{expired}, pairs{expired}, "get the current one"},
		{"a cross-signed root", pairs{root, cross, middle}, pairs{middle, cross}, ""},
		{"an expired cross-signed root", pairs{expiredCross, middle}, pairs{middle}, "it expired on"},
		{"an expired cross-signed root, and the root", pairs{expiredCross, middle, root}, pairs{middle}, "it expired on"},
		{"the longer of two intermediates", pairs{resign(middle, root, 30), middle}, pairs{middle}, "not part of the chain"},
		{"a root that an expired one has cross-signed", pairs{resign(older, older, -1), cross, root, middle}, pairs{middle}, "not part of the chain"},
		{"only one intermediate leads to a root", pairs{elsewhere, middle, root}, pairs{middle}, "not part of the chain"},
		{"roots that sign each other", pairs{back, cross, middle}, pairs{middle, cross, back}, ""},
		{"another authority with the same name", pairs{b.root.Authority(t, "Test Intermediate").Pair, middle}, pairs{middle}, "not part of the chain"},
		{"a self-signed placeholder for the key", pairs{resign(b.Pair, b.Pair, 3650), middle}, pairs{middle}, "same key"},
	} {
		for range 2 { // the order doesn't matter
			slices.Reverse(test.given)
			files, want := [][]byte{b.CertPEM(), b.KeyPEM()}, [][]byte{b.Cert.Raw}
			for _, p := range test.given {
				files = append(files, p.CertPEM())
			}
			for _, p := range test.want {
				want = append(want, p.Cert.Raw)
			}
			c, notices, err := Read("shop", files...)
			if err != nil {
				t.Fatalf("%s: %v", test.name, err)
			}
			if !slices.EqualFunc(c.TLS.Certificate, want, bytes.Equal) {
				t.Errorf("%s: got another chain, with %d certificates", test.name, len(c.TLS.Certificate))
			}
			if got := strings.Join(notices, "\n"); !strings.Contains(got, test.notice) || (got == "") != (test.notice == "") {
				t.Errorf("%s: got the notices %q, want %q", test.name, got, test.notice)
			}
		}
	}
}

func TestChainPrefersTheIntermediateThatCameWithTheCertificate(t *testing.T) {
	b := newTestChain(t)
	longer := resign(b.middle.Pair, b.root.Pair, 900).CertPEM()
	leaf := join(b.CertPEM(), b.KeyPEM())
	for name, files := range map[string][]file{
		"same file":      {{path: "a/a.pem", data: longer}, {path: "a/b.pem", data: join(leaf, b.middle.CertPEM())}},
		"same directory": {{path: "a/a.pem", data: longer}, {path: "b/a.pem", data: b.middle.CertPEM()}, {path: "b/b.pem", data: leaf}},
	} {
		if got := match(files, "", nil).certs[0].TLS.Certificate; !bytes.Equal(got[1], b.middle.Cert.Raw) {
			t.Errorf("%s: got the other intermediate", name)
		}
	}
}

func TestIssuerWithAnInsecureSignatureIsKept(t *testing.T) {
	b := newTestChain(t)
	b.Cert.SignatureAlgorithm = x509.MD5WithRSA
	b.middle.Cert.PublicKey = new(rsa.PublicKey)
	if !issued(b.middle.Cert, b.Cert) {
		t.Error("the issuer is refused")
	}
}

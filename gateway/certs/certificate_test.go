package certs

import (
	"crypto/ecdh"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"grapevine/gateway/certs/certstest"
)

// wantText checks that got is printed with want in it.
func wantText(t *testing.T, what string, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("%s: got %v, want %q in it", what, got, want)
	}
}

func commonName(name string) func(*x509.Certificate) {
	return func(c *x509.Certificate) { c.Subject.CommonName = name }
}

func asAuthority(c *x509.Certificate) { c.IsCA, c.BasicConstraintsValid = true, true }

func TestHostsAndAuthoritiesInAFile(t *testing.T) {
	ca := certstest.NewAuthority(t, "Example Inc. Root")
	for i, test := range []struct {
		data      []byte
		hosts     []string
		authority bool
	}{
		{join(ca.IssueWith(t, commonName("Shop"), "Shop.example").CertPEM(), ca.CertPEM()), []string{"shop.example"}, true},
		{ca.IssueWith(t, commonName("Shop"), "192.0.2.1").CertPEM(), []string{"192.0.2.1"}, false},
		{ca.IssueWith(t, commonName("Old.example")).CertPEM(), []string{"old.example"}, false},
		{ca.IssueWith(t, commonName("R3")).CertPEM(), nil, false},
		{join(ca.CertPEM(), ca.Issue(t, "a.example").CertPEM(), ca.CertPEM()[:99]), nil, false},
	} {
		if !slices.Equal(HostsIn(test.data), test.hosts) || HasAuthority(test.data) != test.authority {
			t.Errorf("%d: got %q and %t, want %q and %t", i, HostsIn(test.data), HasAuthority(test.data), test.hosts, test.authority)
		}
	}
	if got := certificate(t, "", ca.Issue(t)).Hosts(); len(got) != 0 {
		t.Errorf("a certificate without any name has the hosts %q", got)
	}
}

func TestCertificatesDifferInEachField(t *testing.T) {
	ca := certstest.NewAuthority(t, "Root")
	c := certificate(t, "a", ca.Issue(t, "a.example"))
	for field, change := range map[string]func(*Certificate){
		"none":         func(*Certificate) {},
		"Name":         func(c *Certificate) { c.Name = "b" },
		"Source":       func(c *Certificate) { c.Source = "b" },
		"Default":      func(c *Certificate) { c.Default = true },
		"NeverDefault": func(c *Certificate) { c.NeverDefault = true },
		"Retired":      func(c *Certificate) { c.Retired = true },
		"TLS":          func(c *Certificate) { c.TLS = certificate(t, "a", ca.Issue(t, "a.example")).TLS },
	} {
		other := *c
		change(&other)
		if c.equal(&other) != (field == "none") {
			t.Errorf("changed field %s: equal is %t", field, c.equal(&other))
		}
	}
}

func TestReadGivesOnlyNoticesThatApply(t *testing.T) {
	b := newTestChain(t)
	withURL := func(c *x509.Certificate) { c.IssuingCertificateURL = []string{"http://ca.example/r3"} }
	own, public := new(certstest.Authority).IssueWith(t, withURL, "a.example"), b.middle.IssueWith(t, withURL, "a.example")
	for name, test := range map[string]struct {
		data    []byte
		notices int
	}{
		"the authority's key too":   {join(b.root.KeyPEM(), b.root.CertPEM(), b.middle.CertPEM(), b.CertPEM(), b.KeyPEM()), 0},
		"a key without certificate": {join(own.KeyPEM(), b.CertPEM(), b.KeyPEM()), 0},
		"self-signed, with a URL":   {join(own.CertPEM(), own.KeyPEM()), 0},
		"a full public chain":       {join(public.CertPEM(), b.middle.CertPEM(), public.KeyPEM()), 0},
		"both have expired":         {join(resign(b.Pair, b.middle.Pair, -1).CertPEM(), resign(b.middle.Pair, b.root.Pair, -1).CertPEM(), b.KeyPEM()), 1},
		"only the authority's key":  {join(b.root.CertPEM(), b.middle.CertPEM(), b.root.KeyPEM()), 2},
	} {
		_, notices, err := Read("shop", test.data)
		if err != nil || len(notices) != test.notices {
			t.Errorf("%s: got %q and %v, want %d notices", name, notices, err, test.notices)
		}
	}
}

func TestChainAvoidsAnExpiredRoot(t *testing.T) {
	b := newTestChain(t)
	old, gone := b.root.Pair, certstest.NewAuthority(t, "Absent Root").Pair
	shorter := resign(b.middle.Pair, gone, 30)
	first, second := resign(old, old, -1).CertPEM(), resign(old, old, -2).CertPEM()
	for name, test := range map[string]struct {
		roots []byte
		want  certstest.Pair
	}{
		"expired":              {join(first, second), shorter},
		"expired, and renewed": {join(first, old.CertPEM(), second), b.middle.Pair},
	} {
		c, _, err := Read("shop", b.CertPEM(), b.KeyPEM(), b.middle.CertPEM(), shorter.CertPEM(), test.roots)
		if err != nil || len(c.TLS.Certificate) != 2 || !slices.Equal(c.TLS.Certificate[1], test.want.Cert.Raw) {
			t.Errorf("%s: got another chain, or the error %v", name, err)
		}
	}
}

func TestChainThroughANewKeyOfTheSameAuthority(t *testing.T) {
	b := newTestChain(t)
	renewed := b.middle.Authority(t, "Test Intermediate")
	leaf := renewed.Issue(t, "a.example")
	c, _, err := Read("a", leaf.CertPEM(), leaf.KeyPEM(), renewed.Chain())
	if err != nil || len(c.TLS.Certificate) != 3 {
		t.Errorf("got %v, want a chain with both keys of the authority", err)
	}
}

func TestSearchForAnIssuerIsLimited(t *testing.T) {
	b := newTestChain(t)
	stranger := &x509.Certificate{RawSubject: b.Cert.RawIssuer}
	for strangers, want := range map[int]int{maxIssuers - 1: 2, maxIssuers: 1} {
		issuers := append(slices.Repeat([]*x509.Certificate{stranger}, strangers), b.middle.Cert)
		m := material{bySubject: map[string][]*x509.Certificate{string(b.Cert.RawIssuer): issuers}}
		if got := len(m.chain(b.Cert)); got != want {
			t.Errorf("after %d others: got a chain of %d, want %d", strangers, got, want)
		}
	}
}

func TestKeysThatTLSCanUse(t *testing.T) {
	ca := certstest.NewAuthority(t, "Root")
	smallest := must(rsa.GenerateKey(rand.Reader, minRSA))
	request := must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, smallest))
	exchange := must(x509.MarshalPKCS8PrivateKey(must(ecdh.X25519().GenerateKey(rand.Reader))))
	for want, files := range map[string][][]byte{
		"<nil>":                          {ca.IssueFor(t, smallest, "a.example").CertPEM(), x509.MarshalPKCS1PrivateKey(smallest)},
		"there is a certificate request": {request},
		"a private key of type":          {block(blockKey, nil, exchange)},
		"the private key can't be read":  {block(blockKey, nil, make([]byte, 16<<10))},
		"the limit of 16384 bytes":       {block(blockKey, nil, make([]byte, 16<<10+1))},
		"the certificate can't be read":  {block(blockCertificate, nil, request)},
		"Root has no private key":        {must(pkcs12.Passwordless.EncodeTrustStore([]*x509.Certificate{ca.Cert}, ""))},
		"negative serial":                {must(pkcs12.Passwordless.Encode(smallest, ca.IssueWithNegativeSerial(t, "a.example").Cert, nil, ""))},
	} {
		_, _, err := Read("a", files...)
		wantText(t, "Read", err, want)
	}
	_, err := signerOf(&rsa.PrivateKey{PublicKey: rsa.PublicKey{N: new(big.Int).Lsh(big.NewInt(1), minRSA-2)}})
	wantText(t, "a small key", err, "has 1023 bits")
	if hasNegativeSerial(&x509.Certificate{SerialNumber: new(big.Int)}) {
		t.Error("the serial number 0, which some roots have, is refused")
	}
}

func TestElementsOfBER(t *testing.T) {
	nested := func(levels int) string {
		return strings.Repeat("\x30\x80", levels) + strings.Repeat("\x00\x00", levels)
	}
	for data, want := range map[string]string{
		"\x30\x00":                       "|",
		"\x30\x01ab":                     "a|b",
		"\x30\x81\x00":                   "|",
		"\x30\x84\x00\x00\x00\x01ab":     "a|b",
		"\x30\x80\x00\x01a\x00\x00b":     "\x00\x01a|b",
		nested(17):                       nested(16) + "|",
		nested(18):                       "invalid",
		"\x30":                           "invalid",
		"\x30\x02a":                      "invalid",
		"\x30\x82\x00":                   "invalid",
		"\x30\x85\x00\x00\x00\x00\x01ab": "invalid",
		"\x30\x80\x04\x01a\x00":          "invalid",
	} {
		got := "invalid"
		if content, rest, ok := element([]byte(data), 0); ok {
			got = string(content) + "|" + string(rest)
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", data, got, want)
		}
	}
	for data, want := range map[string]bool{"\x30\x02\x06\x00": true, "\x31\x02\x06\x00": false, "\x30\x00": false, "": false} {
		if isPKCS7([]byte(data)) != want {
			t.Errorf("%q: isPKCS7 is %t", data, !want)
		}
	}
}

func TestIterationsAreCountedForEachFile(t *testing.T) {
	var m material
	if m.spend(maxIterations) != nil || m.spend(1) == nil {
		t.Error("the limit is not exact")
	}
	_ = m.read(nil)
	if m.spend(1) != nil {
		t.Error("the previous file still counts")
	}
	count := func(levels int, n any) []byte {
		der := join([]byte("\x04\x01s"), must(asn1.Marshal(n)))
		for range levels {
			der = must(asn1.Marshal(asn1.RawValue{Tag: asn1.TagSequence, IsCompound: true, Bytes: der}))
		}
		return der
	}
	for i, test := range []struct {
		der  []byte
		want int64
	}{
		{count(31, 7), 7},
		{count(32, 7), 0},
		{join(count(0, maxIterations), count(0, 1), count(0, 1)), maxIterations + 1},
		{count(0, int64(1)<<62), maxIterations + 1},
		{count(0, new(big.Int).Lsh(big.NewInt(255), 60)), 0}, // too long for a count
	} {
		if got := iterations(test.der, 0); got != test.want {
			t.Errorf("%d: got %d iterations, want %d", i, got, test.want)
		}
	}
}

func TestDamagedEncryptedKeys(t *testing.T) {
	key := func(derivation pkix.AlgorithmIdentifier) []byte {
		return pbes2(nil, make([]byte, 32), make([]byte, 16), derivation)
	}
	changed := func(change func(*encryptedKey)) []byte {
		var k encryptedKey
		must(asn1.Unmarshal(key(algorithm(pbkdf2ID, []any{testSalt, 1})), &k))
		change(&k)
		return must(asn1.Marshal(k))
	}
	unknown := algorithm(asn1.ObjectIdentifier{1, 2, 3}, 1)
	for i, test := range []struct {
		der  []byte
		want string
	}{
		{[]byte("text"), "damaged"},
		{changed(func(k *encryptedKey) { k.Data = k.Data[1:] }), "damaged"},
		{changed(func(k *encryptedKey) { k.Algorithm.Parameters = unknown.Parameters }), "damaged"},
		{changed(func(k *encryptedKey) { k.Algorithm = unknown }), "1.2.3, which is not supported"},
		{changed(func(k *encryptedKey) { k.Algorithm = algorithm(k.Algorithm.Algorithm, []any{withSHA512, unknown}) }), "1.2.3, which"},
		{key(algorithm(pbkdf2ID, []any{testSalt, 1, 16})), "damaged"},
		{key(algorithm(pbkdf2ID, []any{testSalt, 1, unknown})), "1.2.3, which is not supported"},
		{key(algorithm(pbkdf2ID, []any{testSalt, 1, []any{1}})), "damaged"},
	} {
		m := material{password: testPassword}
		wantText(t, fmt.Sprint(i), m.read(block("ENCRYPTED PRIVATE KEY", nil, test.der)), test.want)
	}
}

// validity returns a change that makes a certificate valid between two times, given from now.
func validity(from, to time.Duration) func(*x509.Certificate) {
	return func(c *x509.Certificate) { c.NotBefore, c.NotAfter = time.Now().Add(from), time.Now().Add(to) }
}

package certs

import (
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"software.sslmate.com/src/go-pkcs12"
)

// skips checks that the log names a file with the reason why it is skipped.
func (w *watched) skips(name, reason string) {
	w.Helper()
	for line := range strings.Lines(w.log.String()) {
		if strings.Contains(line, "is skipped") && strings.Contains(line, "file="+w.path(name)+" ") && strings.Contains(line, reason) {
			return
		}
	}
	w.Errorf("the log doesn't say that %s is skipped with %q:\n%s", name, reason, w.log)
}

func TestDirectoriesAsDelivered(t *testing.T) {
	type files = map[string][]byte
	b := newTestChain(t)
	cert, key, middle, root := b.CertPEM(), b.KeyPEM(), b.middle.CertPEM(), b.root.CertPEM()
	other, blog := b.middle.Issue(t, "other.example"), b.middle.IssueFor(t, b.Key, "blog.example")
	locked := must(pkcs12.Modern.WithIterations(2).Encode(b.Key, b.Cert, nil, "secret"))
	lockedKey, text := block("ENCRYPTED PRIVATE KEY", nil, []byte("data")), []byte("text")
	for _, test := range []struct {
		name    string
		files   files
		served  []string          // the files of the certificates; each has one intermediate
		skipped map[string]string // all skipped files, with a part of the reason
		problem string
	}{
		{
			"cert-manager",
			files{"tls.crt": join(cert, middle), "tls.key": key, "ca.crt": nil, "keystore.p12": locked, "keystore.jks": text},
			[]string{"tls.crt"},
			map[string]string{"ca.crt": "empty", "keystore.p12": "password", "keystore.jks": "extension"},
			"",
		},
		{
			"other files in DER",
			files{"tls-combined.pem": join(key, cert, middle), "tls.crt": cert, "ocsp.der": {0x30, 3, 0x0a, 1, 0}, "truststore.p12": {0x30, 3, 2, 1, 3}},
			[]string{"tls-combined.pem"},
			map[string]string{"ocsp.der": "neither a certificate nor a key", "truststore.p12": "can't be read"},
			"",
		},
		{
			"certbot",
			files{
				"live/README": text, "live/shop/fullchain.pem": join(cert, middle), "live/shop/privkey.pem": key,
				"archive/other/cert1.pem": other.CertPEM(), "archive/other/privkey1.pem": other.KeyPEM(), "keys/0000_key-certbot.pem": key,
			},
			[]string{"live/shop/fullchain.pem"},
			map[string]string{"live/README": "no certificate", "archive": "certbot", "keys": "certbot"},
			"",
		},
		{
			"lego",
			files{
				"certificates/shop.crt": cert, "certificates/shop.issuer.crt": middle, "certificates/shop.key": key, "certificates/shop.pfx": locked,
				"accounts/ca/me/keys/me.key": other.KeyPEM(), "archives/1.other.crt": other.CertPEM(),
			},
			[]string{"certificates/shop.crt"},
			map[string]string{"certificates/shop.pfx": "password", "accounts": "lego", "archives": "lego"},
			"",
		},
		{
			"an authority's bundle",
			files{"shop.crt": cert, "shop.ca-bundle": join(root, middle), "shop.key": key, "original.key": lockedKey, "root.cer": b.root.Cert.Raw},
			[]string{"shop.crt"},
			map[string]string{"original.key": "encrypted", "root.cer": "root certificate"},
			"",
		},
		{
			"parts in several directories",
			files{"certs/shop.cer": b.Cert.Raw, "chain/all.p7b": signedData(definite, b.middle.Cert), "private/key.txt": key},
			[]string{"certs/shop.cer"},
			nil, "",
		},
		{
			"two hosts with one key",
			files{"blog.crt": blog.CertPEM(), "shop.crt": cert, "both.key": key, "chain.pem": middle},
			[]string{"blog.crt", "shop.crt"},
			nil, "",
		},
		{
			"earlier certificates",
			files{
				"2020.crt": resign(b.Pair, b.middle.Pair, -1).CertPEM(), "2021.crt": resign(b.Pair, b.middle.Pair, 1).CertPEM(), "now.pem": join(cert, middle, key),
				"gone.crt": resign(other, b.middle.Pair, -1).CertPEM(), "ca.pem": join(root, b.root.KeyPEM()), "now.pem.bak": other.CertPEM(),
			},
			[]string{"now.pem"},
			map[string]string{"2020.crt": "replaced", "2021.crt": "replaced", "gone.crt": "expired", "ca.pem": "authority", "now.pem.bak": "extension"},
			"",
		},
		{"too deep", files{"1/2/3/4/5/shop.pem": join(cert, key)}, nil, map[string]string{"1/2/3/4/5": "levels"}, ""},
		{"an empty key", files{"a.pem": join(other.CertPEM(), other.KeyPEM()), "shop.crt": cert, "shop.key": nil}, nil, nil, "shop.key: the file is empty"},
		{"an empty certificate", files{"a.pem": join(other.CertPEM(), other.KeyPEM()), "shop.crt": nil, "shop.key": key}, nil, nil, "shop.crt: the file is empty"},
		{"only an empty file", files{"ca.crt": nil}, nil, nil, "ca.crt: the file is empty"},
		{"a damaged file", files{"a.pem": join(cert, key), "b.pem": other.CertPEM()[:99]}, nil, nil, "b.pem: line 1"},
		{"no password for a key", files{"a.pem": join(other.CertPEM(), other.KeyPEM()), "shop.crt": cert, "shop.key": lockedKey}, nil, nil, "--password-file"},
		{"no password for PKCS#12", files{"a.pem": join(other.CertPEM(), other.KeyPEM()), "shop.pfx": locked}, nil, nil, "--password-file"},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := &watched{T: t, dir: t.TempDir()}
			for name, data := range test.files {
				w.write(name, data)
			}
			r := match(readDirectory(w.dir), "", nil)
			if got := fmt.Sprint(r.problems); !strings.Contains(got, test.problem) || (r.problems == nil) != (test.problem == "") {
				t.Fatalf("got the problems %s, want %q", got, test.problem)
			}
			if test.problem != "" {
				return
			}
			var served []string
			for _, c := range r.certs {
				if served = append(served, strings.TrimPrefix(c.Source, w.dir+"/")); len(c.TLS.Certificate) != 2 {
					t.Errorf("%s has a chain of %d certificates, want 2", c.Source, len(c.TLS.Certificate))
				}
			}
			if !slices.Equal(served, test.served) || len(r.skipped) != len(test.skipped) {
				t.Errorf("%q are served and %v skipped, want %q and %v", served, r.skipped, test.served, test.skipped)
			}
			for _, s := range r.skipped {
				if want, is := test.skipped[strings.TrimPrefix(s.Path, w.dir+"/")]; !is || !strings.Contains(s.Text, want) {
					t.Errorf("got %s, want %q in the reason", s, want)
				}
			}
		})
	}
}

// A file that would be skipped at the start is a problem if it had a certificate.
func TestWatcherKeepsTheCertificateOfASkippedFile(t *testing.T) {
	watch(t, func(w *watched) {
		a, b := w.ca.Issue(t, "a.example"), w.ca.Issue(t, "b.example")
		w.write("a.pem", a.CertPEM(), a.KeyPEM())
		w.write("b.pem", b.CertPEM(), w.ca.IssueFor(t, b.Key, "c.example").CertPEM(), b.KeyPEM())
		w.write("ca.crt")
		if err := os.Symlink(".", w.path("loop")); err != nil {
			t.Fatal(err)
		}
		w.use(Location{Directory: w.dir})
		w.skips("ca.crt", "empty")
		w.skips("loop", "link")
		w.write("b.pem")
		w.rounds(1)
		w.serves(1, "a.example", "b.example", "c.example")
	})
}

func TestCertificateWaitsForItsTurn(t *testing.T) {
	watch(t, func(w *watched) {
		next := w.ca.IssueWith(t, func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) }, "a.example")
		w.write("a-next.pem", next.CertPEM(), next.KeyPEM())
		w.write("a-now.pem", resign(next, w.ca.Pair, 1).CertPEM())
		w.use(Location{Directory: w.dir})
		if list := w.store.List(); len(list) != 2 || list[0].Name != "a-now" || !list[0].Default {
			t.Errorf("got %+v, want both, with the valid one as the default", list)
		}
	})
}

func TestDeepProblemsDoNotPreventTheStart(t *testing.T) {
	watch(t, func(w *watched) {
		a := w.ca.Issue(t, "a.example")
		w.write("backup/2020/b.pem", a.CertPEM()[:99])
		if _, rejected := w.Prepare([]Location{{Directory: w.dir}}); len(rejected) != 1 {
			t.Error("a directory with only a damaged file is accepted")
		}
		w.write("a.pem", a.CertPEM(), a.KeyPEM())
		w.use(Location{Directory: w.dir})
		w.serves(1, "a.example")
	})
}

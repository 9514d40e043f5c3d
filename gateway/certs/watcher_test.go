package certs

import (
	"context"
	"crypto/x509"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/testutil"
)

// watched is a test with a running Watcher, in a synctest bubble.
type watched struct {
	*testing.T
	*Watcher
	dir string
	ca  *certstest.Authority
	log *testutil.Log
}

func watch(t *testing.T, test func(w *watched)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		log := new(testutil.Log)
		w := &watched{T: t, Watcher: NewWatcher(NewStore(), slog.New(slog.NewTextHandler(log, nil))), dir: t.TempDir(), ca: certstest.NewAuthority(t, "Test Root"), log: log}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = w.Watcher.Run(ctx) }()
		test(w)
	})
}

func (w *watched) path(name string) string { return filepath.Join(w.dir, name) }

// write writes a file. It creates the directory if necessary.
func (w *watched) write(name string, data ...[]byte) {
	w.Helper()
	if err := os.MkdirAll(filepath.Dir(w.path(name)), 0o700); err != nil {
		w.Fatal(err)
	}
	if err := os.WriteFile(w.path(name), join(data...), 0o600); err != nil {
		w.Fatal(err)
	}
}

func (w *watched) use(locations ...Location) {
	w.Helper()
	use, rejected := w.Prepare(locations)
	if len(rejected) > 0 {
		w.Fatal(rejected)
	}
	use()
}

// rounds waits until the Watcher has read its files n times.
func (w *watched) rounds(n int) {
	time.Sleep(time.Duration(n) * watchEvery)
	synctest.Wait()
}

// serves checks the hosts of all certificates in use, and the number of problems.
func (w *watched) serves(problems int, hosts ...string) {
	w.Helper()
	var got []string
	for _, status := range w.store.List() {
		got = append(got, status.Hosts...)
	}
	slices.Sort(got)
	if !slices.Equal(got, hosts) || len(w.Problems()) != problems {
		w.Errorf("got certificates for %q and problems %q, want %q and %d", got, w.Problems(), hosts, problems)
	}
}

func TestWatcherReplacesAChangedPair(t *testing.T) {
	watch(t, func(w *watched) {
		old, renewed := w.ca.Issue(t, "old.example.com"), w.ca.Issue(t, "new.example.com")
		w.write("shop.pem", old.CertPEM())
		w.write("shop.key", old.KeyPEM())
		w.use(Location{Cert: w.path("shop.pem"), Key: w.path("shop.key")})
		w.serves(0, "old.example.com")

		info, err := os.Stat(w.path("shop.pem"))
		if err != nil {
			t.Fatal(err)
		}
		w.write("shop.pem", renewed.CertPEM())
		if err := os.Chtimes(w.path("shop.pem"), info.ModTime(), info.ModTime()); err != nil {
			t.Fatal(err)
		}
		w.rounds(1) // the key is still that of the old certificate
		w.serves(1, "old.example.com")
		if strings.Contains(w.log.String(), "ERROR") {
			t.Errorf("an error was logged after the certificate was replaced, but before its key was:\n%s", w.log)
		}
		w.write("shop.key", renewed.KeyPEM())
		w.rounds(1)
		w.serves(0, "new.example.com")
	})
}

func TestWatcherKeepsTheCertificateOfABrokenFile(t *testing.T) {
	watch(t, func(w *watched) {
		shop := w.ca.Issue(t, "shop.example.com")
		expired := w.ca.IssueWith(t, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }, "shop.example.com")
		w.write("shop.pem", shop.CertPEM(), shop.KeyPEM())
		w.write("all/shop.pem", shop.CertPEM(), shop.KeyPEM())
		w.use(Location{Cert: w.path("shop.pem")}, Location{Directory: w.path("all")})
		for _, test := range []struct {
			content []byte
			want    string
		}{
			{nil, "the file is empty"},
			{shop.CertPEM(), "no private key"},
			{shop.CertPEM()[:200], "incomplete"},
			{join(expired.CertPEM(), expired.KeyPEM()), "the new certificate expired on"},
		} {
			before := w.log.Count("level=ERROR")
			w.write("shop.pem", test.content)
			w.write("all/shop.pem", test.content)
			w.rounds(5)
			w.serves(2, "shop.example.com", "shop.example.com")
			for _, p := range w.Problems() {
				if !strings.Contains(p.Text, test.want) || !strings.Contains(p.Text, "the previous certificate stays in use") {
					t.Errorf("got the problem %q, want one with %q that says that the previous certificate stays in use", p, test.want)
				}
			}
			if n := w.log.Count("level=ERROR") - before; n != 2 {
				t.Errorf("%s: got %d errors in the log, want one for each location:\n%s", test.want, n, w.log)
			}
		}
		w.write("shop.pem", shop.CertPEM(), shop.KeyPEM())
		if err := os.Remove(w.path("all/shop.pem")); err != nil {
			t.Fatal(err)
		}
		w.rounds(1)
		w.serves(0, "shop.example.com")
	})
}

// TestWatcherReadsDirectories uses the names that certbot, Kubernetes, mkcert and HAProxy give to files.
func TestWatcherReadsDirectories(t *testing.T) {
	watch(t, func(w *watched) {
		middle := w.ca.Authority(t, "Test Intermediate")
		a, b, c, d := middle.Issue(t, "a.example.com"), w.ca.Issue(t, "b.example.com"), w.ca.Issue(t, "c.example.com"), w.ca.Issue(t, "d.example.com")
		w.write("certbot/README", []byte("This directory contains your keys and certificates."))
		w.write("certbot/cert.pem", a.CertPEM())
		w.write("certbot/chain.pem", middle.CertPEM())
		w.write("certbot/fullchain.pem", a.CertPEM(), middle.CertPEM())
		w.write("certbot/privkey.pem", a.KeyPEM())
		w.write("b.example.com-key.pem", b.KeyPEM())
		w.write("b.example.com.pem", b.CertPEM())
		w.write("c.pem", c.CertPEM(), c.KeyPEM())
		w.write("dhparam.pem", block("DH PARAMETERS", nil, []byte("data")))
		w.write("request.csr", []byte("not read"))
		w.write("..2026_01/tls.crt", d.CertPEM())
		w.write("..2026_01/tls.key", d.KeyPEM())
		link := func(target, name string) {
			t.Helper()
			if err := os.Symlink(target, w.path("new")); err != nil {
				t.Fatal(err)
			}
			if err := os.Rename(w.path("new"), w.path(name)); err != nil {
				t.Fatal(err)
			}
		}
		link("..2026_01", "..data")
		link("..data/tls.crt", "tls.crt")
		link("..data/tls.key", "tls.key")
		w.use(Location{Directory: w.dir})
		w.serves(0, "a.example.com", "b.example.com", "c.example.com", "d.example.com")

		e := w.ca.Issue(t, "e.example.com")
		w.write("..2026_02/tls.crt", e.CertPEM())
		w.write("..2026_02/tls.key", e.KeyPEM())
		w.rounds(1)
		w.serves(0, "a.example.com", "b.example.com", "c.example.com", "d.example.com")
		link("..2026_02", "..data")
		w.rounds(1)
		w.serves(0, "a.example.com", "b.example.com", "c.example.com", "e.example.com")
	})
}

// If a certificate and its key are in two files, the problem must name the file to replace.
func TestProblemNamesTheBrokenFile(t *testing.T) {
	watch(t, func(w *watched) {
		pair, other := w.ca.Issue(t, "a.example"), w.ca.Issue(t, "a.example")
		w.write("good.pem", pair.CertPEM())
		w.write("good.key", pair.KeyPEM())
		w.write("other.key", other.KeyPEM())
		w.write("text", []byte("hello"))
		for files, want := range map[[2]string]string{
			{"text", "good.key"}:      w.path("text") + ": the file has no certificate",
			{"good.pem", "text"}:      w.path("text") + ": the file has no certificate",
			{"good.pem", "other.key"}: w.path("good.pem") + " with " + w.path("other.key") + ": ",
		} {
			_, rejected := w.Prepare([]Location{{Cert: w.path(files[0]), Key: w.path(files[1])}})
			if len(rejected[0]) != 1 || !strings.HasPrefix(rejected[0][0].String(), want) {
				t.Errorf("%s: got %q, want %q", files, rejected[0], want)
			}
		}
	})
}

func TestPrepareReportsAllProblems(t *testing.T) {
	watch(t, func(w *watched) {
		shop := w.ca.Issue(t, "shop.example.com")
		w.write("good.pem", shop.CertPEM(), shop.KeyPEM())
		w.write("bad.pem", []byte("x"))
		w.write("all/one.pem", shop.CertPEM())
		use, rejected := w.Prepare([]Location{
			{Cert: w.path("good.pem")},
			{Cert: w.path("bad.pem"), Key: w.path("absent.key")},
			{Directory: w.path("all")},
			{Directory: w.path("absent")},
		})
		for i, want := range []string{"", "absent.key: no such file", "one.pem: the certificate for shop.example.com has no private key", "absent: no such file"} {
			if got := rejected[i]; len(got) > 1 || (want == "") != (got == nil) || want != "" && !strings.Contains(got[0].String(), want) {
				t.Errorf("location %d: got %q, want one problem with %q", i, got, want)
			}
		}
		w.serves(0)
		use()
		w.serves(3, "shop.example.com")
	})
}

func TestWatcherWaitsUntilTheNewCertificateIsValid(t *testing.T) {
	watch(t, func(w *watched) {
		old := w.ca.Issue(t, "old.example.com")
		next := w.ca.IssueWith(t, func(c *x509.Certificate) { c.NotBefore = time.Now().Add(10 * time.Minute) }, "new.example.com")
		w.write("shop.pem", old.CertPEM(), old.KeyPEM())
		w.use(Location{Cert: w.path("shop.pem")})
		w.write("shop.pem", next.CertPEM(), next.KeyPEM())
		w.rounds(5)
		w.serves(0, "old.example.com")
		time.Sleep(10 * time.Minute)
		w.rounds(1)
		w.serves(0, "new.example.com")
	})
}

package certs

import (
	"log/slog"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// issue writes a new certificate for host with its key.
func (w *watched) issue(name, host string) {
	w.Helper()
	pair := w.ca.Issue(w.T, host)
	w.write(name, pair.CertPEM(), pair.KeyPEM())
}

func TestWatcherMissesCertificatesOfItsPreviousRun(t *testing.T) {
	for name, test := range map[string]struct {
		content  []byte // of all/lost.pem; nil: deleted
		others   bool
		lacks    bool
		problems int
	}{
		"an empty directory":        {nil, false, true, 1},
		"deleted from among others": {nil, true, false, 0},
		"emptied":                   {[]byte{}, true, true, 1},
		"damaged":                   {[]byte("-----BEGIN "), true, true, 1},
	} {
		watch(t, func(w *watched) {
			lost := w.path("all/lost.pem")
			if test.others {
				w.issue("all/a.pem", "a.example")
			} else {
				w.write("all/notes.md")
			}
			if test.content != nil {
				w.write("all/lost.pem", test.content)
			}
			var saved []string
			saves := 0
			w.Remember([]string{w.path("allother/b.pem"), lost}, func(files []string) { saved, saves = files, saves+1 })
			use, _ := w.Prepare([]Location{{Directory: w.path("all")}})
			use()
			use()
			if w.Lacks() != test.lacks || len(w.Problems()) != test.problems || slices.Contains(saved, lost) != test.lacks || len(saved) == 0 || saves != 1 {
				w.Errorf("%s: Lacks is %t, with the problems %q; saved %q in %d calls", name, w.Lacks(), w.Problems(), saved, saves)
			}
			w.issue("all/lost.pem", "lost.example")
			w.rounds(1)
			if w.Lacks() || len(w.Problems()) != 0 || !slices.Contains(saved, lost) {
				w.Errorf("%s, restored: Lacks is %t, with the problems %q; saved %q", name, w.Lacks(), w.Problems(), saved)
			}
		})
	}
}

func TestWatcherLacksCertificatesOnlyUntilItHadAll(t *testing.T) {
	watch(t, func(w *watched) {
		w.write("empty/notes.md")
		locations := []Location{{Cert: w.path("later")}, {Directory: w.path("empty")}}
		use, _ := w.Prepare(locations)
		use()
		if !w.Lacks() {
			t.Error("a missing file is not lacking")
		}
		w.issue("later/a.pem", "a.example") // the path turns out to be a directory
		w.write("later/b.pem", []byte("-----BEGIN "))
		w.use(locations...)
		w.serves(1, "a.example")
		use, _ = w.Prepare([]Location{{Cert: w.path("absent")}})
		use()
		if w.Lacks() {
			t.Error("certificates are lacking, although the Watcher has had all")
		}
	})
}

func TestOnlyDeepProblemsAreAccepted(t *testing.T) {
	watch(t, func(w *watched) {
		w.issue("a.pem", "a.example")
		w.write("shop/b.pem", []byte("-----BEGIN "))
		_, rejected := w.Prepare([]Location{{Directory: w.dir}})
		wantText(t, "a direct subdirectory", rejected, "shop/b.pem")
	})
}

func TestPipesAreReadOnce(t *testing.T) {
	watch(t, func(w *watched) {
		// pipe gives data to its first reader, and then loses its name.
		pipe := func(name string, data []byte) string {
			if err := syscall.Mkfifo(w.path(name), 0o600); err != nil {
				w.Fatal(err)
			}
			go func() {
				f := must(os.OpenFile(w.path(name), os.O_WRONLY, 0))
				defer f.Close()
				must(f.Write(data))
				_ = os.Remove(w.path(name)) // the folder is removed anyway
			}()
			return w.path(name)
		}
		a := w.ca.Issue(t, "a.example")
		w.issue("b.pem", "b.example")
		password := pipe("password", []byte("secret"))
		locations := []Location{
			{Cert: pipe("a.pem", join(a.CertPEM(), a.KeyPEM())), PasswordFile: password},
			{Cert: w.path("b.pem"), PasswordFile: password},
		}
		w.use(locations...)
		w.issue("c.pem", "c.example")
		w.use(append(locations, Location{Cert: w.path("c.pem"), PasswordFile: password})...)
		w.issue("b.pem", "b2.example")
		w.rounds(2)
		w.serves(0, "a.example", "b2.example", "c.example")
	})
}

func TestInvalidCertificateReplacesAnExpiredOne(t *testing.T) {
	for _, from := range []time.Duration{-2 * time.Hour, time.Hour} {
		watch(t, func(w *watched) {
			old, next := w.ca.IssueWith(t, validity(-2*time.Hour, -time.Hour), "old.example"), w.ca.IssueWith(t, validity(from, from+time.Hour), "new.example")
			w.write("a.pem", old.CertPEM(), old.KeyPEM())
			w.use(Location{Cert: w.path("a.pem")})
			w.write("a.pem", next.CertPEM(), next.KeyPEM())
			w.rounds(1)
			w.serves(0, "new.example")
		})
	}
}

func TestWatcherLogsEachChangeOnce(t *testing.T) {
	watch(t, func(w *watched) {
		read := 0
		logs := func(want map[string]int) {
			w.Helper()
			log := w.log.String()[read:]
			read += len(log)
			for text, n := range want {
				if strings.Count(log, text) != n {
					w.Errorf("want %q %d times in the log:\n%s", text, n, log)
				}
			}
		}
		const inUse, skipped = `INFO msg="certificate is in use`, ` msg="file in a certificate directory is skipped`
		w.issue("a.pem", "a.example")
		w.issue("b.pem", "b.example")
		w.write("ca.crt")
		w.write("notes.md")
		w.use(Location{Directory: w.dir})
		logs(map[string]int{inUse: 2, slog.LevelWarn.String() + skipped: 1, slog.LevelInfo.String() + skipped: 1})
		w.rounds(2)
		logs(map[string]int{"\n": 0})
		next := w.ca.IssueWith(t, validity(time.Minute, time.Hour), "b.example")
		w.write("b.pem", next.CertPEM(), next.KeyPEM())
		w.rounds(1)
		logs(map[string]int{inUse: 0, "stays in use until the new one is valid": 1})
		w.rounds(13)
		logs(map[string]int{inUse: 1, "ERROR": 0})
		w.write("a.pem")
		if err := os.Remove(w.path("notes.md")); err != nil {
			t.Fatal(err)
		}
		w.rounds(2)
		logs(map[string]int{"ERROR": 1, skipped: 1})
		w.serves(1, "a.example", "b.example")
	})
}

func TestCertificateInUseIsNotMissedBecauseOfItsNeighbor(t *testing.T) {
	watch(t, func(w *watched) {
		a := w.ca.Issue(t, "a.example")
		w.write("a.pem", a.CertPEM(), a.KeyPEM(), w.ca.Issue(t, "keyless.example").CertPEM())
		w.Remember([]string{w.path("a.pem")}, nil)
		use, _ := w.Prepare([]Location{{Directory: w.dir}})
		use()
		w.serves(1, "a.example")
		if w.Lacks() {
			t.Error("the certificate is in use, but is said to be lacking")
		}
	})
}

func TestDirectoryIsNoCertificateForAKeyFile(t *testing.T) {
	watch(t, func(w *watched) {
		use, _ := w.Prepare([]Location{{Cert: w.path("later"), Key: w.path("later.key")}})
		use()
		w.issue("later/a.pem", "a.example")
		w.rounds(1)
		w.serves(2)
	})
}

package certs

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"grapevine/gateway/certs/certstest"
)

// outcome has a line for each certificate, problem, notice and skipped file of r.
func outcome(r result) string {
	var lines []string
	for _, c := range r.certs {
		lines = append(lines, "serve "+c.Source)
	}
	for _, p := range r.problems {
		lines = append(lines, "problem "+p.String())
	}
	for _, n := range r.notices {
		lines = append(lines, "notice "+n.String())
	}
	for _, s := range r.skipped {
		lines = append(lines, "skip"+map[bool]string{true: ",warn"}[s.warn]+map[bool]string{true: ",faulty"}[s.faulty]+" "+s.String())
	}
	return strings.Join(lines, "\n")
}

func TestEachFileOfADirectoryIsAccountedFor(t *testing.T) {
	type files = map[string][]byte
	ca := certstest.NewAuthority(t, "Root")
	both := func(p certstest.Pair) []byte { return join(p.CertPEM(), p.KeyPEM()) }
	a, b := ca.Issue(t, "a.example"), ca.Issue(t, "b.example")
	middle := ca.Authority(t, "Middle")
	good, root := both(a), ca.CertPEM()
	expired := resign(b, ca.Pair, -1).CertPEM()
	over := func(hosts ...string) certstest.Pair {
		return ca.IssueWith(t, validity(-2*time.Hour, -time.Hour), hosts...)
	}
	old, shorter := over("a.example"), ca.IssueWith(t, validity(-time.Hour, time.Hour), "a.example")
	odd := ca.IssueFor(t, must(ecdsa.GenerateKey(elliptic.P224(), rand.Reader)), "odd.example")
	host := &certstest.Authority{Pair: ca.IssueWith(t, asAuthority, "host.example")}
	plain := &certstest.Authority{Pair: ca.IssueWith(t, commonName("Plain"))}
	twin := ca.IssueWith(t, func(c *x509.Certificate) { c.NotBefore, c.NotAfter = a.Cert.NotBefore, a.Cert.NotAfter }, "a.example")
	template := *a.Cert
	template.SerialNumber = nil
	reissued := must(x509.CreateCertificate(rand.Reader, &template, ca.Cert, a.Key.Public(), ca.Key))
	lockedKey := block("ENCRYPTED PRIVATE KEY", nil, []byte("data"))
	locked := must(pkcs12.Modern.WithIterations(2).Encode(a.Key, a.Cert, nil, "secret"))
	const isRoot, served = "Root is a root certificate, of which clients use their own copy", "serve a.pem\n"
	for i, test := range []struct {
		files files  // a name with ! was named by the user
		want  string // a regular expression for the whole outcome
	}{
		{files{"a.pem": good, "b.txt": nil, "c.pem": nil}, served + "skip,faulty b.txt: .*empty\nskip,warn,faulty c.pem: .*empty"},
		{files{"a.pem": good, "b.txt": good[:99]}, served + "skip,warn,faulty b.txt: line 1.*"},
		{files{"a.pem": good, "b.txt!": nil}, served + "problem b.txt: .*empty"},
		{files{"a.pem": good, "a.pfx!": locked}, served + "problem a.pfx: .*password.*"},
		{files{"a.pem": good, "b.pem": join(b.CertPEM(), lockedKey)}, served + "problem b.pem: .*encrypted.*"},
		{files{"a.key": lockedKey}, "problem a.key: .*encrypted.*"},
		{files{"a.pem": both(odd)}, "problem a.pem: TLS can't use.*"},
		{files{"a.pem": both(old)}, served + "notice a.pem: the certificate expired.*"},
		{files{"a.pem": join(good, root)}, "serve a.pem"},
		{files{"a.pem": join(good, expired)}, served + "notice a.pem: a part is not used: .*b.example expired on.*"},
		{files{"a.pem": join(good, b.KeyPEM())}, served + "notice a.pem: a part is not used: there is no certificate for this private key"},
		{files{"a.pem": good, "o.crt": old.CertPEM(), "o.key": old.KeyPEM()}, served + "skip o.crt: .*replaced by the one in a.pem\nskip o.key: .*not served"},
		{files{"a.pem": good, "o.pem": both(old)}, served + "skip o.pem: [^;]*replaced by the one in a.pem"},
		{files{"a.pem": good, "o.pem": both(over("a.example", "b.example"))}, served + "serve o.pem\nnotice o.pem: .*expired.*"},
		{files{"a.pem": good, "o.pem": both(shorter)}, served + "serve o.pem"},
		{files{"a.pem": good, "o.crt": shorter.CertPEM()}, served + "skip o.crt: .*replaced by the one in a.pem"},
		{files{"a.pem": good, "b.crt": reissued}, served + "serve b.crt"},
		{files{"a.pem": good, "o.crt": twin.CertPEM()}, served + "problem o.crt: .*no private key.*"},
		{files{"a.pem": both(over("b.example")), "b.pem": good}, served + "serve b.pem\nnotice a.pem: .*expired.*"},
		{files{"a.crt": a.CertPEM(), "b.crt": a.CertPEM()}, "problem a.crt: .*no private key.*"},
		{files{"a.txt": a.CertPEM()}, "skip,warn,faulty a.txt: .*no private key.*"},
		{files{"a.pem": middle.CertPEM()}, "skip,faulty a.pem: no chain needs the certificate of Middle"},
		{files{"a.pem": new(certstest.Authority).Issue(t, "a.example").CertPEM()}, "problem a.pem: .*no private key.*"},
		{files{"a.pem": plain.CertPEM(), "b.txt": plain.Issue(t, "b.example").CertPEM()}, "skip,faulty a.pem: no chain needs.*\nskip.* b.txt.*"},
		{files{"a.pem": both(host.Pair), "b.pem": both(host.Issue(t, "b.example"))}, served + "serve b.pem"},
		{files{"a.pem": both(ca.Pair)}, served + "notice a.pem: .*no subject alternative name.*"},
		{files{"a.pem": block("DH PARAMETERS", nil, nil)}, "skip,faulty a.pem: it has no certificate .*DH PARAMETERS.*"},
		{files{"a.pem": join(root, expired)}, "skip,warn,faulty a.pem: " + isRoot + "; [^;]*expired[^;]*"},
		{files{"a.pem": join(expired, root, middle.CertPEM())}, "skip,warn,faulty a.pem: [^;]*; " + isRoot + "; no chain needs[^;]*"},
		{files{"a.pem": good, "b.pem": join(root, shorter.CertPEM(), middle.CertPEM())}, served + "skip b.pem: .*"},
		{files{"a.pem": join(root, middle.CertPEM(), host.CertPEM(), expired)}, "skip,warn,faulty a.pem: [^;]*;[^;]*;[^;]*; and 1 more"},
	} {
		var list []file
		for _, name := range slices.Sorted(maps.Keys(test.files)) {
			path, named := strings.CutSuffix(name, "!")
			list = append(list, file{path: path, data: test.files[name], named: named})
		}
		if got := outcome(match(list, "", nil)); !regexp.MustCompile("^" + test.want + "$").MatchString(got) {
			t.Errorf("%d: got\n%s\nwant\n%s", i, got, test.want)
		}
	}
}

func TestFilesThatAreNotRead(t *testing.T) {
	w := &watched{T: t, dir: t.TempDir()}
	w.write(".hidden.pem")
	w.write("..data/tls.crt")
	w.write("1/2/3/4/deep.pem")
	w.write("fits.pem", make([]byte, maxFile))
	w.write("fits.txt", make([]byte, maxGuessed))
	w.write("large.pem", make([]byte, maxFile+1))
	w.write("large.txt", make([]byte, maxGuessed+1))
	if os.Symlink("absent", w.path("link.pem")) != nil || syscall.Mkfifo(w.path("pipe.pem"), 0o600) != nil {
		t.Fatal("can't create the link or the pipe")
	}
	var got []string
	for _, f := range readDirectory(w.dir) {
		got = append(got, fmt.Sprintf("%s %.24v %s", strings.TrimPrefix(f.path, w.dir+"/"), f.err, f.skipped))
	}
	want := []string{
		".hidden.pem <nil> it is hidden", "fits.pem <nil> ", "fits.txt <nil> ", "large.pem the file is larger than  ",
		"large.txt it is too large for a fi ", "link.pem no such file or director ", "pipe.pem <nil> it is not a regular file",
		"1/2/3/4/deep.pem <nil> ",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	almostFull := listing{entries: maxEntries - 2}
	almostFull.read(w.dir, nil)
	if len(almostFull.files) != 1 {
		t.Errorf("got %d files, want only the one within the limit", len(almostFull.files))
	}
}

func TestReadFilesNeedsExactlyOneCertificate(t *testing.T) {
	w := &watched{T: t, dir: t.TempDir()}
	ca := certstest.NewAuthority(t, "Root")
	old, b := ca.IssueWith(t, validity(-2*time.Hour, -time.Hour), "a.example"), ca.Issue(t, "b.example")
	w.write("shop/tls.crt", old.CertPEM())
	w.write("shop/tls.key", old.KeyPEM())
	w.write("shop/notes.md")
	w.write("none/notes.md")
	w.write("b.pem", b.CertPEM(), b.KeyPEM())
	w.write("empty.txt")
	w.write("password", bytes.Repeat([]byte("a"), maxPassword))
	c, notices, err := ReadFiles([]string{w.path("shop")}, w.path("password"))
	if err != nil || c.Name != "shop" || c.Source != w.path("shop/tls.crt") || len(notices) != 2 {
		t.Fatalf("got %+v, %q, %v", c, notices, err)
	}
	wantText(t, "first notice", notices[0], "notes.md is skipped: its extension")
	wantText(t, "second notice", notices[1], "tls.crt: the certificate expired")
	_, notices, _ = ReadFiles([]string{w.path("shop/tls.crt"), w.path("shop/tls.key")}, "")
	wantText(t, "named files", notices, "tls.crt: the certificate expired")
	for names, want := range map[string]string{
		"":               "there is no file",
		"none":           "none: there is no certificate with a private key",
		"shop b.pem":     "there are 2 certificates with keys",
		"shop empty.txt": "empty.txt: the file is empty",
		"absent":         "absent: no such file",
	} {
		var paths []string
		for name := range strings.FieldsSeq(names) {
			paths = append(paths, w.path(name))
		}
		_, _, err := ReadFiles(paths, "")
		wantText(t, names, err, want)
	}
}

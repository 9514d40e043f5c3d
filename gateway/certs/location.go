package certs

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/internal/base/userinput"
	"grapevine/internal/base/xslices"
)

// Location contains the paths of certificate files. Either Cert or Directory is set.
type Location struct {
	Cert      string
	Key       string // empty: the key is in Cert
	Default   bool   // its certificate is used if no certificate matches the requested host
	Directory string
	// PasswordFile contains the password of encrypted keys and PKCS#12 files. It may be empty.
	PasswordFile string
}

// maxFile is the maximum size of a file, in bytes. A certificate with its chain has about 5,000.
const maxFile = 1 << 20

// file is the content of a file, or the reason why it can't be read.
type file struct {
	path string
	data []byte
	err  error
	pipe bool // it can be read only once

	named     bool   // the user has named this file, not only its directory
	directory bool   // it is a directory that can't be read
	skipped   string // why it was not read, or ""
}

func readFile(path string) file {
	f, err := os.Open(path)
	if err != nil {
		return file{path: path, err: userinput.WithoutPath(err)}
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err == nil && len(data) > maxFile {
		err = fmt.Errorf("the file is larger than %d bytes, so it can't be a certificate or key", maxFile)
	}
	info, statErr := f.Stat()
	return file{path: path, data: data, err: userinput.WithoutPath(err), pipe: statErr == nil && info.Mode()&fs.ModeNamedPipe != 0}
}

// read reads the files of l, except for PasswordFile.
func (l Location) read() []file {
	switch {
	case l.Directory != "":
		return readDirectory(l.Directory)
	case l.Key != "":
		return []file{readFile(l.Cert), readFile(l.Key)}
	}
	return []file{readFile(l.Cert)}
}

// maxPassword is the maximum length of a password, in bytes. OpenSSL has the same limit.
const maxPassword = 1024

// passwordIn returns the password in f, without the byte order mark and the line end that editors add. It returns "" for
// the zero file.
func passwordIn(f file) (string, error) {
	password, err := strings.TrimRight(string(userinput.AsUTF8(f.data)), "\r\n"), f.err
	switch {
	case f.path == "":
		return "", nil
	case err != nil:
	case password == "":
		err = errEmpty
	case strings.ContainsAny(password, "\r\n"):
		err = errors.New("it has several lines, but must contain only the password")
	case len(password) > maxPassword:
		err = fmt.Errorf("the password is longer than the limit of %d bytes", maxPassword)
	default:
		return password, nil
	}
	return "", fmt.Errorf("password file %s: %w", f.path, err)
}

// withoutPassword skips the password file if it is in a directory, because the error of a parser could quote a part of it.
func withoutPassword(files []file, passwordFile file) []file {
	for i, f := range files {
		if passwordFile.path != "" && !f.named && bytes.Equal(f.data, passwordFile.data) {
			files[i].skipped = "it contains the password"
		}
	}
	return files
}

// fingerprint returns a hash of the names and contents of files.
func fingerprint(files []file) [sha256.Size]byte {
	h := sha256.New()
	for _, f := range files {
		fmt.Fprintf(h, "%q %d %v %q\n", f.path, len(f.data), f.err, f.skipped)
		h.Write(f.data)
	}
	return [sha256.Size]byte(h.Sum(nil))
}

// result contains the certificates of a location, and what is wrong with its files.
type result struct {
	certs    []*Certificate
	problems []Problem // certificates and files that can't be used
	notices  []Problem
	skipped  []skip
	decoded  decoded // of a directory
}

// skip is a file of a directory that is not used, with the reason.
type skip struct {
	Problem
	warn   bool // the user may have expected it to be used
	faulty bool // it is a problem if the file had a certificate before
}

func (r *result) skip(s skip) { r.skipped = append(r.skipped, s) }

// Problem is an error in a file, or a notice about it.
type Problem struct {
	Path string
	Text string
}

func (p Problem) String() string { return p.Path + ": " + p.Text }

func (r *result) problem(path, format string, args ...any) {
	r.problems = append(r.problems, Problem{path, fmt.Sprintf(format, args...)})
}

func (r *result) notice(path, text string) { r.notices = append(r.notices, Problem{path, text}) }

// parse returns the certificates in files. before is from its previous result, or nil.
func (l Location) parse(files []file, passwordFile file, before decoded) (r result) {
	password, err := passwordIn(passwordFile)
	switch {
	case err != nil:
		r.problem(cmp.Or(l.Directory, l.Cert), "%v", err)
		return r
	case l.Directory != "":
		return match(withoutPassword(files, passwordFile), password, before)
	}
	if r = single(files, password, " with "); r.certs != nil {
		r.certs[0].Default = l.Default
	}
	return r
}

// single returns the one certificate that files contain together. Its source is the first file. A problem of all files
// has their paths, joined by and.
func single(files []file, password, and string) (r result) {
	m := material{password: password}
	var paths []string
	missing := slices.ContainsFunc(files, func(f file) bool { return f.err != nil })
	for _, f := range files {
		if !missing {
			f.err = m.read(f.data)
		}
		if f.err != nil {
			r.problem(f.path, "%v", f.err)
		}
		paths = append(paths, f.path)
	}
	if r.problems != nil {
		return r
	}
	c, notices, err := m.single(nameOf(paths[0]))
	if err != nil {
		r.problem(strings.Join(paths, and), "%v", err)
		return r
	}
	c.Source, r.certs = paths[0], []*Certificate{c}
	for _, text := range notices {
		r.notice(c.Source, text)
	}
	return r
}

// ReadFiles is like Read for the files and directories at paths, which together must contain exactly one certificate with
// its key. passwordFile may be "". The notices and the error name the files that they are about.
func ReadFiles(paths []string, passwordFile string) (c *Certificate, notices []string, err error) {
	if len(paths) == 0 {
		return nil, nil, errors.New("there is no file")
	}
	var secret file
	if passwordFile != "" {
		secret = readFile(passwordFile)
	}
	password, err := passwordIn(secret)
	if err != nil {
		return nil, nil, err
	}
	var files []file
	hasDirectory := false
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			files = append(files, readDirectory(path)...)
			hasDirectory = true
			continue
		}
		f := readFile(path)
		f.named = true
		files = append(files, f)
	}
	files = withoutPassword(files, secret)
	var r result
	if hasDirectory {
		r = match(files, password, nil)
	} else {
		r = single(files, password, ", ")
	}
	for _, s := range r.skipped {
		notices = append(notices, s.Path+" is skipped: "+s.Text)
	}
	for _, n := range r.notices {
		notices = append(notices, n.String())
	}
	faults := xslices.Map(r.problems, Problem.String)
	switch where := strings.Join(paths, ", "); {
	case faults != nil:
		return nil, notices, errors.New(strings.Join(faults, "; "))
	case len(r.certs) == 0:
		return nil, notices, fmt.Errorf("%s: there is no certificate with a private key", where)
	case len(r.certs) > 1:
		return nil, notices, fmt.Errorf("%s: there are %d certificates with keys, such as %s and %s: name the files of one", where, len(r.certs), r.certs[0].Source, r.certs[1].Source)
	}
	return r.certs[0], notices, nil
}

// nameOf returns the name for a certificate: the name of its file without the extension, or the name of its
// directory if the file has a common name such as tls.crt.
func nameOf(path string) string {
	name := strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
	if slices.Contains([]string{"tls", "cert", "fullchain", "certificate", "keystore", "truststore"}, name) {
		return filepath.Base(filepath.Dir(path))
	}
	return name
}

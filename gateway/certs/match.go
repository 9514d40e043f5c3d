package certs

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// matching finds the certificates to serve in the files of a directory, and accounts for all other files. It matches
// certificates and keys by their content, not by their file names.
type matching struct {
	result
	all    material
	byHost map[string][]*x509.Certificate // those that have a key
	used   map[string]bool                // certificates by their DER, and keys by their keyID
	reason map[*x509.Certificate]string   // why a certificate that has a key is not served

	serving  map[string]bool // directories with a file that is used
	names    map[string]bool // see stem; of the files that are used
	keyless  map[string]bool // directories with a certificate that lacks its key
	certless map[string]bool // see stem; of the keys that lack their certificate
}

// content is a file with what was read from it.
type content struct {
	file
	material
}

// decoded has the parts of each readable file, by a hash of the password and the file's data. Decoding takes most of the
// time to read a directory, so it is not repeated when another file changes.
type decoded map[[sha256.Size]byte]parts

// parts is a material without its indexes.
type parts struct {
	certs  []*x509.Certificate
	keys   []privateKey
	others []string
}

// decode reads the data of c, unless before has its parts.
func (m *matching) decode(c *content, before decoded) error {
	sum := sha256.Sum256(append(fmt.Appendf(nil, "%q", c.password), c.data...))
	if p, known := before[sum]; known {
		c.certs, c.keys, c.others = p.certs, p.keys, p.others
	} else if err := c.read(c.data); err != nil {
		return err
	}
	m.decoded[sum] = parts{c.certs, c.keys, c.others}
	return nil
}

func match(files []file, password string, before decoded) result {
	m := &matching{
		result: result{decoded: decoded{}},
		byHost: map[string][]*x509.Certificate{}, used: map[string]bool{}, reason: map[*x509.Certificate]string{},
		serving: map[string]bool{}, names: map[string]bool{}, keyless: map[string]bool{}, certless: map[string]bool{},
	}
	var readable, unreadable []*content
	for _, f := range files {
		if f.skipped != "" {
			m.skip(skip{Problem: Problem{f.path, f.skipped}})
			continue
		}
		c := &content{file: f, material: material{password: password}}
		if c.err == nil {
			c.err = m.decode(c, before)
		}
		if c.err != nil {
			unreadable = append(unreadable, c)
			continue
		}
		m.all.merge(&c.material, f.path)
		readable = append(readable, c)
	}
	m.serve()
	for _, c := range readable {
		m.account(c)
	}
	for _, c := range unreadable {
		if m.dispensable(c) {
			m.skip(skip{Problem: Problem{c.path, c.err.Error()}, warn: hasExtension(c.path, standardExtensions) || !isBlank(c.err), faulty: true})
		} else {
			m.problem(c.path, "%v", c.err)
		}
	}
	return m.result
}

// serve adds all certificates that have a key, unless a better one replaces them.
func (m *matching) serve() {
	var leaves []*x509.Certificate
	for _, c := range m.all.certs {
		switch {
		case m.all.keyOf(c) == nil:
		case m.all.onlyIssues(c):
			m.reason[c] = "it belongs to an authority, whose key the gateway doesn't need"
		default:
			leaves = append(leaves, c)
			for _, host := range hostsOf(c) {
				m.byHost[host] = append(m.byHost[host], c)
			}
		}
	}
	// The first certificate is the default, so it should not be one that only waits for its turn.
	slices.SortStableFunc(leaves, func(a, b *x509.Certificate) int { return prefer(m.waits(a), m.waits(b)) })
	for _, leaf := range leaves {
		if better := m.covering(leaf, func(other *x509.Certificate) bool { return replaces(other, leaf) }); better != nil {
			m.reason[leaf] = m.replacedBy(leaf, better)
			continue
		}
		path := m.all.source[leaf]
		m.used[string(leaf.Raw)], m.used[m.all.ids[leaf]] = true, true
		c, notices, err := m.all.certificate(nameOf(path), leaf, m.all.keyOf(leaf))
		if err != nil {
			m.problem(path, "%v", err)
			continue
		}
		c.Source = path
		m.certs = append(m.certs, c)
		for _, der := range c.TLS.Certificate {
			m.used[string(der)] = true
		}
		for _, text := range notices {
			m.notice(path, text)
		}
	}
}

// replaces reports whether better makes old unnecessary, provided that it has all its hosts. Certificates with different
// keys can be for different clients, and one that is not valid yet is needed later.
func replaces(better, old *x509.Certificate) bool {
	return compareLeaves(better, old) > 0 &&
		(hasExpired(old) || current(old) && bytes.Equal(better.RawSubjectPublicKeyInfo, old.RawSubjectPublicKeyInfo))
}

func (m *matching) waits(c *x509.Certificate) bool {
	return !current(c) && m.covering(c, current) != nil
}

// covering returns a certificate that has a key and all hosts of c, and that fits. It returns nil if there is none.
func (m *matching) covering(c *x509.Certificate, fits func(*x509.Certificate) bool) *x509.Certificate {
	hosts := hostsOf(c)
	if len(hosts) == 0 {
		return nil
	}
	for _, other := range m.byHost[hosts[0]] {
		if other != c && !slices.ContainsFunc(hosts, func(host string) bool { return !slices.Contains(m.byHost[host], other) }) && fits(other) {
			return other
		}
	}
	return nil
}

func (m *matching) replacedBy(old, better *x509.Certificate) string {
	return fmt.Sprintf("its certificate for %s, valid until %s, is replaced by the one in %s", subject(old), day(old.NotAfter), m.all.source[better])
}

// account reports what is wrong with a readable file, and why it is skipped if nothing in it is used.
func (m *matching) account(c *content) {
	used := slices.ContainsFunc(c.certs, func(cert *x509.Certificate) bool { return m.used[string(cert.Raw)] }) ||
		slices.ContainsFunc(c.keys, func(key privateKey) bool { return m.used[key.id] })
	if used {
		m.serving[filepath.Dir(c.path)], m.names[stem(c.path)] = true, true
	}
	var unused []skip
	for _, cert := range c.certs {
		if cert = m.all.byDER[string(cert.Raw)]; m.used[string(cert.Raw)] {
			continue
		}
		if s, needed := m.explain(c.path, cert); needed {
			m.keyless[filepath.Dir(c.path)] = true
			if m.all.source[cert] == c.path {
				m.problems = append(m.problems, s.Problem)
			}
			return
		} else if !used || s.warn {
			unused = append(unused, s)
		}
	}
	for _, key := range c.keys {
		switch {
		case m.all.byKey[key.id] == nil:
			m.certless[stem(c.path)] = true
			unused = append(unused, skip{Problem: Problem{c.path, "there is no certificate for this private key"}, warn: true, faulty: true})
		case !used && len(c.certs) == 0:
			unused = append(unused, skip{Problem: Problem{c.path, "the certificate of this private key is not served"}})
		}
	}
	switch {
	case used:
		for _, s := range unused {
			m.notice(c.path, "a part is not used: "+s.Text)
		}
	case len(unused) == 0:
		m.skip(skip{Problem: Problem{c.path, "it has no certificate and no private key" + c.found()}, faulty: true})
	default:
		m.skip(combine(unused))
	}
}

// explain returns why a certificate is not served, and whether that is a problem.
func (m *matching) explain(path string, c *x509.Certificate) (s skip, needed bool) {
	s = skip{Problem: Problem{path, m.reason[c]}}
	if s.Text != "" {
		return s, false
	}
	s.faulty = true // it may be one in use that has lost its key
	switch authority := c.IsCA || m.all.issues(c); {
	case authority && selfSigned(c):
		s.Text = subject(c) + " is a root certificate, of which clients use their own copy"
	case hasExpired(c):
		s.Text, s.warn = fmt.Sprintf("the certificate for %s expired on %s", subject(c), day(c.NotAfter)), true
	case authority:
		s.Text = "no chain needs the certificate of " + subject(c)
	default:
		if better := m.covering(c, func(other *x509.Certificate) bool { return compareLeaves(other, c) > 0 }); better != nil {
			s.Text, s.faulty = m.replacedBy(c, better), false
			break
		}
		s.Text, s.warn = fmt.Sprintf("the certificate for %s has no private key in this directory", subject(c)), true
		needed = hasExtension(path, standardExtensions)
	}
	return s, needed
}

// combine joins the reasons for the parts of one file.
func combine(parts []skip) skip {
	const shown = 3 // a bundle of public authorities has more than a hundred
	all := parts[0]
	for i, s := range parts[1:] {
		all.warn, all.faulty = all.warn || s.warn, all.faulty && s.faulty
		if i+1 < shown {
			all.Text += "; " + s.Text
		}
	}
	if len(parts) > shown {
		all.Text += fmt.Sprintf("; and %d more", len(parts)-shown)
	}
	return all
}

// dispensable reports whether nothing seems to be missing without a file that can't be read.
func (m *matching) dispensable(c *content) bool {
	dir := filepath.Dir(c.path)
	switch {
	case c.directory:
		return false
	case errors.Is(c.err, errLockedKey) && len(c.certs) == 0: // such as the original of a decrypted key
		return len(m.keyless) == 0 && len(m.certs) > 0
	case !c.named && !hasExtension(c.path, standardExtensions):
		return true
	case errors.Is(c.err, errLockedPKCS12), errors.Is(c.err, errPKCS12): // such as the same certificate in another format, or a trust store
		return !c.named && m.names[stem(c.path)]
	}
	return isBlank(c.err) && !c.named && m.serving[dir] && !m.keyless[dir] && !m.certless[stem(c.path)]
}

// isBlank reports whether err says that a file contains nothing like a certificate or key.
func isBlank(err error) bool {
	return errors.Is(err, errEmpty) || errors.Is(err, errUnknownFormat) || errors.Is(err, errOtherDER)
}

// stem returns the same for files that belong together by their names, such as shop.crt and shop.pfx.
func stem(path string) string {
	return filepath.Join(filepath.Dir(path), strings.ToLower(nameOf(path)))
}

package accesscmd

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"grapevine/agent/api"
	"grapevine/agent/operation/endpoint"
	"grapevine/cli/internal/command"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

var certsCreate = command.Command{
	Name: "create", Usage: "make and store a certificate for development, and print its root", ArgsUsage: "NAME",
	Description: "Browsers accept the certificate for 397 days, once they trust the root. The root's key is discarded, so it can\n" +
		"sign nothing else. The certificate is offered at --https, and the default certificate stays as it is.",
	Flags: slices.Concat(command.WriteFlags, []command.Flag{
		{Name: "host", Repeated: true, Usage: "a `HOST` of the certificate: a name, *.example.com or an IP address; may be repeated"},
		{Name: "force", Usage: "continue if NAME exists, or if a host has a certificate or is ordered with ACME"},
	}),
	Run: runCertsCreate,
}

func runCertsCreate(s *command.Session) error {
	name := strings.ToLower(s.Arg())
	r, err := s.WriteTo(endpoint.PutKey, plan.CertificatePrefix+name)
	if err != nil {
		return err
	}
	var value spec.Certificate
	for _, text := range s.StringSlice("host") {
		var host spec.Host
		if err := host.UnmarshalText([]byte(text)); err != nil {
			return command.UsageError("certs create: --host %q: %v", text, err)
		}
		if domain, isWildcard := strings.CutPrefix(string(host), "*."); isWildcard && !strings.Contains(domain, ".") {
			s.Say("notice: clients refuse a certificate for %s, because they need two labels after the *: use --host '*.dev.%s' or --host shop.%[2]s", host, domain)
		}
		value.Hosts = append(value.Hosts, host)
	}
	if len(value.Hosts) == 0 || len(value.Hosts) > 100 {
		return command.UsageError("certs create: needs 1 to 100 hosts, such as --host shop.localhost")
	}
	root, err := issue(name, &value)
	if err == nil {
		err = fitIn(s, name, &value)
	}
	if err != nil {
		return err
	}
	if !s.Bool("force") {
		r.Header.Set("If-None-Match", "*")
	}
	created := struct {
		api.Written
		Root string `json:"root"`
	}{Root: root}
	r.Body = spec.Encode(value)
	if err := s.Fetch(r, &created.Written); err != nil {
		return err
	}
	s.SayNotices(xslices.Without(created.Notices, func(f spec.Fault) bool { return f.Field == "cert" })) // its root is not public
	if created.DryRun {
		s.Say("this was a dry run: nothing was written")
		return nil
	}
	err = command.PrintOne(s.Out, created, created.Key, func(w io.Writer) error {
		_, err := io.WriteString(w, root)
		return err
	})
	return errors.Join(err, s.Receipt(created.Rev, created.Applied))
}

// fitIn compares a new certificate with the certificates of all nodes. Its field hosts keeps it from becoming the default, but also ranks
// it after others. So fitIn removes that field from a forced certificate, if the default comes first anyway.
func fitIn(s *command.Session, name string, value *spec.Certificate) error {
	answers, err := certificates(s)
	if err == nil && !s.Bool("force") {
		err = command.Unanswered(s, answers)
	}
	if err != nil {
		return err
	}
	overlaps := func(other string) bool {
		return spec.Grant{Hosts: value.Hosts}.CoversHosts(spec.Host(other)) || slices.ContainsFunc(value.Hosts, func(host spec.Host) bool {
			_, parent, _ := strings.Cut(string(host), ".")
			return other == "*."+parent || other == strings.Trim(string(host), "[]")
		})
	}
	rival, keptDefaults := "", 0
	for _, node := range answers {
		for _, other := range node.Certificates {
			isReplaced := other.Layer == "key" && other.Name == name
			if isReplaced && other.Default {
				return command.Invalid("%s is the default certificate: choose another name", other.Source)
			}
			if other.Default && (other.Layer == "file" || (other.Layer == "key" && other.Name < name)) {
				keptDefaults++
			}
			if slices.ContainsFunc(other.Hosts, overlaps) && !(isReplaced && s.Bool("force")) {
				rival = other.Source
			}
		}
		for _, ordered := range node.Hosts {
			if overlaps(ordered.Host) {
				rival = "gateway/config/acme"
			}
		}
	}
	switch {
	case rival == "":
		return nil
	case !s.Bool("force"):
		return command.Invalid("one of the hosts has a certificate from %s, which its clients may rely on: choose other hosts, or add --force", rival)
	case keptDefaults == len(answers):
		value.Hosts = nil
	}
	s.Say("notice: the certificate from %s names the same host, and may still be served, for example if it expires later; remove it to be sure", rival)
	return nil
}

// issue sets the certificate and the key for the hosts of a value, and returns their new root.
func issue(name string, value *spec.Certificate) (root string, _ error) {
	rootKey, rootErr := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err = errors.Join(err, rootErr); err != nil {
		return "", err
	}
	encode := func(kind string) func([]byte, error) string {
		return func(der []byte, failed error) string {
			err = errors.Join(err, failed)
			return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
		}
	}
	from, id := time.Now().Add(-time.Hour), rand.Text()[:20] // browsers confuse roots with the same name
	authority := &x509.Certificate{
		Subject: pkix.Name{CommonName: "Grapevine development root " + id}, SubjectKeyId: []byte(id), NotBefore: from, NotAfter: from.AddDate(0, 0, 397),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	leaf := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: from, NotAfter: authority.NotAfter,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, host := range value.Hosts {
		if ip := net.ParseIP(strings.Trim(string(host), "[]")); ip != nil {
			leaf.IPAddresses = append(leaf.IPAddresses, ip)
		} else {
			leaf.DNSNames = append(leaf.DNSNames, string(host))
		}
	}
	root = encode("CERTIFICATE")(x509.CreateCertificate(rand.Reader, authority, authority, rootKey.Public(), rootKey))
	value.Cert = encode("CERTIFICATE")(x509.CreateCertificate(rand.Reader, leaf, authority, key.Public(), rootKey))
	value.Key = spec.Sealed(encode("PRIVATE KEY")(x509.MarshalPKCS8PrivateKey(key)))
	return root, err
}

package apitoken

import (
	"crypto/x509"
	"fmt"
	"regexp"
	"slices"
	"time"
)

// Unit is the beginning of the organizational unit that gives a client certificate its role, as in grapevine:write.
const Unit = "grapevine:"

// nameSyntax allows the names of users and hosts. Without spaces and colons, a name can't imitate another author.
var nameSyntax = regexp.MustCompile(`^[A-Za-z0-9._@-]{1,64}$`)

// OfCertificate returns the permissions of a client certificate as a token without a hash. The caller must have
// verified that a trusted authority issued the certificate.
func OfCertificate(cert *x509.Certificate, now time.Time) (Token, error) {
	t := Token{Name: cert.Subject.CommonName, Created: cert.NotBefore, Expires: cert.NotAfter}
	if !nameSyntax.MatchString(t.Name) {
		return t, fmt.Errorf("client certificate: its common name %.64q must have 1 to 64 letters, digits and the characters . _ @ -", t.Name)
	}
	if t.Expired(now) { // a connection may outlive its certificate
		return t, fmt.Errorf("client certificate of %q: expired at %s", t.Name, t.Expires.UTC().Format(time.RFC3339))
	}
	for _, role := range Roles() {
		if !slices.Contains(cert.Subject.OrganizationalUnit, Unit+string(role)) {
			continue
		}
		if t.Role != "" {
			return t, fmt.Errorf("client certificate of %q: has several roles, %s and %s", t.Name, t.Role, role)
		}
		t.Role = role
	}
	if t.Role == "" {
		return t, fmt.Errorf("client certificate of %q: has no role: its subject needs one of the organizational units %[2]sread, %[2]swrite, %[2]sannounce and %[2]sadmin", t.Name, Unit)
	}
	return t, nil
}

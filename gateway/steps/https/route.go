package https

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/certs"
	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/ttlcache"
)

// The headers that describe a client's certificate have the names that ingress-nginx uses.
const (
	verifyHeader  = "ssl-client-verify"
	subjectHeader = "ssl-client-subject-dn"
	issuerHeader  = "ssl-client-issuer-dn"
	pemHeader     = "ssl-client-cert"
)

func isCertificateHeader(name []byte) bool {
	return slices.ContainsFunc([]string{verifyHeader, subjectHeader, issuerHeader, pemHeader}, func(own string) bool { return exchange.SameField(name, own) })
}

// A verification takes far longer than a request, so its result is kept for a short time.
const (
	maxResults = 1000 // of each route
	resultTime = time.Minute
)

// verifier applies the field clientCertificate of a route.
type verifier struct {
	*spec.RouteCertificate
	roots   *x509.CertPool
	subject *regexp.Regexp                                  // nil: any
	results ttlcache.Cache[[sha256.Size]byte, *chainResult] // by the hash of the chain
}

// chainResult is the immutable result for a chain.
type chainResult struct {
	fields  exchange.Fields
	invalid bool
	matches bool // the subject is accepted
}

// Verify returns the step for a route's clientCertificate. ca has the authorities as PEM.
func Verify(s *spec.RouteCertificate, ca []byte) exchange.Step {
	return exchange.Step{Name: "client certificate", Request: newVerifier(s, ca).check}
}

// IssuedBy returns a function that reports whether a client's chain is valid for the authorities.
func IssuedBy(ca []byte) func(chain []*x509.Certificate) bool {
	v := newVerifier(new(spec.RouteCertificate), ca)
	return func(chain []*x509.Certificate) bool { return len(chain) > 0 && !v.resultOf(chain).invalid }
}

func newVerifier(s *spec.RouteCertificate, ca []byte) *verifier {
	v := &verifier{RouteCertificate: s}
	v.results.Capacity = maxResults
	var err error
	if v.roots, err = certs.Roots(ca); err != nil {
		v.roots = x509.NewCertPool() // nil would stand for the system's authorities
	}
	if s.Subject != "" {
		v.subject = s.Subject.Compile()
	}
	return v
}

func (v *verifier) check(x *exchange.Exchange) bool {
	r := &x.Request
	r.Fields.DelFunc(isCertificateHeader)
	if r.Body != nil {
		r.ExcludeTrailers(isCertificateHeader)
	}
	found := &chainResult{fields: exchange.Fields{{Name: []byte(verifyHeader), Value: []byte("NONE")}}, matches: v.subject == nil}
	if r.TLS != nil {
		found = v.resultOf(r.TLS.PeerCertificates)
	}
	var memory [256]byte
	host, _ := routing.Hostname(r.Authority, memory[:0]) // a request with an invalid host has no route
	refused := found.invalid && v.Mode != "any" || r.TLS == nil && cmp.Or(v.Mode, "required") == "required"
	switch {
	case (r.TLS == nil || found.invalid) && r.ServerName != "" && !strings.EqualFold(r.ServerName, string(host)):
		x.Fail(Misdirected)
	case refused && v.ErrorPage != "":
		x.Respond(http.StatusFound, "text/plain; charset=utf-8", nil)
		x.Response.Fields.Set("Location", []byte(v.ErrorPage))
	case refused || !found.matches:
		x.DryRun.GovernedBy("clientCertificate in gateway/routes/{route}")
		x.Fail(errcode.ClientCertificateRequired.Problem("Connect with HTTPS and a client certificate that this route accepts."))
	default:
		r.Fields = append(r.Fields, found.fields...)
		return true
	}
	return false
}

func (v *verifier) resultOf(chain []*x509.Certificate) *chainResult {
	sum, now := sha256.New(), time.Now()
	for _, c := range chain {
		sum.Write(c.Raw)
	}
	key := [sha256.Size]byte(sum.Sum(nil))
	if known, ok := v.results.Get(key, now); ok {
		return known
	}
	leaf, result := chain[0], "SUCCESS"
	subject := appendSubject(nil, leaf.Subject.String())
	found := &chainResult{matches: v.subject == nil || v.subject.Match(subject)}
	until, err := v.verify(chain, now)
	if err != nil {
		// Anybody can write any subject into a certificate that nobody has issued.
		found.invalid, found.matches, result = true, v.subject == nil, "FAILED:"+string(appendSubject(nil, err.Error()))
	}
	found.fields.Add(verifyHeader, []byte(result))
	found.fields.Add(subjectHeader, subject)
	found.fields.Add(issuerHeader, appendSubject(nil, leaf.Issuer.String()))
	if v.Forward {
		text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.Raw})
		found.fields.Add(pemHeader, []byte(strings.ReplaceAll(url.QueryEscape(string(text)), "+", "%20")))
	}
	v.results.Put(key, found, 1, until)
	return found
}

// verify checks a chain. Its result may be used until the returned time.
func (v *verifier) verify(chain []*x509.Certificate, now time.Time) (until time.Time, err error) {
	until = now.Add(resultTime)
	options := x509.VerifyOptions{Roots: v.roots, Intermediates: x509.NewCertPool(), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
	}
	paths, err := chain[0].Verify(options)
	if err != nil {
		return until, err
	}
	shortest := slices.MinFunc(paths, func(a, b []*x509.Certificate) int { return len(a) - len(b) })
	if len(shortest)-2 > *cmp.Or(v.MaxIntermediates, new(10)) {
		return until, errors.New("the chain is too long")
	}
	for _, c := range shortest {
		if c.NotAfter.Before(until) {
			until = c.NotAfter
		}
	}
	return until, nil
}

package acme

import (
	"context"
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/mholt/acmez/v3"
	"github.com/mholt/acmez/v3/acme"

	"grapevine/gateway/certs"
	"grapevine/kv"
)

// orderTimeout limits an order, in addition to the wait for DNS records.
const orderTimeout = 15 * time.Minute

// solvers returns the solvers of the challenges that can succeed for the host.
func (h *host) solvers() map[string]acmez.Solver {
	store := storeSolver{h.term}
	switch {
	case h.config.usesDNS(h.name, h.origin):
		return map[string]acmez.Solver{acme.ChallengeTypeDNS01: &dnsSolver{term: h.term}}
	case h.reachedBy != "":
		return map[string]acmez.Solver{h.reachedBy: store}
	case h.o.HTTPS != nil:
		return map[string]acmez.Solver{acme.ChallengeTypeHTTP01: store, acme.ChallengeTypeTLSALPN01: store}
	}
	return map[string]acmez.Solver{acme.ChallengeTypeHTTP01: store}
}

// client returns a client for one order or query, and its transport.
func (h *host) client() (*acmez.Client, *retryAfterTransport) {
	transport := &retryAfterTransport{next: h.http}
	return &acmez.Client{ChallengeSolvers: h.solvers(), Client: &acme.Client{
		Directory: h.config.directory(), UserAgent: "grapevine", Logger: slog.New(slog.DiscardHandler),
		HTTPClient: &http.Client{Transport: transport, Timeout: requestTimeout},
	}}, transport
}

// order obtains a certificate and stores it. The error is a *pause if the server has asked for one.
func (h *host) order(ctx context.Context) (*x509.Certificate, error) {
	if err := h.check(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, orderTimeout+h.config.DNSWait)
	defer cancel()
	key, keyPEM, err := newKey()
	if err != nil {
		return nil, err
	}
	client, transport := h.client()
	for unknown := ""; ; {
		account, err := h.openAccount(ctx, client.Client, transport, unknown)
		if err != nil {
			return nil, err
		}
		issued, err := h.obtain(ctx, client, account, key)
		if problem, _ := errors.AsType[acme.Problem](err); problem.Type == acme.ProblemTypeAccountDoesNotExist && unknown == "" && account.Location != "" {
			unknown = account.Location
			continue
		}
		if err != nil {
			return nil, transport.explain(err, false, h.o.Now())
		}
		return h.store(issued, keyPEM)
	}
}

// check returns an error if the server must not be asked.
func (h *host) check() error {
	directory, err := url.Parse(h.config.directory())
	switch {
	case err != nil:
		return err
	case directory.Scheme != "https" && !isInternal(directory.Host):
		return fmt.Errorf("directory %s: a public server must be used with https", directory)
	case h.origin.IsForeign() && strings.Contains(h.name, "_"):
		return errors.New("a certificate can't have a name with an underscore")
	case h.config.isLetsEncrypt() && !isPublic(h.name):
		return errors.New("the name is not public: remove it from hosts, or set the directory of your own authority")
	}
	return nil
}

func (c *Config) isLetsEncrypt() bool {
	directory, err := url.Parse(c.directory())
	return err == nil && strings.HasSuffix(directory.Hostname(), ".api.letsencrypt.org")
}

func (h *host) obtain(ctx context.Context, client *acmez.Client, account acme.Account, key *ecdsa.PrivateKey) (issued acme.Certificate, err error) {
	request, err := acmez.NewCSR(key, []string{h.name})
	if err != nil {
		return issued, err
	}
	params, err := acmez.OrderParametersFromCSR(account, request)
	if err != nil {
		return issued, err
	}
	params.Profile = h.config.Profile
	// A server may refuse an order because of the certificate that it replaces (RFC 9773 §5). So an order that is
	// repeated names none.
	if h.pair.Certificate != nil && h.advice.HasWindow() && h.account == account.Location && h.retry == 0 {
		params.Replaces = h.pair.TLS.Leaf
	}
	chains, err := client.ObtainCertificate(ctx, params)
	if err != nil {
		return issued, err
	}
	return chains[0], nil
}

// store writes the private key, the chain and the metadata in one transaction. It continues after the end of the term,
// because servers limit the number of certificates for a host.
func (h *host) store(issued acme.Certificate, key []byte) (*x509.Certificate, error) {
	c, _, err := certs.Read(h.name, issued.ChainPEM, key)
	if err != nil {
		return nil, fmt.Errorf("the certificate from %s can't be used: %w", issued.URL, err)
	}
	if leaf := c.TLS.Leaf; h.o.Now().After(leaf.NotAfter) {
		return nil, fmt.Errorf("the certificate from %s has expired on %s: check the clocks", issued.URL, leaf.NotAfter.UTC().Format(time.RFC3339))
	}
	resource := metadata{SANs: []string{h.name}}
	if resource.IssuerData, err = json.Marshal(issued); err != nil {
		return nil, err
	}
	described, err := json.Marshal(resource)
	if err != nil {
		return nil, err
	}
	ops, err := h.seal(h.key, map[kv.Key][]byte{".key": key, ".crt": issued.ChainPEM, ".json": described}, h.o.Now())
	if err != nil {
		return nil, err
	}
	ops = append(ops, kv.Delete(problemKey(h.name)), kv.Delete(progressKey(h.name)), kv.Delete(pauseKey(h.authority, h.name)))
	_, err = h.write(h.running, "certificate for "+h.name, ops...)
	return c.TLS.Leaf, err
}

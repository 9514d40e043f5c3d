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

// challenges returns the types of challenges that can succeed for the host, the most promising first.
func (h *host) challenges() []string {
	const plain, secure = acme.ChallengeTypeHTTP01, acme.ChallengeTypeTLSALPN01
	switch {
	case h.config.usesDNS(h.name, h.origin):
		return []string{acme.ChallengeTypeDNS01}
	case h.reachedBy != "":
		return []string{h.reachedBy}
	case h.o.HTTPS == nil:
		return []string{plain}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	secureFirst := h.lastFailed == plain
	if h.failedBy != "" {
		secureFirst = h.failedBy == plain
	} else if h.lastSolved != "" {
		secureFirst = h.lastSolved == secure
	}
	if secureFirst {
		return []string{secure, plain}
	}
	return []string{plain, secure}
}

// learn notes the result of a type of challenge, so that a closed port doesn't cost each host an order.
func (h *host) learn(challenge string, solved bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if solved {
		h.failedBy = ""
		h.lastSolved = challenge
	} else {
		h.failedBy = challenge
		h.lastFailed = challenge
	}
}

func (h *host) solver(challenge string) acmez.Solver {
	if challenge == acme.ChallengeTypeDNS01 {
		return &dnsSolver{host: h}
	}
	return storeSolver{h}
}

// client returns a client for one attempt or query, and its transport.
func (h *host) client() (*acmez.Client, *meter) {
	transport := &meter{h: h}
	return &acmez.Client{Client: &acme.Client{
		Directory: h.config.directory(), UserAgent: "grapevine", Logger: slog.New(slog.DiscardHandler),
		HTTPClient: &http.Client{Transport: transport, Timeout: requestTimeout},
	}}, transport
}

// order obtains a certificate and stores it. Each type of challenge needs an order of its own, so a second type is tried
// only if the budgets allow it. The error is a *pause if the server has asked for one.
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
	var failure error
	for _, challenge := range h.challenges() {
		client.ChallengeSolvers = map[string]acmez.Solver{challenge: h.solver(challenge)}
		issued, err := h.request(ctx, client, transport, key)
		if err == nil {
			h.learn(challenge, true)
			return h.store(issued, keyPEM)
		}
		notOffered := strings.Contains(err.Error(), "no solvers available") // acmez has no type for this error
		notTried := notOffered || errors.Is(err, errNoBudget)
		if failure == nil || !notTried {
			failure = err
		}
		problem, _ := errors.AsType[acme.Problem](err)
		if _, invalid := problem.Resource.(acme.Authorization); !invalid && !notOffered {
			break
		}
		h.learn(challenge, false)
		if h.untilValidation() > 0 {
			break
		}
	}
	return nil, failure
}

// request makes an order with the stored account, or with a new one if the server doesn't know that.
func (h *host) request(ctx context.Context, client *acmez.Client, transport *meter, key *ecdsa.PrivateKey) (acme.Certificate, error) {
	for unknown := ""; ; {
		account, err := h.openAccount(ctx, client.Client, transport, unknown)
		if err != nil {
			return acme.Certificate{}, err
		}
		directory, err := client.GetDirectory(ctx)
		if err != nil {
			return acme.Certificate{}, transport.explain(err, false, h.o.Now())
		}
		newOrder, err := url.Parse(directory.NewOrder)
		if err != nil {
			return acme.Certificate{}, fmt.Errorf("newOrder in the server's directory: %w", err)
		}
		transport.newOrder = newOrder.String()
		issued, err := h.obtain(ctx, client, account, key)
		if problem, _ := errors.AsType[acme.Problem](err); problem.Type == acme.ProblemTypeAccountDoesNotExist && unknown == "" && account.Location != "" {
			unknown = account.Location
			continue
		}
		return issued, transport.explain(err, false, h.o.Now())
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
	resource := metadata{Foreign: h.origin.IsForeign(), SANs: []string{h.name}}
	if resource.IssuerData, err = json.Marshal(issued); err != nil {
		return nil, err
	}
	described, err := json.Marshal(resource)
	if err != nil {
		return nil, err
	}
	ops, err := h.seal(h.key, map[kv.Key][]byte{".key": key, ".crt": issued.ChainPEM, ".json": described})
	if err != nil {
		return nil, err
	}
	ops = append(ops, kv.Delete(problemKey(h.name)), kv.Delete(progressKey(h.name)), kv.Delete(pauseKey(h.authority, h.name)))
	ops = append(ops, h.endChallenge(true)...)
	_, err = h.write(h.running, "certificate for "+h.name, ops...)
	return c.TLS.Leaf, err
}

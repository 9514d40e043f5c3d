package acme

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"grapevine/internal/base/outbound"
	"grapevine/internal/base/sleep"
)

const (
	requestTimeout = 30 * time.Second
	maxResponse    = 1 << 20
	// shortPause is the longest Retry-After that an order waits for. After a longer one, it fails.
	shortPause = 10 * time.Second
	// longestPause limits Retry-After, so that a wrong value doesn't stop the renewals for good.
	longestPause = 7 * 24 * time.Hour
)

func newTransport(c *Config) http.RoundTripper {
	client, _ := outbound.NewClient(outbound.Options{Roots: c.Roots}) // with invalid roots, requests report the certificate
	transport := client.Transport.(*http.Transport)
	transport.MaxIdleConnsPerHost = parallelOrders // for a server without HTTP/2
	return transport
}

// Let's Encrypt allows an address 20 requests for nonces in a second with bursts of 10, and 250 others with bursts of 125.
// A term uses half of each burst, because the previous one may have used the other half.
const (
	nonceBurst   = 5
	nonceEvery   = time.Second / 16
	requestBurst = 60
	requestEvery = time.Second / 200
)

// meter is the transport of one attempt or query. All requests to the ACME server pass it, including those that acmez
// repeats. It paces them, charges new orders, and obeys the field Retry-After of errors (RFC 8555 §6.6), which acmez
// neither reports nor obeys. It is not safe for concurrent use.
type meter struct {
	h        *host
	newOrder string // the URL for new orders, once it is known
	// unspent means that the server has refused the last request for an order, for example because of its nonce. It has
	// created no order, so the charge pays for the next request.
	unspent bool
	last    string // the result of the last request
	// until and status are from the last error with Retry-After.
	until  time.Time
	status int
}

func (m *meter) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := m.admit(r); err != nil {
		return nil, err
	}
	response, err := m.h.http.RoundTrip(r)
	if err != nil {
		m.last = err.Error()
		return nil, err
	}
	m.last = fmt.Sprint("status ", response.StatusCode)
	failed := response.StatusCode >= http.StatusBadRequest
	if r.URL.String() == m.newOrder {
		m.unspent = failed && response.StatusCode < http.StatusInternalServerError
	}
	if wait := outbound.RetryAfter(response.Header.Get("Retry-After"), longestPause); wait > 0 && failed {
		m.until, m.status = time.Now().Add(wait), response.StatusCode
	}
	response.Body = http.MaxBytesReader(nil, response.Body, maxResponse)
	return response, nil
}

// admit returns nil when a request may be sent.
func (m *meter) admit(r *http.Request) error {
	ctx, url := r.Context(), r.URL.String()
	wait := time.Until(m.until)
	if wait > shortPause || (wait > 0 && !sleep.For(ctx, wait)) {
		return fmt.Errorf("the server has responded with status %d", m.status)
	}
	if url == m.newOrder {
		if err := m.charge(ctx); err != nil {
			return err
		}
	}
	switch {
	case !m.h.config.isLetsEncrypt(), url == m.h.config.directory(): // acmez holds a global lock while it reads the directory
	case r.Method == http.MethodHead:
		m.h.nonces.Wait(ctx, nonceBurst, nonceEvery)
	default:
		m.h.requests.Wait(ctx, requestBurst, requestEvery)
	}
	if url == m.h.validation.url {
		m.h.validation.requested = true
	}
	return ctx.Err()
}

func (m *meter) charge(ctx context.Context) error {
	if m.unspent {
		m.unspent = false
		return nil
	}
	err := m.h.chargeOrder(ctx)
	if errors.Is(err, errNoBudget) {
		return fmt.Errorf("%s, and %w", m.last, err)
	}
	return err
}

// explain returns err as a *pause if the server or the DNS provider has asked for one. all is true if the failed request
// didn't concern a host.
func (m *meter) explain(err error, all bool, now time.Time) error {
	if p := providersPause(err, now); p != nil {
		return p
	}
	wait := time.Until(m.until)
	if isOfAccount(err) {
		all = true
		if m.until.IsZero() {
			wait = firstRetry
		}
	}
	if err == nil || wait <= 0 {
		return err
	}
	p := &pause{At: now.UTC(), Until: now.Add(wait), Reason: fmt.Sprintf("%.2000s", err)}
	if all || m.status == http.StatusServiceUnavailable {
		p.scope = allHosts
	}
	return p
}

// isOfAccount reports whether an error is about a limit of the whole account. RFC 8555 has one type of problem for all
// limits, so only the wording of Let's Encrypt's server tells them apart.
func isOfAccount(err error) bool {
	problem, _ := errors.AsType[acme.Problem](err)
	return problem.Status == http.StatusTooManyRequests && strings.Contains(strings.ToLower(problem.Detail), "too many new orders")
}

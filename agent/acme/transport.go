package acme

import (
	"fmt"
	"net/http"
	"time"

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

// retryAfterTransport is the transport of one order or query. It obeys the field Retry-After of errors (RFC 8555 §6.6), which
// acmez neither reports nor obeys. It is not safe for concurrent use.
type retryAfterTransport struct {
	next http.RoundTripper
	// until and status are from the last error with Retry-After.
	until  time.Time
	status int
}

func (p *retryAfterTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if wait := time.Until(p.until); wait > shortPause || wait > 0 && !sleep.For(r.Context(), wait) {
		return nil, fmt.Errorf("the server has responded with status %d", p.status)
	}
	response, err := p.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if wait := outbound.RetryAfter(response.Header.Get("Retry-After"), longestPause); wait > 0 && response.StatusCode >= http.StatusBadRequest {
		p.until, p.status = time.Now().Add(wait), response.StatusCode
	}
	response.Body = http.MaxBytesReader(nil, response.Body, maxResponse)
	return response, nil
}

// explain returns err as a *pause if the server has asked for one. all is true if the failed request didn't concern
// a host.
func (p *retryAfterTransport) explain(err error, all bool, now time.Time) error {
	if err == nil || !p.until.After(time.Now()) {
		return err
	}
	return &pause{At: now.UTC(), Until: now.Add(time.Until(p.until)), Reason: fmt.Sprintf("%.2000s", err), all: all || p.status == http.StatusServiceUnavailable}
}

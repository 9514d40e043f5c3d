// Package outbound creates the HTTP clients for servers that operators name: token issuers, collectors and webhooks.
package outbound

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"time"
)

const (
	maxHeaderBytes = 64 << 10
	idleTimeout    = 90 * time.Second // as in http.DefaultTransport
	// pingAfter is how long an HTTP/2 connection may be silent before it gets a PING, and then before it is closed. A request
	// that times out doesn't end it, so all later requests would use a connection that a balancer has lost.
	pingAfter = 10 * time.Second
)

// Options are the settings of a client. The zero value is valid.
type Options struct {
	// Roots has the accepted certificate authorities in PEM. nil means the authorities of the system.
	Roots []byte
	// Redirects is how many redirects to the same scheme, host and port are followed; others cause an error. If it is 0,
	// the caller gets each redirect as the response. So no other server receives the secrets in a request, and an open
	// redirect can't make another server respond.
	Redirects int
	// SingleUse closes each connection after its request, for a client that nobody closes.
	SingleUse bool
	// HandshakeTimeout limits a TLS handshake, which continues after its request was cancelled. 0 means no limit.
	HandshakeTimeout time.Duration
	// Dial replaces the default dialer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// NewClient returns a client without a timeout. It uses the proxy that the environment names, such as HTTPS_PROXY.
//
// An error means that Roots has no certificate. The client is valid even then, but accepts no server's certificate.
func NewClient(o Options) (client *http.Client, err error) {
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: SimulatedOr(o.Dial), TLSHandshakeTimeout: o.HandshakeTimeout,
		DisableKeepAlives: o.SingleUse, ForceAttemptHTTP2: !o.SingleUse,
		MaxResponseHeaderBytes: maxHeaderBytes, IdleConnTimeout: idleTimeout,
		HTTP2: &http.HTTP2Config{SendPingTimeout: pingAfter, PingTimeout: pingAfter},
	}
	if o.Roots != nil {
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(o.Roots) {
			err = errors.New("there is no certificate in PEM")
		}
	}
	return &http.Client{Transport: transport, CheckRedirect: o.checkRedirect}, err
}

func (o Options) checkRedirect(next *http.Request, before []*http.Request) error {
	first := before[0].URL
	switch {
	case o.Redirects == 0:
		return http.ErrUseLastResponse
	case len(before) > o.Redirects:
		return fmt.Errorf("more than %d redirects", o.Redirects)
	case next.URL.Scheme != first.Scheme || next.URL.Host != first.Host:
		return fmt.Errorf("is redirected to another server, %s://%s, which is not allowed", next.URL.Scheme, next.URL.Host)
	}
	return nil
}

// RetryAfter returns the pause that the header Retry-After asks for (RFC 9110 §10.2.3), up to most. It is 0 if the value is invalid.
func RetryAfter(value string, most time.Duration) time.Duration {
	if date, err := http.ParseTime(value); err == nil {
		return min(max(time.Until(date), 0), most)
	}
	seconds, _ := strconv.ParseUint(value, 10, 32) // the maximum if it is too large
	return min(time.Duration(seconds)*time.Second, most)
}

// Package webhook sends signed POST requests, and formats messages for chat services.
package webhook

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"grapevine/internal/base/outbound"
)

// Target describes a receiver. Only URL is required.
type Target struct {
	URL     string
	Secret  string // signs the requests
	Headers map[string]string
	Roots   string // certificate authorities in PEM; empty: the system's
}

// Client sends requests to webhooks. It uses the proxy that the environment names, such as HTTPS_PROXY.
type Client struct {
	Dial      func(ctx context.Context, network, address string) (net.Conn, error) // nil: the default dialer
	UserAgent string
}

const (
	timeout = 10 * time.Second
	// maxRetryAfter limits the pause that a receiver can ask for.
	maxRetryAfter = time.Hour
)

// Send makes one request with a JSON body. id identifies the message in all attempts. A response that is not a success
// causes a *StatusError. Errors don't contain the URL's path or query, which may be secret.
func (c Client) Send(ctx context.Context, to Target, id string, body []byte) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no response within %s", timeout))
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, to.URL, bytes.NewReader(body))
	if err != nil {
		return errors.New("the URL is invalid")
	}
	request.Header.Set("User-Agent", c.UserAgent)
	if err := to.setHeaders(request.Header, id, body); err != nil {
		return err
	}
	response, err := c.httpClient(to).Do(request)
	if withURL, is := errors.AsType[*url.Error](err); is {
		err = withURL.Err
	}
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return &StatusError{Status: response.StatusCode, RetryAfter: outbound.RetryAfter(response.Header.Get("Retry-After"), maxRetryAfter)}
	}
	return nil
}

// httpClient returns a client for one request. It follows no redirects, which could pass secrets to another host.
func (c Client) httpClient(to Target) *http.Client {
	o := outbound.Options{Dial: c.Dial, SingleUse: true, HandshakeTimeout: timeout}
	if to.Roots != "" {
		o.Roots = []byte(to.Roots)
	}
	client, _ := outbound.NewClient(o) // with invalid roots, the request reports the certificate
	return client
}

// setHeaders sets the configured headers, and the headers of the Standard Webhooks specification.
func (t Target) setHeaders(h http.Header, id string, body []byte) (err error) {
	for name, value := range t.Headers {
		h.Set(name, value)
	}
	timestamp := strconv.FormatInt(time.Now().Unix(), 10)
	h.Set("Content-Type", "application/json")
	h.Set("Webhook-Id", id)
	h.Set("Webhook-Timestamp", timestamp)
	if t.Secret == "" {
		return nil
	}
	key := []byte(t.Secret)
	if encoded, is := strings.CutPrefix(t.Secret, "whsec_"); is {
		if key, err = base64.StdEncoding.DecodeString(encoded); err != nil || len(key) == 0 {
			return errors.New("the secret begins with whsec_, but the rest is not a key in Base64")
		}
	}
	mac := hmac.New(sha256.New, key)
	fmt.Fprintf(mac, "%s.%s.%s", id, timestamp, body)
	h.Set("Webhook-Signature", "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	return nil
}

// StatusError is a response that is not a success.
type StatusError struct {
	Status     int
	RetryAfter time.Duration // 0 if the receiver has not asked for a pause
}

func (e *StatusError) Error() string {
	text := strings.TrimSpace(fmt.Sprintf("the receiver responded with %d %s", e.Status, http.StatusText(e.Status)))
	switch {
	case e.Status/100 == 3:
		return text + "; redirects are not followed, so set url to the new address"
	case e.Permanent():
		return text + "; check the format of the webhook"
	}
	return text
}

// Permanent reports whether the receiver rejects the body itself, so that another attempt would fail, too.
func (e *StatusError) Permanent() bool {
	return e.Status == http.StatusBadRequest || e.Status == http.StatusRequestEntityTooLarge || e.Status == http.StatusUnprocessableEntity
}

package consul

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"grapevine/internal/base/outbound"
	"grapevine/internal/base/userinput"
)

const (
	requestTimeout = 15 * time.Second // Consul holds a request for 7 s while it has no leader
	maxResponse    = 64 << 20         // an instance with two checks has about 2 KiB
	maxErrorText   = 200
)

// ErrNotConfigured means that no address of Consul is set.
var ErrNotConfigured = errors.New("the address of Consul is not set: set CONSUL_HTTP_ADDR, such as 127.0.0.1:8500")

// Options are the settings of a source. The comments name the variables that [FromEnvironment] reads. Only Address is required.
type Options struct {
	Address    string // CONSUL_HTTP_ADDR: HOST:PORT, or a URL with the scheme http, https or unix
	TLS        bool   // CONSUL_HTTP_SSL: use https, whatever Address says
	Token      string // CONSUL_HTTP_TOKEN
	TokenFile  string // CONSUL_HTTP_TOKEN_FILE: replaces Token, and is read for each request
	CAFile     string // CONSUL_CACERT: replaces the certificate authorities of the system
	CertFile   string // CONSUL_CLIENT_CERT: read for each connection
	KeyFile    string // CONSUL_CLIENT_KEY
	ServerName string // CONSUL_TLS_SERVER_NAME: the name in Consul's certificate, if it is not that in Address

	// Settle is how long an empty list is not believed after a failure. 0 means two minutes.
	Settle time.Duration
	// Resolver looks up instances that are registered with a hostname. nil means the system's resolver.
	Resolver Resolver
}

// Variables returns the names of the variables that [FromEnvironment] reads.
func Variables() []string {
	return []string{
		"CONSUL_HTTP_ADDR", "CONSUL_HTTP_SSL", "CONSUL_HTTP_SSL_VERIFY", "CONSUL_HTTP_TOKEN", "CONSUL_HTTP_TOKEN_FILE",
		"CONSUL_CACERT", "CONSUL_CLIENT_CERT", "CONSUL_CLIENT_KEY", "CONSUL_TLS_SERVER_NAME",
	}
}

// FromEnvironment returns a source with the settings in Consul's usual variables. getenv is [os.Getenv] outside of tests.
// It returns [ErrNotConfigured] if CONSUL_HTTP_ADDR is not set.
func FromEnvironment(getenv func(string) string) (*Source, error) {
	o := Options{
		Address: getenv("CONSUL_HTTP_ADDR"), Token: getenv("CONSUL_HTTP_TOKEN"), TokenFile: getenv("CONSUL_HTTP_TOKEN_FILE"),
		CAFile: getenv("CONSUL_CACERT"), CertFile: getenv("CONSUL_CLIENT_CERT"), KeyFile: getenv("CONSUL_CLIENT_KEY"),
		ServerName: getenv("CONSUL_TLS_SERVER_NAME"),
	}
	if o.Address == "" {
		return nil, ErrNotConfigured
	}
	var err error
	if o.TLS, err = strconv.ParseBool(cmp.Or(getenv("CONSUL_HTTP_SSL"), "false")); err != nil {
		return nil, fmt.Errorf("CONSUL_HTTP_SSL %q: must be true or false", getenv("CONSUL_HTTP_SSL"))
	}
	if verify, _ := strconv.ParseBool(cmp.Or(getenv("CONSUL_HTTP_SSL_VERIFY"), "true")); !verify {
		return nil, errors.New("CONSUL_HTTP_SSL_VERIFY: certificates are always verified; unset it, and set CONSUL_CACERT and CONSUL_TLS_SERVER_NAME")
	}
	return New(o)
}

// client calls Consul's HTTP API.
type client struct {
	Options
	base string // the URL without /v1
	http *http.Client
}

func newClient(o Options) (*client, error) {
	if o.Address == "" {
		return nil, ErrNotConfigured
	}
	if (o.CertFile == "") != (o.KeyFile == "") {
		return nil, errors.New("CONSUL_CLIENT_CERT and CONSUL_CLIENT_KEY must be set together")
	}
	base, socket, err := parseAddress(o.Address, o.TLS)
	if err != nil {
		return nil, err
	}
	settings := outbound.Options{HandshakeTimeout: requestTimeout}
	if o.CAFile != "" {
		if settings.Roots, err = userinput.ReadFile(o.CAFile, userinput.Credential); err != nil {
			return nil, fmt.Errorf("CONSUL_CACERT: %w", err)
		}
	}
	c := &client{Options: o, base: base}
	if c.http, err = outbound.NewClient(settings); err != nil {
		return nil, fmt.Errorf("CONSUL_CACERT %s: %w", o.CAFile, err)
	}
	transport := c.http.Transport.(*http.Transport)
	transport.MaxConnsPerHost, transport.MaxIdleConnsPerHost = maxBlocking+maxShort, maxBlocking+maxShort
	// Without pings, a dead HTTP/2 connection would be used for all later requests.
	transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: requestTimeout}
	transport.TLSClientConfig = cmp.Or(transport.TLSClientConfig, &tls.Config{})
	transport.TLSClientConfig.ServerName = o.ServerName
	if o.CertFile != "" {
		transport.TLSClientConfig.GetClientCertificate = c.certificate
	}
	if socket != "" {
		transport.Proxy = nil
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}
	}
	return c, nil
}

func parseAddress(address string, secure bool) (base, socket string, err error) {
	if path, ok := strings.CutPrefix(address, "unix://"); ok && path != "" {
		address, socket = "localhost", path
	}
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || strings.ContainsAny(address, "?#") {
		// The value is not shown, because it may contain a password or a token.
		return "", "", errors.New("CONSUL_HTTP_ADDR: must be HOST:PORT, http://HOST:PORT, https://HOST:PORT or unix:///PATH, without a user or a query")
	}
	if secure {
		u.Scheme = "https"
	}
	return strings.TrimSuffix(u.String(), "/"), socket, nil
}

func (c *client) certificate(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	cert, certErr := userinput.ReadFile(c.CertFile, userinput.Credential)
	key, keyErr := userinput.ReadFile(c.KeyFile, userinput.Credential)
	pair, err := tls.X509KeyPair(cert, key)
	if err = cmp.Or(certErr, keyErr, err); err != nil {
		return nil, fmt.Errorf("CONSUL_CLIENT_CERT and CONSUL_CLIENT_KEY: %w", err)
	}
	return &pair, nil
}

func (c *client) token() (string, error) {
	if c.TokenFile == "" {
		return strings.TrimSpace(c.Token), nil
	}
	text, err := userinput.ReadFile(c.TokenFile, userinput.Credential)
	if err != nil {
		return "", fmt.Errorf("CONSUL_HTTP_TOKEN_FILE: %w", err)
	}
	if token := userinput.SecretText(text); token != "" {
		return token, nil
	}
	return "", fmt.Errorf("CONSUL_HTTP_TOKEN_FILE: %s is empty", c.TokenFile)
}

// call sends a GET, or a POST if there is a body, and decodes the response. wait is how long Consul may block.
func (c *client) call(ctx context.Context, target string, body []byte, wait time.Duration, decode func(*json.Decoder) error) (http.Header, error) {
	ctx, cancel := context.WithTimeout(ctx, wait+wait/16+requestTimeout) // Consul adds up to 1/16 as jitter
	defer cancel()
	token, err := c.token()
	if err != nil {
		return nil, err
	}
	method := http.MethodGet
	if body != nil {
		method = http.MethodPost
	}
	request, err := http.NewRequestWithContext(ctx, method, c.base+target, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if token != "" {
		request.Header.Set("X-Consul-Token", token)
	}
	response, err := c.http.Do(request)
	if err != nil {
		return nil, errors.Unwrap(err) // without the URL, whose index differs each time
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, newStatusError(response, token)
	}
	if err := decode(json.NewDecoder(userinput.Reader(response.Body, maxResponse))); err != nil {
		return nil, fmt.Errorf("response: %w", err)
	}
	return response.Header, nil
}

// statusError is a response with another status than 200.
type statusError struct {
	status int
	text   string
}

func newStatusError(response *http.Response, token string) *statusError {
	body, _ := io.ReadAll(io.LimitReader(response.Body, int64(maxErrorText+len(token))))
	text := string(body)
	if token != "" {
		text = strings.ReplaceAll(text, token, strings.Repeat("*", len(token)))
	}
	return &statusError{response.StatusCode, strings.TrimSpace(text[:min(len(text), maxErrorText)])}
}

func (e *statusError) Error() string {
	advice := ""
	switch {
	case e.status == http.StatusForbidden:
		advice = "; check the token in CONSUL_HTTP_TOKEN or CONSUL_HTTP_TOKEN_FILE"
	case e.status == http.StatusTooManyRequests:
		advice = "; raise Consul's limits, such as http_max_conns_per_client"
	case e.status/100 == 3:
		advice = "; redirects are not followed, so correct CONSUL_HTTP_ADDR"
	}
	return fmt.Sprintf("status %d %q%s", e.status, e.text, advice)
}

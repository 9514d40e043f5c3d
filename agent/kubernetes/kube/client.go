// Package kube is a small client of the Kubernetes API. Callers define the types of the objects that they need.
//
// # Configuration
//
// [Load] uses the first of: a given kubeconfig, the files in KUBECONFIG, and the pod's service account. It never reads
// ~/.kube/config by itself. Files are merged as by kubectl, but each must exist. They are YAML or JSON, have at most 8 MiB,
// and are read once. Relative paths begin at the file that contains them. Only the current context is used:
//
//   - Its cluster may have server, certificate-authority or certificate-authority-data, tls-server-name, proxy-url (http,
//     https or socks5; default: HTTPS_PROXY and NO_PROXY) and disable-compression.
//   - Its user may have client-certificate and client-key or their -data forms, and one of token, tokenFile and exec.
//   - Other settings are errors, such as insecure-skip-tls-verify, auth-provider, username and as. So are credentials for a
//     server without https.
//
// Files with tokens, certificates and keys are read for each request, so they can be rotated. An exec plugin (version v1
// or v1beta1) runs without a terminal, for at most a minute. It runs again when its credential expires or is rejected.
//
// # Limits
//
// An object or event has at most 8 MiB. A list has at most 1 GiB in 2,000 pages of 500 objects. A request, or a page, may
// take a minute. A connection that has died silently is detected within 30 s with HTTP/2, and otherwise within 90 s.
// Redirects are not followed.
//
// After a response with Retry-After, the next request for that collection or object waits that long, but at most a minute.
// If it was the response to a write, all writes with that method wait. The client repeats no request by itself.
package kube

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
	"strings"
	"sync/atomic"
	"time"

	"grapevine/internal/base/outbound"
	"grapevine/internal/base/userinput"
)

const (
	maxObject      = 8 << 20 // etcd stores 1.5 MiB by default, in a more compact encoding
	maxStatus      = 64 << 10
	connectTimeout = 10 * time.Second
	pingInterval   = 15 * time.Second // of silence on an HTTP/2 connection; also the timeout of the ping
	requestTimeout = time.Minute      // the default of the API server
)

// Client sends requests to one API server. It is safe for concurrent use.
type Client struct {
	cluster   cluster
	user      user
	namespace string
	dial      func(ctx context.Context, network, address string) (net.Conn, error)
	open      context.Context // done after Close
	close     context.CancelFunc
	issued    atomic.Pointer[issued] // the plugin's last output
	pauses    pauses

	// lock guards the fields below, and lets one plugin run at a time. It is a channel so that waiting can be cancelled.
	lock chan struct{}
	pems pems // the certificates and the key with which http was built
	http *http.Client
}

// pems has what a connection depends on.
type pems struct{ ca, cert, key string }

func newClient(cl cluster, u user, namespace string) (*Client, error) {
	cl.Server = strings.TrimSuffix(cl.Server, "/")
	c := &Client{cluster: cl, user: u, namespace: namespace, lock: make(chan struct{}, 1)}
	c.dial = (&net.Dialer{Timeout: connectTimeout}).DialContext
	p, _, err := c.readCredentials()
	if err = errors.Join(check(cl, u), err); err != nil {
		return nil, err
	}
	if err := c.use(p); err != nil {
		return nil, err
	}
	c.open, c.close = context.WithCancel(context.Background())
	return c, nil
}

// Namespace returns the namespace of the pod or of the current context, whose default is "default".
func (c *Client) Namespace() string { return c.namespace }

// Close closes all connections. Running and later requests fail.
func (c *Client) Close() { c.close() }

// Do sends a request such as GET, POST (create) or PUT (update) to a path such as /api/v1/namespaces/a/secrets/b. The
// caller escapes the path. Unless they are nil, in is sent as JSON and out receives the response. See [StatusCode] for
// failures such as 404 and 409. The body of PATCH is a JSON Patch (RFC 6902).
func (c *Client) Do(ctx context.Context, method, path string, in, out any) error {
	var body []byte
	var err error
	if in != nil {
		if body, err = json.Marshal(in); err != nil {
			return err
		}
	}
	response, err := c.send(ctx, method, path, body, requestTimeout)
	if err == nil {
		defer response.Close()
		if body, err = userinput.ReadAll(response, maxObject); err == nil && out != nil {
			err = json.Unmarshal(body, out)
		}
	}
	if err != nil {
		return fmt.Errorf("%s %s%s: %w", method, c.cluster.Server, path, err)
	}
	return nil
}

// response is the body of a successful response.
type response struct {
	body   io.ReadCloser
	ctx    context.Context
	cancel context.CancelFunc
	token  string
	ended  bool // Read has returned an error or io.EOF
}

func (r *response) Read(p []byte) (int, error) {
	n, err := r.body.Read(p)
	if r.ended = err != nil; r.ended && err != io.EOF {
		err = transportError(r.ctx, err, r.token)
	}
	return n, err
}

func (r *response) Close() {
	r.body.Close()
	r.cancel()
}

// send returns a *StatusError unless the status is 2xx. The timeout includes reading the response.
func (c *Client) send(ctx context.Context, method, path string, body []byte, timeout time.Duration) (*response, error) {
	if !strings.HasPrefix(path, "/") { // it could continue the server's name
		return nil, errors.New("the path does not begin with /")
	}
	if !c.pauses.wait(ctx, method, path) {
		return nil, context.Cause(ctx)
	}
	client, token, err := c.prepare(ctx)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("the response is not complete after %v", timeout))
	req, err := http.NewRequestWithContext(ctx, method, c.cluster.Server+path, bytes.NewReader(body))
	if err != nil {
		cancel()
		return nil, err
	}
	req.Header = http.Header{"Accept": {"application/json"}, "User-Agent": {"grapevine"}}
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/json-patch+json")
	} else if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := client.Do(req)
	if err != nil {
		defer cancel()
		return nil, transportError(ctx, err, token)
	}
	r := &response{body: resp.Body, ctx: ctx, cancel: cancel, token: token}
	if resp.StatusCode/100 == 2 {
		return r, nil
	}
	defer r.Close()
	if resp.StatusCode == http.StatusUnauthorized {
		c.issued.Store(nil)
	}
	c.pauses.add(method, path, outbound.RetryAfter(resp.Header.Get("Retry-After"), maxPause))
	status, _ := userinput.ReadAll(r, maxStatus) // the code suffices
	return nil, statusError(resp.StatusCode, status, token)
}

// prepare returns the HTTP client and the token for the next request.
func (c *Client) prepare(ctx context.Context) (*http.Client, string, error) {
	if c.open.Err() != nil {
		return nil, "", errors.New("the client is closed")
	}
	select {
	case c.lock <- struct{}{}:
		defer func() { <-c.lock }()
	case <-ctx.Done():
		return nil, "", context.Cause(ctx)
	}
	p, token, err := c.readCredentials()
	if err != nil {
		return nil, "", err
	}
	if c.user.Exec != nil {
		output := c.issued.Load()
		if !output.isValid() {
			if output, err = c.user.Exec.run(ctx, c.cluster, p.ca); err != nil {
				return nil, "", fmt.Errorf("credential plugin %q: %w", c.user.Exec.Command, err)
			}
			c.issued.Store(output)
		}
		token, p.cert, p.key = output.Token, cmp.Or(output.Cert, p.cert), cmp.Or(output.Key, p.key)
	}
	if p != c.pems {
		err = c.use(p)
	}
	return c.http, token, err
}

func (c *Client) readCredentials() (p pems, token string, err error) {
	var faults [4]error
	p.ca, faults[0] = readPEM("certificate-authority", c.cluster.CAFile, c.cluster.CAData)
	p.cert, faults[1] = readPEM("client-certificate", c.user.CertFile, c.user.CertData)
	p.key, faults[2] = readPEM("client-key", c.user.KeyFile, c.user.KeyData)
	token = strings.TrimSpace(c.user.Token)
	if c.user.TokenFile != "" {
		token, faults[3] = readFile("tokenFile", c.user.TokenFile)
	}
	return p, token, errors.Join(faults[:]...)
}

// use replaces the HTTP client, because its connections would keep the old certificates.
func (c *Client) use(p pems) error {
	options := outbound.Options{HandshakeTimeout: connectTimeout, Dial: c.connect}
	if p.ca != "" {
		options.Roots = []byte(p.ca)
	}
	client, err := outbound.NewClient(options)
	if err != nil {
		return fmt.Errorf("certificate-authority: %w", err)
	}
	transport := client.Transport.(*http.Transport)
	transport.DisableCompression = c.cluster.DisableCompression
	transport.HTTP2 = &http.HTTP2Config{SendPingTimeout: pingInterval, PingTimeout: pingInterval}
	if c.cluster.ProxyURL != "" {
		proxy, _ := url.Parse(c.cluster.ProxyURL) // checked
		transport.Proxy = http.ProxyURL(proxy)
	}
	transport.TLSClientConfig = cmp.Or(transport.TLSClientConfig, &tls.Config{})
	transport.TLSClientConfig.ServerName = c.cluster.ServerName
	if p.cert != "" || p.key != "" {
		pair, err := tls.X509KeyPair([]byte(p.cert), []byte(p.key))
		if err != nil {
			return fmt.Errorf("client-certificate and client-key: %w", err)
		}
		transport.TLSClientConfig.Certificates = []tls.Certificate{pair}
	}
	if c.http != nil {
		c.http.CloseIdleConnections()
	}
	c.pems, c.http = p, client
	return nil
}

// connect returns a connection that Close closes. The transport can only close idle ones.
func (c *Client) connect(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.open, cancel)()
	conn, err := c.dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &ownedConn{conn, context.AfterFunc(c.open, func() { conn.Close() })}, nil
}

type ownedConn struct {
	net.Conn
	release func() bool
}

func (c *ownedConn) Close() error {
	c.release()
	return c.Conn.Close()
}

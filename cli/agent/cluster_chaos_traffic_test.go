package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"time"

	"grapevine/gateway/certs/certstest"
	"grapevine/internal/base/sleep"
)

// The routes of TestClusterChaos: to an address, through tunnels, and with a limit for all nodes.
const chaosDirect, chaosTunnel, chaosLimited = "/shop", "/tunnel", "/limited"

var chaosPaths = []string{chaosTunnel, chaosDirect, chaosLimited}

const (
	// chaosLimit is the number of requests a second that chaosLimited admits.
	chaosLimit = 10
	// chaosKeys is the number of keys that each writer overwrites in turn, so that the store does not grow.
	chaosKeys = 500
	// chaosPause is the pause of a client between two requests.
	chaosPause = 10 * time.Millisecond
)

// configure writes the routes, a certificate, and the token for tunnels.
func (c *clusterChaos) configure(backend string) {
	const host = "shop.example.com"
	root := certstest.NewAuthority(c.t, "root")
	pair := root.Issue(c.t, host)
	for _, entry := range [][2]string{
		{"certs/shop", fmt.Sprintf(`{"cert":%q,"key":%q}`, pair.CertPEM(), pair.KeyPEM())},
		{"policies/shared", fmt.Sprintf(`{"limit":%d,"window":"1s","by":"route","scope":"cluster"}`, chaosLimit)},
		{"routes/shop", fmt.Sprintf(`{"path":%q,"backends":[%q]}`, chaosDirect, backend)},
		{"routes/limited", fmt.Sprintf(`{"path":%q,"backends":[%q],"limits":{"rate":"shared"}}`, chaosLimited, backend)},
	} {
		c.steady.must("PUT", "/v1/kv/gateway/"+entry[0], entry[1])
	}
	var created struct{ Token string }
	c.decode(c.steady.must("POST", "/v1/access", `{"name":"service","role":"announce"}`), &created)
	c.token = created.Token
	// Each request uses a new connection, so that the client never retries.
	c.client = &http.Client{
		Timeout:       waitTimeout,
		Transport:     &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{ServerName: host, RootCAs: root.Pool()}},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// draw returns a number below n. Clients have their own generator, so that their speed doesn't change the order of faults.
func (c *clusterChaos) draw(n int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.forClients.IntN(n)
}

// request sends requests for random routes to random ready nodes until ctx ends. Every fourth uses HTTPS.
func (c *clusterChaos) request(ctx context.Context) {
	for i := 0; sleep.For(ctx, chaosPause); i++ {
		c.living.RLock()
		n := c.live[c.draw(len(c.live))]
		origin := "http://" + n.proxy
		if i%4 == 0 {
			origin = "https://" + n.https
		}
		c.get(n, origin, chaosPaths[c.draw(len(chaosPaths))])
		c.living.RUnlock()
	}
}

// get sends a request to a ready node, and counts its result.
func (c *clusterChaos) get(n *chaosNode, origin, path string) {
	c.requests.Add(1)
	status, err := fetchServed(c.client, origin+path)
	switch {
	case path == chaosLimited && err == nil:
		c.admitted.Add(1)
	case path == chaosLimited && status == http.StatusTooManyRequests:
		c.limited.Add(1)
	case err != nil:
		if status == http.StatusNotFound {
			c.notFound.Add(1)
		}
		if c.failed.Add(1) <= 20 {
			c.t.Errorf("%6.1fs %s is ready, but GET %s%s: %v", time.Since(c.began).Seconds(), n.name, origin, path, err)
		}
	}
}

// checkLimit checks that the shared limit had an effect, and did not block its route. Other tests check its accuracy.
func (c *clusterChaos) checkLimit(length time.Duration) {
	admitted, allowed := c.admitted.Load(), int64(chaosLimit*length.Seconds())
	if admitted > 3*allowed || admitted < min(allowed, admitted+c.limited.Load())/4 {
		c.t.Errorf("the limit allows %d requests in %v, but %d were admitted and %d refused", allowed, length, admitted, c.limited.Load())
	}
}

func ask(client *http.Client, url string) error {
	_, err := fetchServed(client, url)
	return err
}

// fetchServed returns the status of a response, and an error unless it is 200 with the body "served".
func fetchServed(client *http.Client, url string) (status int, err error) {
	response, err := client.Get(url)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK || string(body) != "served" {
		return response.StatusCode, fmt.Errorf("%s %q: %v", response.Status, body, err)
	}
	return response.StatusCode, nil
}

// write writes keys until ctx ends. Every hundredth value is large. Before it overwrites a key, it checks that the
// cluster has the acknowledged value.
func (c *clusterChaos) write(ctx context.Context, writer int) {
	for i := 0; sleep.For(ctx, chaosPause); i++ {
		key, value := fmt.Sprintf("app/%d-%d", writer, i%chaosKeys), fmt.Appendf(nil, "%d", i)
		if i%100 == 99 {
			value = randomText(chaosValueBytes)
		}
		c.mu.Lock()
		want, overwrites := c.written[key]
		delete(c.written, key) // its value is unknown until the write is acknowledged
		c.mu.Unlock()
		if overwrites {
			if got, ok := c.call(ctx, "GET", key+"?consistency=linearizable&timeout=5s", ""); ok && digest([]byte(got)) != want {
				c.t.Errorf("%s is %.80q, but the acknowledged value has the hash %q", key, got, want)
			}
		}
		if _, ok := c.call(ctx, "PUT", key+"?wait=none&timeout=5s", string(value)); !ok {
			return
		}
		c.acknowledged.Add(1)
		c.mu.Lock()
		now := time.Now()
		c.written[key], c.longest, c.last = digest(value), max(c.longest, now.Sub(c.last)), now
		c.mu.Unlock()
	}
}

// call sends a request for a key to random ready nodes, until it succeeds or the key is not found. ok is false if ctx
// ends before.
func (c *clusterChaos) call(ctx context.Context, method, target, body string) (response string, ok bool) {
	for ok = ctx.Err() == nil; ok; ok = sleep.For(ctx, chaosPause) {
		c.living.RLock()
		n := c.live[c.draw(len(c.live))].process
		c.living.RUnlock()
		code, response, err := n.api(method, "/v1/kv/"+target, body)
		if err == nil && (done(code) || method == "GET" && code == http.StatusNotFound) {
			return response, true
		}
		if method == "PUT" {
			c.refused.Add(1)
		}
	}
	return "", false
}

// randomText returns a JSON string of random hex digits.
func randomText(size int) []byte {
	random := make([]byte, size/2)
	rand.Read(random)
	return fmt.Appendf(nil, "%q", hex.EncodeToString(random))
}

func digest(value []byte) string {
	sum := sha256.Sum256(bytes.TrimSpace(value))
	return hex.EncodeToString(sum[:8])
}

//go:build linux

package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"grapevine/internal/base/sleep"
)

var objectColumns = []string{"objects", "number", "until ready", "its CPU time", "memory", "CPU time while idle", "for a request", "for a scrape", "one more is served after", "its CPU time"}

// kind is a kind of object. Each object has a number, from which its host and its API key follow.
type kind struct {
	name   string
	route  string // further fields of the only route
	config string // further sections of the file
	// prefix is the prefix of the objects' keys. If it is empty, the objects are files in a directory, and a reload
	// follows each new file.
	prefix string
	value  func(i int, ca *authority) (map[string]any, error)
	secure bool // each request has a new TLS connection
}

var kinds = []kind{
	{name: "certificates in the store", prefix: "gateway/certs/", secure: true, value: certificate},
	{name: "certificates in a directory", config: "certificates: [{directory: certs}]", secure: true, value: certificate},
	{name: "consumers", prefix: "gateway/consumers/", route: ", credentials: {apiKey: {}}", value: func(i int, _ *authority) (map[string]any, error) {
		return map[string]any{"keys": []string{fmt.Sprintf("%x", sha256.Sum256([]byte(apiKey(i))))}, "routes": []string{"all"}}, nil
	}},
	{name: "tenants", prefix: "gateway/tenants/", config: "config: {tenancy: {required: true}}", value: func(i int, _ *authority) (map[string]any, error) {
		return map[string]any{"hosts": []string{host(i)}, "limits": map[string]any{"maxConcurrent": 100}}, nil
	}},
}

func host(i int) string { return fmt.Sprintf("h%d.example.com", i) }

func apiKey(i int) string { return fmt.Sprint("key-", i) }

func certificate(i int, ca *authority) (map[string]any, error) {
	der, key, err := ca.issue(&x509.Certificate{Subject: pkix.Name{CommonName: host(i)}, DNSNames: []string{host(i)}})
	if err != nil {
		return nil, err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	text := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	return map[string]any{"cert": text("CERTIFICATE", der), "key": text("PRIVATE KEY", secret)}, err
}

// authority issues certificates with ECDSA P-256 keys. The zero authority issues self-signed ones.
type authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority() (*authority, error) {
	der, key, err := new(authority).issue(&x509.Certificate{Subject: pkix.Name{CommonName: "growth"}, IsCA: true, BasicConstraintsValid: true})
	if err != nil {
		return nil, err
	}
	cert, err := x509.ParseCertificate(der)
	return &authority{cert, key}, err
}

func (ca authority) issue(c *x509.Certificate) (der []byte, key *ecdsa.PrivateKey, err error) {
	if key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
		return nil, nil, err
	}
	if ca.cert == nil {
		ca = authority{c, key}
	}
	now := time.Now()
	c.SerialNumber, c.NotBefore, c.NotAfter = big.NewInt(now.UnixNano()), now.Add(-time.Hour), now.AddDate(0, 3, 0)
	der, err = x509.CreateCertificate(rand.Reader, c, ca.cert, key.Public(), ca.key)
	return der, key, err
}

// add adds the objects from first to end-1. If the agent runs, it serves them when add returns.
func (k kind) add(ctx context.Context, a *agent, ca *authority, first, end int) error {
	var puts []any
	for i := first; i < end; i++ {
		value, err := k.value(i, ca)
		if err == nil && k.prefix == "" {
			err = os.WriteFile(filepath.Join(a.home, "certs", host(i)+".pem"), fmt.Append(nil, value["cert"], value["key"]), 0o600)
		}
		if err != nil {
			return err
		}
		puts = append(puts, map[string]any{"put": map[string]any{"key": fmt.Sprint(k.prefix, "o", i), "value": value}})
	}
	var err error
	switch {
	case k.prefix != "":
		_, err = a.call(ctx, http.MethodPost, "/v1/txn", map[string]any{"then": puts})
	case a.cmd != nil:
		_, err = a.call(ctx, http.MethodPost, "/v1/reload", nil)
	}
	return err
}

// fill leaves a stopped agent with n objects.
func (k kind) fill(ctx context.Context, a *agent, ca *authority, config string, n int) (err error) {
	if k.prefix == "" {
		err = os.Mkdir(filepath.Join(a.home, "certs"), 0o700)
	} else {
		_, err = a.start(ctx, config)
	}
	defer a.stop()
	const batch = 500
	for first := 0; first < n && err == nil; first += batch {
		err = k.add(ctx, a, ca, first, min(first+batch, n))
	}
	return err
}

func (k kind) measure(ctx context.Context, a *agent, n int) ([]string, error) {
	ca, err := newAuthority()
	if err != nil {
		return nil, err
	}
	config := fmt.Sprintf("routes: {all: {path: \"/{**rest}\", backends: [%q]%s}}\n%s\n", a.backend, k.route, k.config)
	if err := k.fill(ctx, a, ca, config, n); err != nil {
		return nil, err
	}
	m := &meter{agent: a}
	ready := m.begin(ctx, config)
	idle := m.pause(ctx, a.idle)
	request, done := k.client(ctx, a, ca)
	defer done()
	requests := m.do(func() (err error) {
		for i := 0; i < a.requests && err == nil; i++ {
			err = request(i * n / a.requests)
		}
		return err
	})
	scrape, _ := m.scrape(ctx)
	var served, cpu []time.Duration
	for i := n; i < n+a.writes; i++ {
		sleep.For(ctx, 30*time.Millisecond) // a table is built at most every 20 ms
		write := m.do(func() error {
			if err := k.add(ctx, a, ca, i, i+1); err != nil {
				return err
			}
			return request(i)
		})
		served, cpu = append(served, write.elapsed), append(cpu, write.cpu)
	}
	return []string{
		seconds(ready.elapsed), seconds(ready.cpu), mebibytes(ready.memory), fmt.Sprintf("%.1f %%", 100*idle.cpu.Seconds()/idle.elapsed.Seconds()),
		fmt.Sprintf("%d µs", requests.cpu.Microseconds()/int64(a.requests)), millis(scrape.cpu), millis(median(served)), millis(median(cpu)),
	}, m.err
}

// client returns a function that sends a request, which only succeeds if the agent serves object i.
func (k kind) client(ctx context.Context, a *agent, ca *authority) (request func(i int) error, done func()) {
	roots := x509.NewCertPool()
	roots.AddCert(ca.cert)
	client := &http.Client{Transport: &http.Transport{
		DisableKeepAlives: k.secure, TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			if k.secure {
				address = a.addresses.HTTPS
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		},
	}}
	return func(i int) error {
		url := "http://" + a.addresses.HTTP
		if k.secure {
			url = "https://" + host(i)
		}
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return err
		}
		r.Host = host(i)
		r.Header.Set("X-API-Key", apiKey(i))
		_, err = fetch(client, r)
		return err
	}, client.CloseIdleConnections
}

func median(all []time.Duration) time.Duration { return slices.Sorted(slices.Values(all))[len(all)/2] }

package acme

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
)

// Addresses on the internet. Nothing connects to them: all connections are pipes.
const (
	ours     = "192.0.2.1"
	onlyTLS  = "192.0.2.2" // ours, with port 80 closed
	stranger = "192.0.2.3" // redirects to ours
	silent   = "192.0.2.4" // drops all packets
	mirror   = "192.0.2.5" // responds with the token of the request, and with a recorded certificate of ours
)

// internet has the DNS records and the servers that a check finds. A name without records leads to the cluster.
type internet struct {
	mu      sync.Mutex // guards the fields below
	records map[string][]string
	lookups map[string][]time.Time
	dialed  []string
}

func (n *internet) point(host string, addresses ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.records == nil {
		n.records = map[string][]string{}
	}
	n.records[host] = addresses
}

func (n *internet) checksOf(host string) []time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.lookups[host])
}

func (n *internet) connect(m *Manager) {
	m.lookup = n.lookup
	m.dial = func(ctx context.Context, _, address string) (net.Conn, error) {
		n.mu.Lock()
		n.dialed = append(n.dialed, address)
		n.mu.Unlock()
		to := netip.MustParseAddrPort(address)
		switch {
		case to.Addr().String() == silent:
			<-ctx.Done()
			return nil, ctx.Err()
		case address == onlyTLS+":80":
			return nil, errors.New("refused")
		}
		client, server := net.Pipe()
		go serve(m, server, to)
		return client, nil
	}
}

func (n *internet) lookup(_ context.Context, _, host string) (addresses []netip.Addr, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.lookups == nil {
		n.lookups = map[string][]time.Time{}
	}
	n.lookups[host] = append(n.lookups[host], time.Now())
	records, there := n.records[host]
	if !there {
		records = []string{ours}
	}
	for _, address := range records {
		addresses = append(addresses, netip.MustParseAddr(address))
	}
	if addresses == nil {
		return nil, &net.DNSError{IsNotFound: true}
	}
	return addresses, nil
}

func serve(m *Manager, conn net.Conn, to netip.AddrPort) {
	defer conn.Close()
	who := to.Addr().String()
	if to.Port() == 443 {
		tls.Server(conn, &tls.Config{SessionTicketsDisabled: true, GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			switch who {
			case stranger:
				return m.TLSAnswer("other." + hello.ServerName), nil
			case mirror:
				return withOtherKey(m.TLSAnswer(hello.ServerName)), nil
			}
			return m.TLSAnswer(hello.ServerName), nil
		}}).Handshake()
		return
	}
	r, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil {
		return
	}
	switch token := path.Base(r.URL.Path); who {
	case stranger:
		fmt.Fprintf(conn, "HTTP/1.1 302 Confidential\r\nLocation: http://%s%s\r\n\r\nconfidential", ours, r.URL.Path)
	case mirror:
		io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\n"+strings.TrimPrefix(token, checkToken))
	default:
		io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\n"+m.HTTPAnswer(r.Host, token))
	}
}

// withOtherKey returns a certificate with the subject of c, whose private key the caller doesn't need.
func withOtherKey(c *tls.Certificate) *tls.Certificate {
	key, _, _ := newKey()
	leaf, _ := x509.ParseCertificate(c.Certificate[0])
	template := &x509.Certificate{Subject: leaf.Subject}
	der, _ := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

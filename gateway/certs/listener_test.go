package certs

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/certs/certstest"
)

// TestFailuresByReason connects clients that fail in different ways, and checks the counter of each reason.
func TestFailuresByReason(t *testing.T) {
	ca := certstest.NewAuthority(t, "Test Root")
	shop := certificate(t, "shop", ca.Issue(t, "shop.example.com"))
	trusting := &tls.Config{ServerName: "shop.example.com", RootCAs: ca.Pool()}
	handshake := func(config *tls.Config) func(net.Conn) {
		return func(conn net.Conn) {
			client := tls.Client(conn, config)
			if client.Handshake() == nil {
				_, _ = client.Read(make([]byte, 1)) // the server may still reject the client's certificate
			}
			conn.Close()
		}
	}
	old := trusting.Clone()
	old.MinVersion, old.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
	for _, test := range []struct {
		reason string
		client func(net.Conn)
		with   func(*Store)
	}{
		{"closed", func(c net.Conn) { c.Close() }, nil},
		{"timeout", func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }, nil},
		{"plain", func(c net.Conn) {
			_, _ = io.WriteString(c, "GET / HTTP/1.1\r\nHost: shop.example.com\r\n\r\n")
			response, err := http.ReadResponse(bufio.NewReader(c), nil)
			if err != nil {
				t.Error(err)
				return
			}
			defer response.Body.Close()
			if text, _ := io.ReadAll(response.Body); response.StatusCode != 400 || !strings.Contains(string(text), "needs HTTPS") {
				t.Errorf("a plain request got %d %q, want 400 and the reason", response.StatusCode, text)
			}
		}, nil},
		{"no_certificate", handshake(trusting), func(s *Store) { s.Set(Files, nil) }},
		{"client_certificate", handshake(trusting), func(s *Store) { s.Configure(Settings{ClientCAs: ca.Pool(), Required: true}) }},
		{"refused", handshake(&tls.Config{ServerName: "shop.example.com"}), nil},
		{"refused", func(c net.Conn) {
			likeOpenSSL := trusting.Clone()
			likeOpenSSL.VerifyConnection = func(tls.ConnectionState) error {
				_, _ = c.Write([]byte{21, 3, 3, 0, 2, 2, 48}) // the alert unknown_ca, not encrypted
				_, _ = io.Copy(io.Discard, c)
				return io.EOF
			}
			handshake(likeOpenSSL)(c)
		}, nil},
		{"protocol", handshake(old), nil},
		{"", handshake(trusting), nil},
	} {
		t.Run(test.reason, func(t *testing.T) {
			store := NewStore()
			store.Set(Files, []*Certificate{shop})
			if test.with != nil {
				test.with(store)
			}
			plain, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			l := store.Listen(plain)
			defer l.Close()
			client, err := net.Dial("tcp", l.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			ended := make(chan struct{})
			go func() { test.client(client); close(ended) }()
			server, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			if test.reason == "timeout" {
				_ = server.SetReadDeadline(time.Now().Add(-time.Second))
			} else {
				_ = server.SetReadDeadline(time.Now().Add(time.Minute))
			}
			if test.reason == "" {
				go func() { _, _ = server.Write([]byte("x")) }() // the client closes the connection when it has read this
			}
			_, _ = server.Read(make([]byte, 1))
			server.Close()
			<-ended
			for reason, got := range store.Failures() {
				if want := map[bool]uint64{true: 1}[reason == test.reason]; got != want {
					t.Errorf("counted %d handshakes as %q, want %d", got, reason, want)
				}
			}
		})
	}
}

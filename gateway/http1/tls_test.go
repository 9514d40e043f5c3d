package http1_test

import (
	"bytes"
	"crypto/tls"
	"net"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
)

// listenTLS serves TLS connections with s until the test ends. It returns the address.
func listenTLS(t *testing.T, s *http1.Server) string {
	t.Helper()
	pair := certstest.NewAuthority(t, "Test Root").Issue(t, "a")
	store := certs.NewStore()
	store.Set(certs.Files, []*certs.Certificate{{TLS: &tls.Certificate{Certificate: [][]byte{pair.Cert.Raw}, PrivateKey: pair.Key, Leaf: pair.Cert}}})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- s.Serve(store.Listen(l)) }()
	t.Cleanup(func() {
		s.Close()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

// heldConn is a connection that collects written bytes instead of sending them while held is not nil.
type heldConn struct {
	net.Conn
	held *bytes.Buffer
}

func (c *heldConn) Write(p []byte) (int, error) {
	if c.held != nil {
		return c.held.Write(p)
	}
	return c.Conn.Write(p)
}

// dialTLS opens a connection and sends a first request, because the server reads later requests in a different
// way.
func dialTLS(t *testing.T, address string) (*client, *heldConn) {
	t.Helper()
	c := dial(t, address)
	raw := &heldConn{Conn: c.Conn}
	c.Conn = tls.Client(raw, &tls.Config{InsecureSkipVerify: true})
	c.in.Reset(c.Conn)
	c.send("GET /first HTTP/1.1\r\nHost: a\r\n\r\n")
	if _, body := c.receive("GET"); body != "GET /first\n" {
		t.Fatalf("got %q", body)
	}
	return c, raw
}

// TestRecords sends requests whose boundaries differ from those of the TLS records: several requests in one
// record, or one request in several. It also delivers the encrypted bytes in small pieces.
func TestRecords(t *testing.T) {
	address := listenTLS(t, &http1.Server{Handler: exchange.HandlerFunc(echo)})
	get := func(target string) string { return "GET " + target + " HTTP/1.1\r\nHost: a\r\n\r\n" }
	tests := []struct {
		name    string
		records []string
		want    []string
	}{
		{"one", []string{get("/1")}, []string{"GET /1\n"}},
		{"three in one record", []string{get("/1") + get("/2") + get("/3")}, []string{"GET /1\n", "GET /2\n", "GET /3\n"}},
		{"three records", []string{get("/1"), get("/2"), get("/3")}, []string{"GET /1\n", "GET /2\n", "GET /3\n"}},
		{"split in a head", []string{get("/1") + get("/2")[:10], get("/2")[10:]}, []string{"GET /1\n", "GET /2\n"}},
		{"a body", []string{"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhe", "llo" + get("/2")}, []string{"POST /\nhello", "GET /2\n"}},
		{"a large head", []string{strings.Replace(get("/1"), "\r\n\r\n", "\r\nX: "+strings.Repeat("x", 12<<10)+"\r\n\r\n", 1), get("/2")}, []string{"GET /1\n", "GET /2\n"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			for _, piece := range []int{1 << 20, 100, 7} {
				c, raw := dialTLS(t, address)
				raw.held = new(bytes.Buffer)
				for _, record := range test.records {
					c.send(record)
				}
				sent := raw.held
				raw.held = nil
				for sent.Len() > 0 {
					if _, err := raw.Write(sent.Next(piece)); err != nil {
						t.Fatal(err)
					}
				}
				for _, want := range test.want {
					method, _, _ := strings.Cut(want, " ")
					if _, body := c.receive(method); body != want {
						t.Errorf("in pieces of %d bytes: got %q, want %q", piece, body, want)
					}
				}
				c.send(get("/last"))
				if _, body := c.receive("GET"); body != "GET /last\n" {
					t.Errorf("in pieces of %d bytes: after these requests, got %q", piece, body)
				}
				c.Close()
			}
		})
	}
}

// TestLastRequestBeforeTLSClose is TestLastRequestBeforeClose with TLS. The client closes the connection with
// and without a TLS alert.
func TestLastRequestBeforeTLSClose(t *testing.T) {
	t.Parallel() // takes 0.2 s
	address := listenTLS(t, &http1.Server{Handler: exchange.HandlerFunc(echo)})
	for _, alert := range []bool{true, false} {
		c, raw := dialTLS(t, address)
		raw.held = new(bytes.Buffer)
		c.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
		if alert {
			if err := c.Conn.(*tls.Conn).CloseWrite(); err != nil {
				t.Fatal(err)
			}
		}
		_ = raw.SetDeadline(time.Now().Add(waitTimeout)) // CloseWrite has set a deadline for writes, which must be replaced
		if _, err := raw.Conn.Write(raw.held.Bytes()); err != nil {
			t.Fatal(err)
		}
		if !alert {
			if err := raw.Conn.(*net.TCPConn).CloseWrite(); err != nil {
				t.Fatal(err)
			}
		}
		if _, body := c.receive("GET"); body != "GET /\n" {
			t.Errorf("got %q", body)
		}
		c.ends()
	}
}

// TestTLSCloseDoesNotWaitForHandlers is TestCloseDoesNotWaitForHandlers with TLS.
func TestTLSCloseDoesNotWaitForHandlers(t *testing.T) {
	began, release := make(chan struct{}), make(chan struct{})
	s := &http1.Server{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
		if string(x.Request.Target) != "/first" {
			began <- struct{}{}
			<-release
		}
		echo(x)
	})}
	c, _ := dialTLS(t, listenTLS(t, s))
	c.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n")
	<-began
	s.Close()
	if rest, _ := c.ends(); rest != "" {
		t.Errorf("the client got %q", rest)
	}
	close(release)
}

func TestShutdownClosesIdleTLS(t *testing.T) {
	s := &http1.Server{Handler: exchange.HandlerFunc(echo)}
	c, _ := dialTLS(t, listenTLS(t, s))
	if err := s.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
	c.mustEnd()
}

// Responses to concurrent clients are written in batches, and each reaches its own client.
func TestConcurrentClientsWithTLS(t *testing.T) {
	address := listenTLS(t, &http1.Server{Handler: exchange.HandlerFunc(echo)})
	clients := make([]*client, 32)
	for i := range clients {
		clients[i], _ = dialTLS(t, address)
	}
	for round := range 8 {
		path := func(i int) string { return "/" + itoa(i) + strings.Repeat("a", 1000*round) } // the longer ones fit no batch
		for i, c := range clients {
			c.send(get(path(i)))
		}
		for i, c := range clients {
			c.mustReceive("GET " + path(i) + "\n")
		}
	}
}

// Package acmetest runs an ACME server for tests: Pebble, which is made by Let's Encrypt. It validates hosts
// with real requests to ports on this machine.
package acmetest

import (
	"encoding/pem"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/letsencrypt/pebble/v2/ca"
	"github.com/letsencrypt/pebble/v2/db"
	"github.com/letsencrypt/pebble/v2/va"
	"github.com/letsencrypt/pebble/v2/wfe"
	"github.com/miekg/dns"
)

// Options configure a server. With the zero value, only dns-01 challenges work.
type Options struct {
	// HTTPPort and TLSPort are the ports to which the server sends its validation requests. It resolves all
	// hosts to 127.0.0.1.
	HTTPPort, TLSPort int
	// Validity is how long certificates are valid; 0: 90 days.
	Validity time.Duration
	// Lookup returns the values of a name's TXT records; nil: no name has any.
	Lookup func(name string) []string
	// Missing reports whether a name, which ends with a dot, doesn't exist; nil: all do.
	Missing func(name string) bool
}

// Server is a running ACME server.
type Server struct {
	Directory string // URL of its directory
	CA        []byte // CA certificate of the server itself, as PEM
	Resolver  string // TCP address of the DNS server that it uses
}

// Start starts a server that is closed at the end of the test.
func Start(t testing.TB, o Options) *Server {
	t.Helper()
	t.Setenv("PEBBLE_VA_NOSLEEP", "1")
	t.Setenv("PEBBLE_VA_ALWAYS_VALID", "0")
	resolver := serveDNS(t, o)
	logger := log.New(io.Discard, "", 0)
	validity := uint64(o.Validity / time.Second)
	store := db.NewMemoryStore()
	authority := ca.New(logger, store, "", "ecdsa", 0, 1, map[string]ca.Profile{"default": {Description: "for tests", ValidityPeriod: validity}})
	validation := va.New(logger, o.HTTPPort, o.TLSPort, false, resolver, store)
	front := wfe.New(logger, store, validation, authority, []string{"pebble.letsencrypt.org"}, false, false, 1, 1)
	s := &Server{Resolver: resolver}
	server := httptest.NewTLSServer(oneAtATime(front.Handler()))
	t.Cleanup(server.Close)
	s.Directory = server.URL + wfe.DirectoryPath
	s.CA = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	return s
}

// oneAtATime keeps Pebble from a deadlock: a new order locks its store and then each authorization, and a request for an
// authorization takes these locks in the other order.
func oneAtATime(next http.Handler) http.Handler {
	var serving sync.Mutex
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		serving.Lock()
		defer serving.Unlock()
		next.ServeHTTP(w, r)
	})
}

// serveDNS starts a DNS server. It returns 127.0.0.1 for every name that is not missing, and TXT records from o.Lookup.
func serveDNS(t testing.TB, o Options) (address string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0") // Pebble sends its queries over TCP
	if err != nil {
		t.Fatal(err)
	}
	server := &dns.Server{Listener: listener, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, request *dns.Msg) {
		answer := new(dns.Msg).SetReply(request)
		answer.Authoritative = true
		for _, q := range request.Question {
			header := dns.RR_Header{Name: q.Name, Rrtype: q.Qtype, Class: dns.ClassINET}
			switch {
			case o.Missing != nil && o.Missing(strings.ToLower(q.Name)):
				answer.Rcode = dns.RcodeNameError
			case q.Qtype == dns.TypeA:
				answer.Answer = append(answer.Answer, &dns.A{Hdr: header, A: net.IPv4(127, 0, 0, 1)})
			case q.Qtype == dns.TypeTXT && o.Lookup != nil:
				for _, value := range o.Lookup(strings.ToLower(q.Name)) {
					answer.Answer = append(answer.Answer, &dns.TXT{Hdr: header, Txt: []string{value}})
				}
			}
		}
		_ = w.WriteMsg(answer) // if this fails, the client tries again
	})}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = server.ActivateAndServe() // returns an error when the listener is closed
	}()
	t.Cleanup(func() {
		listener.Close()
		<-ended
	})
	return listener.Addr().String()
}

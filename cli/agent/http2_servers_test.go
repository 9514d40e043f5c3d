package main

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

const (
	// serverStreams is how many concurrent requests each HTTP/2 server allows on a connection.
	serverStreams = 8
	// serverRequests is the number of requests after which each sends GOAWAY.
	serverRequests = 20
)

// backendTLS is a certificate for backends on 127.0.0.1.
type backendTLS struct {
	certificate       tls.Certificate
	certFile, keyFile string
}

func newBackendTLS(t *testing.T) *backendTLS {
	pair := certstest.NewAuthority(t, "Test Root").Issue(t, "127.0.0.1")
	return &backendTLS{pair.TLS(), writeFile(t, "cert.pem", pair.CertPEM()), writeFile(t, "key.pem", pair.KeyPEM())}
}

// cluster returns a cluster for the backend at address, which negotiates HTTP/2 if it has TLS. b may be nil.
func (b *backendTLS) cluster(address string) string {
	if b == nil {
		return fmt.Sprintf(`{"destinations":{"a":"http://%s"},"http2":"on"}`, address)
	}
	return fmt.Sprintf(`{"destinations":{"a":"https://%s"},"tls":{"allowSelfSigned":true,"pins":["%x"]}}`, address, sha256.Sum256(b.certificate.Certificate[0]))
}

// The HTTP/2 servers of Go, Node.js and nginx work as backends, with and without TLS.
// GRAPEVINE_LONG enlarges the bodies.
func TestHTTP2Servers(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for name, start := range map[string]func(*testing.T, http.Handler, *backendTLS) (address string){
		"Go": startGoServer, "Node.js": startNodeServer, "nginx": startNginxServer,
	} {
		for mode, secure := range map[string]*backendTLS{"without TLS": nil, "with TLS": newBackendTLS(t)} {
			t.Run(name+" "+mode, func(t *testing.T) {
				s := &countingService{all: make(chan struct{})}
				address := start(t, s, secure)
				p := startAgent(t, t.TempDir())
				p.put("config/timeouts", `{"connect":"2m","timeout":"2m","idleTimeout":"2m"}`)
				p.put("clusters/c", secure.cluster(address))
				p.put("routes/r", `{"path":"/{**rest}","cluster":"c"}`)
				// A large body may take any time on a busy machine, as long as it makes progress.
				transport := &http.Transport{MaxIdleConnsPerHost: gathered, ResponseHeaderTimeout: waitTimeout}
				s.url, s.client = "http://"+p.proxy, &http.Client{Transport: transport}
				defer s.client.CloseIdleConnections()
				t.Run("large bodies", s.checkLargeBodies)
				t.Run("more requests than streams", s.checkConcurrency)
				t.Run("POSTs across GOAWAY", s.checkPosts)
			})
		}
	}
}

// countingService is the application behind each HTTP/2 server, with a client that reaches it through the gateway.
type countingService struct {
	arrived  atomic.Int32
	all      chan struct{} // closed when all requests for /gather have arrived
	executed sync.Map      // has the id of each POST

	url    string
	client *http.Client
}

// gathered is the number of requests for /gather that the service waits for before it responds.
const gathered = 5 * serverStreams

func (s *countingService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if version := r.Header.Get("X-Version"); r.ProtoMajor != 2 && version != "HTTP/2.0" {
		http.Error(w, "the gateway has used "+version, http.StatusHTTPVersionNotSupported)
		return
	}
	if _, again := s.executed.LoadOrStore(r.RequestURI, true); again {
		http.Error(w, "the request was executed twice", http.StatusConflict)
		return
	}
	sum := checksumOf(r.Body)
	switch r.URL.Path {
	case "/download":
		io.Copy(w, largeBody())
		return
	case "/gather":
		if s.arrived.Add(1) == gathered {
			close(s.all)
		}
		select {
		case <-s.all:
		case <-r.Context().Done():
		}
	}
	io.WriteString(w, sum)
}

// post checks that the service receives a body once. Each target can be used once.
func (s *countingService) post(t *testing.T, target string, body func() io.Reader) (ok bool) {
	response, err := s.client.Post(s.url+target, "application/octet-stream", body())
	if err != nil {
		t.Error(err)
		return false
	}
	defer response.Body.Close()
	got, err := io.ReadAll(response.Body)
	want := checksumOf(body())
	if string(got) != want {
		t.Errorf("%s: got %d %.200s, %v; want %s", target, response.StatusCode, got, err, want)
	}
	return string(got) == want
}

func (s *countingService) checkLargeBodies(t *testing.T) {
	s.post(t, "/upload", largeBody)
	response, err := s.client.Get(s.url + "/download")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if got, want := checksumOf(response.Body), checksumOf(largeBody()); got != want {
		t.Errorf("download: status %d, %s; want %s", response.StatusCode, got, want)
	}
}

func (s *countingService) checkConcurrency(t *testing.T) {
	var clients sync.WaitGroup
	release := sync.OnceFunc(func() {
		if s.arrived.Swap(gathered) < gathered {
			close(s.all)
		}
	})
	for i := range gathered {
		clients.Go(func() {
			if !s.post(t, fmt.Sprint("/gather?", i), func() io.Reader { return strings.NewReader(strconv.Itoa(i)) }) {
				release() // the others would wait for this request
			}
		})
	}
	clients.Wait()
}

func (s *countingService) checkPosts(t *testing.T) {
	var clients sync.WaitGroup
	for client := range 2 * serverStreams {
		clients.Go(func() {
			for i := range 3 * serverRequests {
				body := func() io.Reader { return strings.NewReader(strings.Repeat("x", 200*i)) }
				if !s.post(t, fmt.Sprintf("/post?%d-%d", client, i), body) {
					return
				}
			}
		})
	}
	clients.Wait()
}

func startGoServer(t *testing.T, service http.Handler, secure *backendTLS) (address string) {
	var requests atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1)%serverRequests == 0 {
			w.Header().Set("Connection", "close") // becomes a GOAWAY
		}
		service.ServeHTTP(w, r)
	}))
	server.Config.Protocols, server.Config.HTTP2 = onlyHTTP2(), &http.HTTP2Config{MaxConcurrentStreams: serverStreams}
	if secure == nil {
		server.Start()
	} else {
		server.EnableHTTP2, server.TLS = true, &tls.Config{Certificates: []tls.Certificate{secure.certificate}}
		server.StartTLS()
	}
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// nodeServer passes requests on to the URL in its arguments.
const nodeServer = `
const http = require('http'), http2 = require('http2'), fs = require('fs')
const [port, origin, streams, requests, cert, key] = process.argv.slice(1)
const options = {settings: {maxConcurrentStreams: +streams}}
const server = cert ? http2.createSecureServer({...options, cert: fs.readFileSync(cert), key: fs.readFileSync(key)}) : http2.createServer(options)
server.on('session', session => {
  let left = +requests
  session.on('stream', () => --left || session.close())
})
server.on('request', (request, response) => {
  const headers = {'x-version': 'HTTP/' + request.httpVersion}
  request.pipe(http.request(origin + request.url, {method: request.method, headers}, got => got.pipe(response.writeHead(got.statusCode))))
})
server.listen(+port, '127.0.0.1')
`

func startNodeServer(t *testing.T, service http.Handler, secure *backendTLS) (address string) {
	address, origin := porttest.Reserve(t), httptest.NewServer(service)
	t.Cleanup(origin.Close)
	args := []string{"-e", nodeServer, portOf(address), origin.URL, strconv.Itoa(serverStreams), strconv.Itoa(serverRequests)}
	if secure != nil {
		args = append(args, secure.certFile, secure.keyFile)
	}
	startListening(t, address, "node", args...)
	return address
}

// nginxServer has the form of listen that nginx 1.22 needs, and later versions still accept.
const nginxServer = `
daemon off; master_process off; pid %[1]s/pid;
events {}
http {
  access_log off; client_max_body_size 0;
  client_body_temp_path %[1]s; proxy_temp_path %[1]s; fastcgi_temp_path %[1]s; uwsgi_temp_path %[1]s; scgi_temp_path %[1]s;
  http2_max_concurrent_streams %[2]d; keepalive_requests %[3]d;
  server {
    listen %[4]s http2 %[5]s;
    location / { proxy_pass %[6]s; proxy_http_version 1.1; proxy_set_header X-Version $server_protocol; }
  }
}
`

func startNginxServer(t *testing.T, service http.Handler, secure *backendTLS) (address string) {
	address, origin := porttest.Reserve(t), httptest.NewServer(service)
	t.Cleanup(origin.Close)
	ssl := ""
	if secure != nil {
		ssl = fmt.Sprintf("ssl; ssl_certificate %s; ssl_certificate_key %s", secure.certFile, secure.keyFile)
	}
	config := fmt.Appendf(nil, nginxServer, t.TempDir(), serverStreams, serverRequests, address, ssl, origin.URL)
	startListening(t, address, "nginx", "-e", "stderr", "-c", writeFile(t, "nginx.conf", config))
	return address
}

// startListening runs a program until the test ends, and waits until it listens on address.
func startListening(t *testing.T, address, program string, args ...string) {
	p := testutil.Start(t, exec.Command(testutil.Tool(t, program), args...))
	p.Await(t, program+" listens", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
}

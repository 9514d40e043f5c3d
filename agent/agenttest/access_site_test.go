package agenttest_test

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quic-go/quic-go/http3"

	"grapevine/agent/agenttest"
	"grapevine/gateway"
	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/tokens/jwttest"
	"grapevine/internal/porttest"
)

// site is two nodes with the same files and all kinds of listeners, and the servers that their routes use. Only the first
// node may serve files for keys.
type site struct {
	t        *testing.T
	nodes    []*agenttest.Node
	clients  []*siteClient // one for each protocol; they keep their connections
	internal *siteClient   // of the named listener

	file, page       string
	backend, decider string
	issuer           *jwttest.Issuer
	authority        *certstest.Authority
	kubernetes       *apiServer
	teamToken        string // may write gateway/routes/team
}

func startSite(t *testing.T) *site {
	dir := t.TempDir()
	serve := func(handler http.HandlerFunc) string {
		server := httptest.NewServer(handler)
		t.Cleanup(server.Close)
		return server.URL
	}
	s := &site{
		t: t, file: filepath.Join(dir, "gateway.json"), page: filepath.Join(dir, "401.html"), authority: certstest.NewAuthority(t, "site"), issuer: jwttest.New(""),
		backend: serve(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Cache-Control", "public, max-age=3600") }),
		decider: serve(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }),
	}
	s.kubernetes = startAPIServer(t, s.backend)
	s.issuer.URL = serve(s.issuer.ServeHTTP)
	pair, pem := s.authority.Issue(t, "site.test"), filepath.Join(dir, "site.pem")
	s.write(pem, string(pair.CertPEM())+string(pair.KeyPEM()))
	s.write(s.page, "no")
	s.load(object{"first": object{"path": "/first", "requireAuth": true, "backends": []string{s.backend}}}, nil)
	for i := range 2 {
		c := agenttest.Config(t, i+1)
		c.ConfigFiles, c.Certificates, c.HTTPS, c.HTTP3 = []string{s.file}, []certs.Location{{Cert: pem}}, porttest.Reserve(t), "127.0.0.1:0"
		c.Steps = []gateway.StepFactory{refusingStep}
		if i == 0 {
			c.StaticRoots, c.KubernetesController = []string{dir}, true
		} else {
			c.Join = []string{s.nodes[0].Token("edge")}
		}
		s.nodes = append(s.nodes, agenttest.Run(t, c))
	}
	for _, protocol := range []string{"http/1.1", "h2c", "https/1.1", "h2", "h3"} {
		s.clients = append(s.clients, s.newClient(protocol))
		t.Cleanup(s.clients[len(s.clients)-1].close)
	}
	s.internal = s.newClient("http/1.1")
	s.internal.listener = "internal"
	t.Cleanup(s.internal.close)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	var made struct{ Token string }
	s.nodes[0].MustCall("POST", "/v1/access", object{"name": "team", "role": "write", "prefixes": []string{"gateway/routes/team"}}, &made)
	s.teamToken = made.Token
	s.kubernetes.put("ingresses", "first", ingress("", "Prefix", "/ingress")) // its cluster stays, so that later ones are ready at once
	s.nodes[1].Await("an Ingress is served", func() bool { return s.clients[0].admitted(s.nodes[1], request{path: "/ingress"}) })
	// This also shows that each client can be admitted at all.
	valid := request{path: "/first", header: "Authorization", value: "Bearer " + s.issuer.Token(map[string]any{"aud": "api"})}
	for _, n := range s.nodes {
		n.Await("both members", func() bool { return n.Alive() == 2 })
		for _, client := range s.clients {
			n.Await("a token is accepted over "+client.protocol, func() bool { return client.admitted(n, valid) })
		}
	}
	return s
}

func (s *site) write(file, content string) {
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

// load replaces the configuration file of both nodes.
func (s *site) load(routes object, sections map[string]object) {
	config := object{"auth": object{"providers": object{"main": object{"authority": s.issuer.URL, "audience": "api", "requireHttpsMetadata": false}}}}
	config["announce"] = object{"linger": "1ms"}
	for name, section := range sections {
		config[name] = section
	}
	s.write(s.file, encode(object{
		"routes": routes, "config": config, "secrets": object{"clients": string(s.authority.CertPEM())},
		"listeners": object{"internal": "http://127.0.0.1:0"},
		"clusters":  object{"decider": object{"destinations": object{"a": s.decider}}},
		"consumers": object{"other": object{"keys": []string{hashOf("of-another-route")}, "routes": []string{"team"}}},
	}))
	for _, n := range s.nodes {
		if err := n.Reload(); err != nil {
			s.t.Fatal(err)
		}
	}
}

func (s *site) callAPI(n *agenttest.Node, method, path, body, token string) *http.Response {
	r, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+n.Addresses()["admin"]+path, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	if r.Header.Set("Content-Type", "application/json"); token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	return response
}

// try sends a write that may be refused, and returns its status.
func (s *scenario) try(n *agenttest.Node, method, key string, value object, token string) int {
	response := s.callAPI(n, method, "/v1/kv/"+key+"?wait=all", encode(value), token)
	defer response.Body.Close()
	s.note("%s %s %s: %d", method, key, encode(value), response.StatusCode)
	if response.StatusCode < 300 {
		s.deleteLater(key)
	}
	return response.StatusCode
}

// awaitRoute waits until the tables of all nodes have an announced route, or no longer have it.
func (s *site) awaitRoute(id string, present bool) {
	type route struct{ ID, Source string }
	for _, n := range s.nodes {
		n.Await("the announced route "+id, func() bool {
			var list struct{ Routes []route }
			n.MustCall("GET", "/v1/routes", nil, &list)
			return slices.Contains(list.Routes, route{id, "announced"}) == present
		})
	}
}

// siteClient sends requests with one protocol, and without a client certificate.
type siteClient struct {
	protocol         string
	scheme, listener string
	transport        http.RoundTripper
	close            func()
}

func (s *site) newClient(protocol string) *siteClient {
	secure := &tls.Config{RootCAs: s.authority.Pool(), ServerName: "site.test"}
	if protocol == "h3" {
		transport := &http3.Transport{TLSClientConfig: secure}
		return &siteClient{protocol, "https", "http3", transport, func() { transport.Close() }}
	}
	transport := &http.Transport{TLSClientConfig: secure, Protocols: new(http.Protocols)}
	transport.Protocols.SetHTTP1(strings.HasSuffix(protocol, "/1.1"))
	transport.Protocols.SetHTTP2(protocol == "h2")
	transport.Protocols.SetUnencryptedHTTP2(protocol == "h2c")
	scheme := "https"
	if protocol == "http/1.1" || protocol == "h2c" {
		scheme = "http"
	}
	return &siteClient{protocol, scheme, scheme, transport, transport.CloseIdleConnections}
}

// admitted reports whether the request reaches a backend.
func (c *siteClient) admitted(n *agenttest.Node, r request) bool {
	request, err := http.NewRequest("GET", c.scheme+"://"+n.Addresses()[c.listener]+r.path, nil)
	if err != nil {
		panic(err)
	}
	if request.Host = "site.test"; r.header != "" {
		request.Header.Set(r.header, r.value)
	}
	response, err := c.transport.RoundTrip(request)
	if err != nil {
		return false // such as a refused handshake
	}
	defer response.Body.Close()
	io.Copy(io.Discard, response.Body)
	return response.StatusCode == http.StatusOK
}

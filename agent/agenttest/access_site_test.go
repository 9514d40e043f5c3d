package agenttest_test

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quic-go/quic-go/http3"

	"grapevine/agent/agenttest"
	"grapevine/agent/nodeauth"
	"grapevine/gateway"
	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/internal/base/finding"
	"grapevine/internal/testing/porttest"
)

// site is three nodes with a common file and all kinds of listeners, and the servers that their routes use. Only the first
// node may serve files for keys and open listeners from the store, and only the second has a file of its own. The third is
// a read-only edge that may announce.
type site struct {
	t        *testing.T
	nodes    []*agenttest.Node
	clients  []*siteClient // one for each protocol; they keep their connections
	internal *siteClient   // of the named listener

	file, ownFile    string
	page             string
	backend, decider string
	listenerRange    string // one address
	trust            object // settings of the named listener
	requirements     object // of the common file
	issuer           *jwttest.Issuer
	authority        *certstest.Authority
	kubernetes       *apiServer
	stolen           *nodeauth.Identity // of the read-only edge
	teamToken        string             // may write gateway/routes/team and gateway/clusters/team
	hostToken        string             // may write gateway/routes/site-* for the host site.test
}

func startSite(t *testing.T) *site { return startSiteWith(t, serveSite) }

func startSiteWith(t *testing.T, backend http.HandlerFunc) *site {
	dir := t.TempDir()
	serve := func(handler http.HandlerFunc) string {
		server := httptest.NewServer(handler)
		t.Cleanup(server.Close)
		return server.URL
	}
	s := &site{
		t: t, file: filepath.Join(dir, "gateway.json"), page: filepath.Join(dir, "401.html"), authority: certstest.NewAuthority(t, "site"), issuer: jwttest.New(""),
		ownFile: filepath.Join(dir, "own.json"), listenerRange: porttest.Reserve(t), backend: serve(backend),
		decider: serve(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }),
	}
	s.kubernetes = startAPIServer(t, s.backend)
	s.issuer.URL = serve(s.issuer.ServeHTTP)
	pair, pem := s.authority.Issue(t, "site.test"), filepath.Join(dir, "site.pem")
	s.write(pem, string(pair.CertPEM())+string(pair.KeyPEM()))
	s.write(s.page, "no")
	s.write(s.ownFile, "{}")
	s.load(object{"first": object{"path": "/first", "requireAuth": true, "backends": []string{s.backend}}}, nil)
	for i := range 3 {
		c := agenttest.Config(t, i+1)
		c.ConfigFiles, c.Certificates, c.HTTPS, c.HTTP3 = []string{s.file}, []certs.Location{{Cert: pem}}, porttest.Reserve(t), "127.0.0.1:0"
		c.Steps = []gateway.StepFactory{refusingStep}
		switch i {
		case 0:
			c.StaticRoots, c.KubernetesController, c.ListenerRanges = []string{dir}, true, []string{s.listenerRange}
		case 1:
			c.Join, c.ConfigFiles = []string{s.nodes[0].Token("edge")}, []string{s.file, s.ownFile}
		case 2:
			c.Join = []string{s.nodes[0].Token(announcingEdge)}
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
	s.nodes[0].MustCall("POST", "/v1/access", object{"name": "team", "role": "write", "prefixes": []string{"gateway/routes/team", "gateway/clusters/team"}}, &made)
	s.teamToken = made.Token
	for _, n := range s.nodes { // the token needs their feature level
		n.Await("all members", func() bool { return n.Alive() == len(s.nodes) })
	}
	s.nodes[0].MustCall("POST", "/v1/access", object{"name": "site", "role": "write", "prefixes": []string{"gateway/routes/site-*"}, "hosts": []string{"site.test"}}, &made)
	s.hostToken = made.Token
	s.kubernetes.put("ingresses", "first", ingress("", "Prefix", "/ingress")) // its cluster stays, so that later ones are ready at once
	s.nodes[1].Await("an Ingress is served", func() bool { return s.clients[0].admitted(s.nodes[1], request{path: "/ingress"}) })
	// This also shows that each client can be admitted at all.
	valid := request{path: "/first", header: "Authorization", value: "Bearer " + s.issuer.Token(map[string]any{"aud": "api"})}
	for _, n := range s.nodes {
		for _, client := range s.clients {
			n.Await("a token is accepted over "+client.protocol, func() bool { return client.admitted(n, valid) })
		}
	}
	s.stolen = identityIn(t, s.nodes[2])
	return s
}

// identityIn reads a node's key and certificate from its disk, as a thief would.
func identityIn(t *testing.T, n *agenttest.Node) *nodeauth.Identity {
	t.Helper()
	members := n.Members()
	self := members[slices.IndexFunc(members, func(m agenttest.Member) bool { return m.Node == n.Config.Node })]
	id, err := nodeauth.Open(nodeauth.Options{Path: filepath.Join(n.Config.DataDir, "identity"), Node: self.ID})
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// needsHeader is a part of the paths for which the backend itself requires a user's name or a secret.
const needsHeader = "/needs-header"

func serveSite(w http.ResponseWriter, r *http.Request) {
	if strings.Contains(r.URL.Path, needsHeader) && r.Header.Get("X-User-Id")+r.Header.Get("X-Secret") == "" {
		w.WriteHeader(http.StatusForbidden)
		return
	}
	w.Header().Set("Cache-Control", "public, max-age=3600")
}

func (s *site) write(file, content string) {
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

// load replaces the configuration file of all nodes.
func (s *site) load(routes object, sections map[string]object) {
	config := object{"auth": object{"providers": object{"main": object{"authority": s.issuer.URL, "audience": "api", "requireHttpsMetadata": false}}}}
	config["announce"], config["tenancy"] = object{"linger": "1ms"}, object{"domain": "tenants.test"}
	for name, section := range sections {
		config[name] = section
	}
	listener := object{"address": "http://127.0.0.1:0"}
	maps.Copy(listener, s.trust)
	s.write(s.file, encode(object{
		"routes": routes, "config": config, "secrets": object{"clients": string(s.authority.CertPEM()), "backend": "for-the-backend"},
		"listeners":    object{"internal": listener},
		"requirements": s.requirements,
		"clusters":     object{"decider": object{"destinations": object{"a": s.decider}}},
		"consumers":    object{"other": object{"keys": []string{hashOf("of-another-route")}, "routes": []string{"team"}}},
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
	response, err := agenttest.Client.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	return response
}

// outcome is the API's response to a write.
type outcome struct {
	status   int
	Rev      string
	Notices  json.RawMessage
	Findings []finding.Finding
}

func (o outcome) refused() bool { return o.status >= 300 }

// tells reports whether the write was refused, or has a notice that matches a pattern.
func (o outcome) tells(pattern string) bool {
	return o.refused() || regexp.MustCompile(pattern).Match(o.Notices)
}

// send sends a write that may be refused, and waits until all nodes serve it.
func (s *scenario) send(n *agenttest.Node, method, path string, body object, token string) outcome {
	separator, text := "?", ""
	if strings.Contains(path, "?") {
		separator = "&"
	}
	if body != nil {
		text = encode(body)
	}
	response := s.callAPI(n, method, path+separator+"wait=all", text, token)
	defer response.Body.Close()
	o := outcome{status: response.StatusCode}
	answer, err := io.ReadAll(response.Body)
	if err = errors.Join(err, json.Unmarshal(answer, &o)); err != nil {
		s.t.Fatalf("seed %d: %s %s: %v", s.seed, method, path, err)
	}
	if !o.refused() {
		answer = o.Notices
	}
	s.note("%s, team's token %t: %s %s %s: %d %s", n.Config.Node, token != "", method, path, text, o.status, answer)
	return o
}

// try is send for a key, which may be followed by a query. The key is deleted at the end of the scenario.
func (s *scenario) try(n *agenttest.Node, method, key string, value object, token string) outcome {
	o := s.send(n, method, "/v1/kv/"+key, value, token)
	if key, _, _ = strings.Cut(key, "?"); !o.refused() {
		s.deleteLater(key)
	}
	return o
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

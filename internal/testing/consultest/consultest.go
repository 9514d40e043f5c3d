//go:build linux

// Package consultest runs "consul agent -dev" on loopback for tests.
package consultest

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/servertest"
	"grapevine/internal/testing/testutil"
)

// Node is the name of the server's node, whose address is 127.0.0.1. Its datacenter is dc1.
const Node = "node-1"

// Options are the settings of a server. The zero value is valid.
type Options struct {
	ACL    bool   // deny what no policy allows
	Config string // more configuration, in HCL
}

// Server is a Consul that keeps its address across restarts.
type Server struct {
	Address string // IP:PORT of the HTTP API
	Token   string // allows everything; empty without ACLs
	t       testing.TB
	args    []string
	client  http.Client
	stop    func()
}

// Start starts a server, and waits until it is the leader. It skips the test if consul is missing.
func Start(t testing.TB, o Options) *Server {
	t.Helper()
	s := &Server{Address: porttest.Reserve(t), t: t, stop: func() {}}
	s.client = http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: testutil.Timeout}
	port := func(address string) string { _, port, _ := net.SplitHostPort(address); return port }
	s.args = []string{"agent", "-dev", "-node=" + Node, "-bind=127.0.0.1", "-client=127.0.0.1", "-log-level=info", "-hcl", fmt.Sprintf(`
		disable_update_check = true
		connect { enabled = false }
		ports { http = %s, server = %s, serf_lan = %s, serf_wan = -1, dns = -1, grpc = -1 }`,
		port(s.Address), port(porttest.Reserve(t)), port(porttest.Reserve(t)))}
	if o.ACL {
		s.Token = rand.Text()
		s.args = append(s.args, "-hcl", fmt.Sprintf(`acl { enabled = true, default_policy = "deny", tokens { master = %q, agent = %[1]q } }`, s.Token))
	}
	if o.Config != "" {
		s.args = append(s.args, "-hcl", o.Config)
	}
	s.Restart()
	return s
}

// Restart stops the server if it runs, and starts it again. It then has lost all services, policies and tokens except Token.
func (s *Server) Restart() {
	s.t.Helper()
	s.Stop()
	s.stop = servertest.Start(s.t, func(*testutil.Log) bool {
		servers, err := s.try("GET", "/v1/health/service/consul", nil)
		if err == nil && s.Token != "" {
			_, err = s.try("GET", "/v1/acl/policies", nil) // fails while the server is in the legacy mode of ACLs
		}
		return err == nil && bytes.Contains(servers, []byte(Node))
	}, "consul", s.args...)
}

// Stop kills the server.
func (s *Server) Stop() { s.stop() }

// Service is an instance of a service. Name, ID and Port are required.
type Service struct {
	Name, ID, Address string
	Port              int
	Tags              []string
	Meta              map[string]string
	Weights           *Weights
	Status            string `json:"-"` // of its check: passing (the default), warning or critical
}

// Weights are the weights of an instance for each status of its checks.
type Weights struct{ Passing, Warning int }

// Register adds or replaces an instance.
func (s *Server) Register(service Service) {
	s.t.Helper()
	status := cmp.Or(service.Status, "passing")
	s.Call("PUT", "/v1/agent/service/register", struct {
		Service
		Check map[string]string
	}{service, map[string]string{"TTL": "24h", "Status": status}})
	// A registration keeps the status of an existing check.
	s.Call("PUT", "/v1/agent/check/update/service:"+url.PathEscape(service.ID), map[string]string{"Status": status})
}

// Deregister removes an instance.
func (s *Server) Deregister(id string) {
	s.t.Helper()
	s.Call("PUT", "/v1/agent/service/deregister/"+url.PathEscape(id), nil)
}

// NewToken returns a new token with the given rules, in HCL. It needs Options.ACL.
func (s *Server) NewToken(rules string) string {
	s.t.Helper()
	name := strings.ToLower(rand.Text())
	s.Call("PUT", "/v1/acl/policy", map[string]string{"Name": name, "Rules": rules})
	var token struct{ SecretID string }
	if err := json.Unmarshal(s.Call("PUT", "/v1/acl/token", map[string]any{"Policies": []any{map[string]string{"Name": name}}}), &token); err != nil {
		s.t.Fatal(err)
	}
	return token.SecretID
}

// Call sends a request with Token and with body as JSON, and returns the body of the response, whose status must be 200.
func (s *Server) Call(method, target string, body any) []byte {
	s.t.Helper()
	answer, err := s.try(method, target, body)
	if err != nil {
		s.t.Fatalf("consul: %s %s: %v", method, target, err)
	}
	return answer
}

func (s *Server) try(method, target string, body any) ([]byte, error) {
	text, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequest(method, "http://"+s.Address+target, bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	request.Header.Set("X-Consul-Token", s.Token)
	response, err := s.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, answer)
	}
	return answer, err
}

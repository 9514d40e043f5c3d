package agenttest_test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/gateway"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/tunnel"
	"grapevine/kv"
)

// The fault of a backend is a status, or one of these.
const backendCrashed, backendHangs = -1, -2

func newVisitedSite(t *testing.T, sim *agenttest.Simulation, seed uint64) *visitedSite {
	return &visitedSite{
		Simulation: sim, t: t, random: rand.New(rand.NewPCG(seed, 1)),
		failing: map[string]int{}, served: map[string]int{}, verified: map[string]bool{},
	}
}

func (s *visitedSite) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// addServices gives a single node certificates, and makes the routes *-y announced services. Fake time needs tunnels for them.
func (s *visitedSite) addServices() (stop func()) {
	n := s.Nodes[0]
	n.Stop()
	n.UseGateway(gateway.Options{Tunnels: s})
	n.Start()
	s.AwaitLeader(time.Minute)
	n.MustSet("gateway/config/announce", fmt.Sprintf(`{"linger":"%ds"}`, 1+s.random.IntN(40)))
	s.authority = certstest.NewAuthority(s.t, "trusted")

	backend := &http.Server{Protocols: new(http.Protocols), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch fault, _ := s.faults.Load(r.Header.Get("X-Forwarded-Host")[:1] + "-y"); fault {
		case nil:
		case backendCrashed:
			panic(http.ErrAbortHandler)
		case backendHangs:
			<-r.Context().Done()
		default:
			w.WriteHeader(fault.(int))
		}
	})}
	backend.Protocols.SetHTTP1(true)
	backend.Protocols.SetUnencryptedHTTP2(true)
	plain, err := s.Network.Host("10.9.0.1").Listen(80)
	s.must(err)
	go backend.Serve(plain)
	secure, err := s.Network.Host("10.9.0.1").Listen(443)
	s.must(err)
	front := n.Gateway.Server()
	go front.Serve(n.Gateway.Certificates().Listen(secure))
	return func() {
		backend.Close()
		front.Close()
	}
}

// Dial implements tunneled.Dialer.
func (s *visitedSite) Dial(ctx context.Context, name string, _ tunnel.Protocol) (net.Conn, context.Context, error) {
	if fault, _ := s.faults.Load(name[:3]); fault == backendCrashed {
		return nil, nil, syscall.ECONNREFUSED
	}
	conn, err := s.Network.Host("10.9.0.2").Dial(ctx, "10.9.0.1:80")
	return conn, context.Background(), err
}

func (s *visitedSite) announced(id string) bool { return s.authority != nil && id[2:] == "y" }

func (s *visitedSite) announce(id, path string) {
	value := fmt.Appendf(nil, `{"hosts":["%c.test"],"path":%q,"tunnel":true}`, id[0], path)
	s.must(ownKeys(s.t, s.node()).Put(kv.Key("gateway/instances/"+id+"/1"), value))
}

func (s *visitedSite) damageService(id string) {
	faults := []int{backendCrashed, backendHangs, 404, 500}
	choice := s.random.IntN(len(faults) + 2)
	s.t.Logf("fault %d of service %s", choice, id)
	switch choice {
	case len(faults):
		s.announce(id, "/mistyped")
	case len(faults) + 1:
		s.must(ownKeys(s.t, s.node()).Withdraw(kv.Key("gateway/instances/" + id + "/1")))
	default:
		s.faults.Store(id, faults[choice])
	}
}

func (s *visitedSite) setCertificate(host string, pair certstest.Pair) {
	value, _ := json.Marshal(map[string]string{"cert": string(pair.CertPEM()), "key": string(pair.KeyPEM())})
	w, r := httptest.NewRecorder(), httptest.NewRequest("PUT", "/v1/kv/gateway/certs/"+host[:1], strings.NewReader(string(value)))
	r.Header.Set("Content-Type", "application/json")
	s.node().AdminHandler().ServeHTTP(w, r)
	if w.Code >= 300 {
		s.t.Fatal(w.Body)
	}
	s.verified[host] = false
}

// connects reports whether a client accepts the certificate of a host. To save time, it doesn't repeat a successful handshake.
func (s *visitedSite) connects(host string) bool {
	if s.authority == nil || s.verified[host] {
		return true
	}
	conn, err := s.Network.Host("10.9.0.2").Dial(s.t.Context(), "10.9.0.1:443")
	s.must(err)
	defer conn.Close()
	config := &tls.Config{ServerName: host, RootCAs: s.authority.Pool(), CurvePreferences: []tls.CurveID{tls.X25519}}
	s.verified[host] = tls.Client(conn, config).Handshake() == nil
	return s.verified[host]
}

package cli

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/agent"
	"grapevine/agent/agenttest"
	"grapevine/agent/problemlist"
	"grapevine/cli/internal/command"
	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/telemetry/outage"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

// stage is a cluster with a fault. node is the one that the operator asks, and agent gets the clients' requests.
type stage struct {
	node
	agent          *agenttest.Node
	cutTCP, cutUDP func() // between the nodes of a pair
}

// followNextStep waits until a problem is listed, and its command succeeds with an output that matches a pattern.
func (s *stage) followNextStep(code, pattern string) {
	var listed result
	var line, output string
	var exit int
	for deadline := time.Now().Add(testutil.Timeout); time.Now().Before(deadline); <-time.After(time.Second) {
		var problems []problemlist.Attention
		listed = s.call("problems -o json")
		_ = json.Unmarshal([]byte(listed.stdout), &problems) // a failure is shown below
		at := slices.IndexFunc(problems, func(p problemlist.Attention) bool { return p.Code == code })
		if at < 0 {
			continue
		}
		line = problems[at].Command
		exit, output = s.follow(line)
		foundBrokenLinks := line == "agent reachability" && exit == 1
		if (exit == 0 || foundBrokenLinks) && regexp.MustCompile(pattern).MatchString(output) {
			return
		}
	}
	s.t.Errorf("%s: %q exits with %d, and must show %q:\n%s\nproblems: %s", code, line, exit, pattern, output, cmp.Or(listed.stdout, listed.stderr))
}

// awaitDiagnosis waits until agent doctor lists a problem.
func (s *stage) awaitDiagnosis(code string) {
	var r result
	for deadline := time.Now().Add(testutil.Timeout); time.Now().Before(deadline); <-time.After(time.Second) {
		if r = s.call("doctor -o json"); strings.Contains(r.stdout, `"`+code+`"`) {
			return
		}
	}
	s.t.Errorf("agent doctor lacks %s:\n%s%s", code, r.stdout, r.stderr)
}

// follow runs a command. It interrupts one that shows live requests after a while.
func (s *stage) follow(line string) (exit int, output string) {
	ctx, interrupt := context.WithCancel(s.t.Context())
	defer interrupt()
	if strings.HasPrefix(line, "agent tail") {
		defer time.AfterFunc(4*time.Second, interrupt).Stop()
	}
	var out strings.Builder
	exit = runProgram(ctx, &command.Program{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out}, append(words(line)[1:], "--addr", s.address))
	if ctx.Err() != nil {
		exit = 0
	}
	return exit, out.String()
}

func (s *stage) start() { s.startWith(agenttest.Config(s.t, 1)) }

func (s *stage) startWith(config agent.Config) {
	config.Drain = testutil.Timeout
	config.StaticRoots = []string{s.t.TempDir()}
	s.agent = agenttest.Run(s.t, config)
	s.agent.Await("a leader", func() bool { return s.agent.Leader() != "" })
	s.address = s.agent.Addresses()["admin"]
}

// expiringIn returns a certificate with its key, as PEM.
func (s *stage) expiringIn(left time.Duration) []byte {
	pair := certstest.NewAuthority(s.t, "CA").IssueWith(s.t, func(c *x509.Certificate) {
		c.NotBefore, c.NotAfter = time.Now().AddDate(0, -3, 0), time.Now().Add(left)
	}, "shop.example.com")
	return append(pair.CertPEM(), pair.KeyPEM()...)
}

// certificate starts a node that serves HTTPS with a certificate from a file.
func (s *stage) certificate(pem []byte) (file string) {
	file = filepath.Join(s.t.TempDir(), "shop.pem")
	s.write(file, pem)
	config := agenttest.Config(s.t, 1)
	config.HTTPS, config.Certificates = "127.0.0.1:0", []certs.Location{{Cert: file}}
	s.startWith(config)
	return file
}

func (s *stage) write(file string, content []byte) {
	if err := os.WriteFile(file, content, 0o600); err != nil {
		s.t.Fatal(err)
	}
}

func (s *stage) askAnotherNode() {
	config := agenttest.Config(s.t, 2)
	config.Join = []string{s.agent.Token("voter")}
	s.address = agenttest.Run(s.t, config).Addresses()["admin"]
}

// route starts a node with the route shop, and its clients.
func (s *stage) route(fields string) {
	s.start()
	s.must("config set gateway/routes/shop path=/shop," + fields)
	s.visit("GET")
	s.visit("POST")
}

// change changes a route after it has worked for long enough to have an outage.
func (s *stage) change(fields string) {
	s.route("backends=" + s.backend(200))
	<-time.After(5 * outage.Step)
	s.must("config set --merge gateway/routes/shop " + fields)
}

// split divides the route's requests between the clusters old and new.
func (s *stage) split(toOld, toNew int) {
	s.must(fmt.Sprintf(`config set gateway/routes/shop {"path":"/shop","split":[{"cluster":"old","weight":%d},{"cluster":"new","weight":%d}]}`, toOld, toNew))
}

// visit sends requests until the test ends.
func (s *stage) visit(method string) {
	var clients sync.WaitGroup
	s.t.Cleanup(clients.Wait)
	url := "http://" + s.agent.Addresses()["http"] + "/shop"
	// A pool would keep the unused connection of a canceled request, for which the stopping node waits.
	transport := &http.Transport{DisableKeepAlives: true}
	clients.Go(func() {
		for ctx := s.t.Context(); ctx.Err() == nil; <-time.After(300 * time.Millisecond) {
			clients.Go(func() {
				r, _ := http.NewRequestWithContext(ctx, method, url, nil)
				if response, err := transport.RoundTrip(r); err == nil {
					response.Body.Close()
				}
			})
		}
	})
}

func (s *stage) serve(handler http.HandlerFunc) (url string) {
	server := httptest.NewServer(handler)
	s.t.Cleanup(server.Close)
	return server.URL
}

const (
	refusingBackend = "http://127.0.0.1:1"
	slowly          = 0 // in place of a status
)

// backend starts a server that responds with the statuses in turn.
func (s *stage) backend(statuses ...int) (url string) {
	var requests atomic.Int32
	return s.serve(func(w http.ResponseWriter, _ *http.Request) {
		status := statuses[int(requests.Add(1))%len(statuses)]
		if status == slowly {
			<-time.After(2 * time.Second)
			return
		}
		w.WriteHeader(status)
	})
}

func (s *stage) announce() (crash func()) {
	body := `{"routeId":"shop","instanceId":"a","path":"/shop","address":"` + s.backend(200) + `"}`
	response, err := http.Post("http://"+s.address+"/v1/announce", "application/json", strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	testutil.Eventually(s.t, "the route exists", func() bool { return strings.Contains(s.call("routes list").stdout, "shop") })
	return func() { response.Body.Close() }
}

// pair starts a voter and an edge that reach each other through relays. The operator asks the edge.
func (s *stage) pair() (voter *agenttest.Node) {
	tcp, cutTCP := context.WithCancel(context.Background())
	udp, cutUDP := context.WithCancel(context.Background())
	s.cutTCP, s.cutUDP = cutTCP, cutUDP
	s.t.Cleanup(cutTCP)
	s.t.Cleanup(cutUDP)
	run := func(i int, join ...string) *agenttest.Node {
		config := agenttest.Config(s.t, i)
		config.Drain = testutil.Timeout
		config.Join, config.Advertise = join, porttest.Reserve(s.t)
		s.relayTCP(tcp, config.Advertise, config.Gossip)
		s.relayUDP(udp, config.Advertise, config.Gossip)
		return agenttest.Run(s.t, config)
	}
	voter = run(1)
	s.agent = run(2, voter.Token("edge"))
	s.agent.Await("the leader", func() bool { return s.agent.Alive() == 2 && s.agent.Leader() != "" })
	s.address = s.agent.Addresses()["admin"]
	return voter
}

func (s *stage) relayTCP(ctx context.Context, from, to string) {
	listener, err := net.Listen("tcp", from)
	if err != nil {
		s.t.Fatal(err)
	}
	context.AfterFunc(ctx, func() { listener.Close() })
	pass := func(to, from net.Conn) {
		context.AfterFunc(ctx, func() { from.Close() })
		_, _ = io.Copy(to, from)
		to.Close()
	}
	go func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			far, err := net.Dial("tcp", to)
			if err != nil {
				near.Close()
				continue
			}
			go pass(near, far)
			go pass(far, near)
		}
	}()
}

func (s *stage) relayUDP(ctx context.Context, from, to string) {
	conn, err := net.ListenPacket("udp", from)
	if err != nil {
		s.t.Fatal(err)
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	go func() {
		packet := make([]byte, 1<<16)
		for n, _, err := conn.ReadFrom(packet); err == nil; n, _, err = conn.ReadFrom(packet) {
			_, _ = conn.WriteTo(packet[:n], net.UDPAddrFromAddrPort(netip.MustParseAddrPort(to)))
		}
	}()
}

// loseConnections leaves two nodes only UDP, so that both stay alive.
func (s *stage) loseConnections() {
	s.pair()
	s.cutTCP()
}

func (s *stage) loseVoter() {
	s.loseConnections()
	s.cutUDP()
}

// loseQueueOwner sends requests to a node that can't reach the owner of its queue.
func (s *stage) loseQueueOwner() {
	voter := s.pair()
	setQueue := "config set gateway/clusters/shop maxConcurrent=2,queue.scope=cluster,destinations.a=" + s.backend(200)
	s.agent.Await("a write through the new edge", func() bool {
		r := s.call(setQueue)
		if r.exit != 0 && r.exit != command.ExitNoQuorum {
			s.t.Fatalf("%s: exit %d\n%s", setQueue, r.exit, r.stderr)
		}
		return r.exit == 0
	})
	s.must("config set gateway/routes/shop --wait all path=/shop,cluster=shop")
	if strings.Contains(s.must("clusters show shop").stderr, "node-2 counts") {
		s.agent, s.address = voter, voter.Addresses()["admin"]
	}
	s.cutTCP()
	s.visit("GET")
}

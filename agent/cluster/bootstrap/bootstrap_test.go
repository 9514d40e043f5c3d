package bootstrap

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/agent/nodeauth"
	"grapevine/internal/base/sleep"
	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testseed"
	"grapevine/kv"
)

const secret = "0123456789abcdef0123456789abcdef"

// site is a group of hosts that run only this package. A host becomes a member by recording its cluster.
type site struct {
	t       *testing.T
	network *memnet.Network
	hosts   []*host
	change  func(*host, *Options)

	mu       sync.Mutex // guards the fields below, and host.cluster
	random   *rand.Rand
	clusters map[nodeauth.ClusterID]*nodeauth.Cluster
}

type host struct {
	name, ip, id string
	store        *kv.Store
	cluster      *nodeauth.Cluster
	running      *Bootstrap
	stop         func() // nil if the host is down
}

func newSite(t *testing.T, seed uint64, hosts int) *site {
	s := &site{t: t, network: memnet.New(seed), random: rand.New(rand.NewPCG(seed, 0)), clusters: map[nodeauth.ClusterID]*nodeauth.Cluster{}}
	s.network.SetDelay(time.Millisecond, 150*time.Millisecond)
	for i := range hosts {
		s.hosts = append(s.hosts, &host{name: fmt.Sprint("host-", i+1), ip: fmt.Sprint("127.0.0.", i+1)})
		s.wipe(s.hosts[i])
	}
	t.Cleanup(func() {
		for _, h := range s.hosts {
			s.crash(h)
			h.store.Close()
		}
		<-time.After(time.Minute) // for packets in transit
	})
	return s
}

func (s *site) intN(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.random.IntN(n)
}

func (s *site) wipe(h *host) {
	if s.crash(h); h.store != nil {
		h.store.Close()
	}
	store, err := kv.Open(kv.Options{})
	if err != nil {
		s.t.Fatal(err)
	}
	h.id, h.store = fmt.Sprintf("%026d", s.intN(1<<30)), store
	s.mu.Lock()
	defer s.mu.Unlock()
	h.cluster = nil
}

func (s *site) crash(h *host) {
	if h.stop != nil {
		s.network.Host(h.ip).PowerOff()
		h.stop()
		h.stop = nil
	}
}

func (s *site) start(h *host) {
	if h.stop != nil {
		return
	}
	o := Options{
		Expect: 3, Secret: secret, ID: h.id, Name: h.name, Address: netip.MustParseAddrPort(h.ip + ":7946"), Insecure: true,
		Store: h.store, Dial: s.network.Host(h.ip).Dial, Logger: slog.New(slog.DiscardHandler),
	}
	for i := range s.hosts {
		o.Addresses = append(o.Addresses, fmt.Sprintf("127.0.0.%d:7946", i+1))
	}
	if s.change != nil {
		s.change(h, &o)
	}
	listener, err := s.network.Host(h.ip).Listen(7946)
	if err != nil {
		s.t.Fatal(err)
	}
	if h.running, err = New(o); err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { s.run(ctx, h, &Listener{Listener: listener}) })
	h.stop = func() {
		cancel()
		running.Wait()
	}
}

func (s *site) run(ctx context.Context, h *host, port *Listener) {
	if s.clusterOf(h) == nil {
		token, err := h.running.Meet(ctx, port)
		if err != nil || !sleep.For(ctx, time.Duration(s.intN(2000))*time.Millisecond) { // a slow disk
			return
		}
		s.enter(h, token)
	}
	h.running.Entered(s.clusterOf(h))
	stop, err := h.running.serve(port)
	if err != nil {
		s.t.Error(err)
		return
	}
	defer stop()
	h.running.Watch(ctx, func() int { return 1 })
}

// enter makes the host a member, and checks that no disk belongs to another cluster.
func (s *site) enter(h *host, token *nodeauth.Token) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if token != nil {
		h.cluster = s.clusters[token.Cluster]
		return
	}
	for _, other := range s.hosts {
		if other.cluster != nil {
			s.t.Errorf("%s founds a cluster, but %s is a member of one", h.name, other.name)
		}
	}
	h.cluster = newCluster(s.t)
	s.clusters[h.cluster.ID()] = h.cluster
}

func newCluster(t *testing.T) *nodeauth.Cluster {
	id, err := nodeauth.Bootstrap(nodeauth.Options{Node: strings.Repeat("0", 26)})
	if err != nil {
		t.Fatal(err)
	}
	return id.Cluster()
}

func (s *site) clusterOf(h *host) *nodeauth.Cluster {
	s.mu.Lock()
	defer s.mu.Unlock()
	return h.cluster
}

func (s *site) members() (n int) {
	for _, h := range s.hosts {
		if s.clusterOf(h) != nil {
			n++
		}
	}
	return n
}

// Whatever happens to the nodes, no cluster is founded while a disk belongs to another one. When the faults end, all nodes
// are in one cluster.
func TestNeverTwoClusters(t *testing.T) {
	seeds := uint64(15)
	if os.Getenv("GRAPEVINE_LONG") != "" {
		seeds = 300
	}
	for _, row := range []struct {
		name        string
		hosts       int
		dns, wiping bool
	}{
		{"a list", 3, false, true},
		{"a list of twice as many", 6, false, false},
		{"a name", 3, true, true},
		{"a name of five hosts", 5, true, false},
	} {
		for seed := range testseed.Each(t, seeds) {
			t.Run(fmt.Sprint(row.name, "/", seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newSite(t, seed, row.hosts)
					if row.dns {
						s.change = func(_ *host, o *Options) { o.Addresses, o.Lookup = []string{"nodes.test:7946"}, s.lookUpSome }
					}
					s.disturb(row.wiping)
					s.network.Heal()
					for _, h := range s.hosts {
						s.start(h)
					}
					for began := time.Now(); s.members() < row.hosts; <-time.After(time.Second) {
						if time.Since(began) > 5*time.Minute {
							t.Fatalf("%d of %d hosts are members; the first reports: %s", s.members(), row.hosts, s.hosts[0].running.Problem())
						}
					}
				})
			})
		}
	}
}

// lookUpSome is a DNS server that omits some hosts, and different ones each time.
func (s *site) lookUpSome(context.Context, string) (ips []string, _ error) {
	for i := range s.hosts {
		if s.intN(len(s.hosts)) > len(s.hosts)/2-1 {
			ips = append(ips, fmt.Sprint("127.0.0.", i+1))
		}
	}
	return append(ips, "::1"), nil
}

// disturb starts, crashes and partitions the hosts, and swaps their addresses, until all are members.
func (s *site) disturb(wiping bool) {
	for range 40 {
		h, other := s.hosts[s.intN(len(s.hosts))], s.hosts[s.intN(len(s.hosts))]
		switch fault := s.intN(12); {
		case fault == 0:
			s.crash(h)
		case fault == 1 && wiping:
			s.wipe(h)
		case fault == 2:
			s.crash(h)
			s.crash(other)
			h.ip, other.ip = other.ip, h.ip
		case fault == 3:
			var sides [2][]string
			for _, h := range s.hosts {
				side := s.intN(2)
				sides[side] = append(sides[side], h.ip)
			}
			s.network.Partition(sides[0], sides[1])
		case fault == 4:
			s.network.Heal()
			fallthrough
		case fault == 5:
			for _, h := range s.hosts {
				s.start(h)
			}
		default:
			s.start(h)
		}
		if <-time.After(time.Duration(s.intN(1200)) * time.Millisecond); s.members() == len(s.hosts) && !wiping {
			return
		}
	}
}

// A founder that is missing from DNS right after it has founded the cluster keeps the others from founding another one,
// also after their restart.
func TestPromiseOutlastsARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 4)
		founder, rest := s.hosts[0], s.hosts[1:]
		founder.cluster = newCluster(t)
		s.clusters[founder.cluster.ID()] = founder.cluster
		s.change = func(_ *host, o *Options) { o.Addresses = o.Addresses[1:] }
		s.start(rest[0])
		if a, err := rest[0].running.respond(request{From: node{founder.id, founder.name, founder.ip + ":7946"}, Promise: true}); err != nil || !a.Promised {
			t.Fatalf("%+v, %v", a, err)
		}
		s.crash(rest[0])
		for _, h := range rest {
			s.start(h)
		}
		<-time.After(time.Minute)
		if problem := rest[0].running.Problem(); s.members() != 1 || !strings.Contains(problem, `waiting for node "host-1" at 127.0.0.1:7946`) {
			t.Fatalf("%d members: %s", s.members(), problem)
		}
		s.start(founder)
		if <-time.After(time.Minute); s.members() != 4 {
			t.Errorf("%d members after the founder has returned", s.members())
		}
	})
}

// Another node at the founder's address proves that the founder has lost its disk only if no node can be missing from the list.
func TestAnotherNodeHasTheFoundersAddress(t *testing.T) {
	for byName, want := range map[bool]int{false: 3, true: 0} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 1, 3)
			if byName {
				s.change = func(_ *host, o *Options) { o.Addresses, o.Lookup = []string{"nodes.test:7946"}, s.lookUpSome }
			}
			s.start(s.hosts[0])
			founder := node{strings.Repeat("9", 26), "founder", s.hosts[1].ip + ":7946"}
			if a, err := s.hosts[0].running.respond(request{From: founder, Promise: true}); err != nil || !a.Promised {
				t.Fatalf("%+v, %v", a, err)
			}
			for _, h := range s.hosts {
				s.start(h)
			}
			<-time.After(time.Minute)
			if got := s.members(); got != want {
				t.Errorf("with a DNS name: %t: %d members, want %d", byName, got, want)
			}
		})
	}
}

// Each side of a partition has the expected number of nodes.
func TestHalvesWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 6)
		s.network.Partition([]string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}, []string{"127.0.0.4", "127.0.0.5", "127.0.0.6"})
		for _, h := range s.hosts {
			s.start(h)
		}
		if <-time.After(time.Minute); s.members() > 0 {
			t.Errorf("%d members", s.members())
		}
	})
}

func TestNodeSaysWhomItWaitsFor(t *testing.T) {
	for _, row := range []struct {
		want   string
		change func(third *host, o *Options) // nil: the third host is down
	}{
		{`2 of 3 nodes are there ("host-1", "host-2"); waiting for every address of --join to respond: 127.0.0.3:7946 (`, nil},
		{"127.0.0.3:7946 (it has another secret)", func(_ *host, o *Options) { o.Secret += "x" }},
		{"127.0.0.3:7946 (it has --bootstrap-expect 4)", func(_ *host, o *Options) { o.Expect = 4 }},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, 1, 3)
			s.start(s.hosts[0])
			s.start(s.hosts[1])
			if s.change = row.change; row.change != nil {
				s.start(s.hosts[2])
			}
			<-time.After(20 * time.Second)
			if problem := s.hosts[0].running.Problem(); s.members() > 0 || !strings.Contains(problem, row.want) {
				t.Errorf("%d members, and the problem %q; want %q", s.members(), problem, row.want)
			}
		})
	}
}

// Nodes that have each founded a cluster before they got the flag report each other, and a new node joins neither.
func TestTwoClustersAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1, 3)
		s.hosts[0].cluster, s.hosts[1].cluster = newCluster(t), newCluster(t)
		for _, h := range s.hosts {
			s.start(h)
			<-time.After(time.Second)
		}
		<-time.After(2 * watchEvery)
		silent := func(h *host) bool { return !strings.Contains(h.running.Problem(), "empty their data directories") }
		if s.members() != 2 || slices.ContainsFunc(s.hosts, silent) {
			t.Errorf("%d members; the problems are %q and %q", s.members(), s.hosts[0].running.Problem(), s.hosts[2].running.Problem())
		}
	})
}

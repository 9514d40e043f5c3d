package events

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/agent/events/webhook"
	"grapevine/internal/base/peer"
)

// simulation is a cluster of recorders in fake time. The first three nodes are voters, and node 0 is the first leader.
type simulation struct {
	t     *testing.T
	nodes []*node

	mu        sync.Mutex // guards the fields below, and those of the nodes
	leader    *node      // nil: none
	config    Config
	respond   func(url string) error // nil: each request is accepted
	received  []string               // the bodies of the accepted requests
	calls     int                    // between nodes
	anonymous bool                   // the nodes have no certificates
}

// node implements Cluster and Gateway.
type node struct {
	*simulation
	name, file, cluster string
	recorder            *Recorder
	stop                func()
	side                int // nodes on different sides can't reach each other
	dead, old, drained  bool
	deaf                bool // it reaches the others, but knows no leader
	listed              bool // gossip lists it as alive, even if it is dead
	problems            []Problem
	crashes             []Crash
	evidence            Evidence // for all subjects
}

func simulate(t *testing.T, size int, test func(*simulation)) {
	synctest.Test(t, func(t *testing.T) {
		s := &simulation{t: t, config: Config{RecoverAfter: 15 * time.Second, Webhooks: map[string]Webhook{"ops": {}}}}
		for i := range size {
			s.nodes = append(s.nodes, &node{simulation: s, name: fmt.Sprintf("n%03d", i), cluster: "c", evidence: Untried})
		}
		s.leader = s.nodes[0]
		for _, n := range s.nodes {
			n.start()
		}
		test(s)
	})
}

func (n *node) start() {
	crashes := func() []Crash { return locked(n, func() []Crash { return n.crashes }) }
	r := New(Options{ID: n.name, Name: n.name, Cluster: n, Gateway: n, Crashes: crashes, File: n.file, Logger: slog.New(slog.DiscardHandler)})
	n.change(0, func() { n.recorder, n.dead = r, false })
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { r.Run(ctx, context.Background()) })
	n.stop = func() {
		cancel()
		running.Wait()
	}
	n.t.Cleanup(n.stop)
}

func (n *node) kill() {
	n.change(0, func() { n.dead = true })
	n.stop()
}

// change calls f, and then lets time pass.
func (s *simulation) change(wait time.Duration, f func()) {
	s.mu.Lock()
	f()
	s.mu.Unlock()
	time.Sleep(wait)
	synctest.Wait()
}

// see sets the problems of all nodes, and then lets time pass.
func (s *simulation) see(wait time.Duration, problems ...Problem) {
	s.change(wait, func() {
		for _, n := range s.nodes {
			n.problems = problems
		}
	})
}

// take returns the bodies that were accepted since the last call.
func (s *simulation) take() (bodies []string) {
	s.change(0, func() { bodies, s.received = s.received, nil })
	return bodies
}

// want checks the kinds of the events that were accepted since the last call, and returns the events.
func (s *simulation) want(kinds string) (events []Event) {
	s.t.Helper()
	var got []string
	for _, body := range s.take() {
		var e Event
		if err := json.Unmarshal([]byte(body), &e); err != nil {
			s.t.Fatal(err)
		}
		events, got = append(events, e), append(got, string(e.Kind))
	}
	if !slices.Equal(got, strings.Fields(kinds)) {
		s.t.Fatalf("the webhook got %q, want %q", got, kinds)
	}
	return events
}

func (n *node) list() EventList {
	n.t.Helper()
	list, err := n.recorder.List(n.t.Context(), "")
	if err != nil {
		n.t.Fatal(err)
	}
	return list
}

// locked returns the result of f, which may read the simulation.
func locked[T any](n *node, f func() T) T {
	n.mu.Lock()
	defer n.mu.Unlock()
	return f()
}

func (n *node) reaches(other *node) bool {
	return other != nil && !n.dead && !other.dead && n.side == other.side
}

func (s *simulation) find(name string) *node {
	i, _ := slices.BinarySearchFunc(s.nodes, name, func(n *node, name string) int { return strings.Compare(n.name, name) })
	return s.nodes[i]
}

func (n *node) ID() string               { return locked(n, func() string { return n.cluster }) }
func (n *node) Reports(name string) bool { return locked(n, func() bool { return !n.find(name).old }) }

func (n *node) IsDrained(name string) bool {
	return locked(n, func() bool { return n.find(name).drained })
}
func (n *node) Config() Config { return locked(n, func() Config { return n.config }) }
func (n *node) Problems() []Problem {
	return slices.Clone(locked(n, func() []Problem { return n.problems }))
}
func (n *node) Removed(Event) bool        { return false }
func (n *node) Serves(Subject) bool       { return true }
func (n *node) Recovered(Subject) bool    { return true }
func (n *node) Decisions() []Event        { return nil }
func (n *node) Evidence(Problem) Evidence { return locked(n, func() Evidence { return n.evidence }) }

func (n *node) Leader() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.reaches(n.leader) || n.deaf {
		return ""
	}
	return n.leader.name
}

func (n *node) Members() (members []peer.Member) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for i, other := range n.nodes {
		members = append(members, peer.Member{ID: other.name, Name: other.name, Alive: n.reaches(other) || other.listed, Dead: !n.reaches(other) && !other.listed, Voter: i < 3})
	}
	return members
}

func (n *node) Call(_ context.Context, to peer.Member, request Request) (Response, error) {
	other := n.find(to.ID)
	n.mu.Lock()
	n.calls++
	recorder, reachable := other.recorder, n.reaches(other)
	caller := n.name
	if n.anonymous {
		caller = ""
	}
	n.mu.Unlock()
	if !reachable {
		return Response{}, errors.New("unreachable")
	}
	return throughJSON(n.t, recorder.Answer(caller, throughJSON(n.t, request))), nil
}

func throughJSON[T any](t *testing.T, in T) (out T) {
	data, err := json.Marshal(in)
	if err = errors.Join(err, json.Unmarshal(data, &out)); err != nil {
		t.Error(err)
	}
	return out
}

func (n *node) Send(_ context.Context, to webhook.Target, _ string, body []byte) error {
	if respond := locked(n, func() func(string) error { return n.respond }); respond != nil {
		if err := respond(to.URL); err != nil {
			return err
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.received = append(n.received, string(body))
	return nil
}

// failures returns problems of n destinations.
func failures(n int) (problems []Problem) {
	for i := range n {
		problems = append(problems, Problem{DestinationFailed, Subject{Cluster: "shop", Destination: fmt.Sprintf("d%04d", i)}, "status 503"})
	}
	return problems
}

var failure = failures(1)[0]

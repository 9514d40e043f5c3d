package agenttest_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/cluster"
	"grapevine/agent/membership"
	"grapevine/agent/nodeauth"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

const tooOldAlarm = "may ignore access rules"

// runsLevel restarts a node, which then reports a feature level. All simulated nodes have the same version.
func runsLevel(n *agenttest.Simulated, level int) {
	n.Stop()
	n.Change = func(o *cluster.Options) {
		o.Restart = func() (bool, int) { return false, level }
	}
	n.Start()
}

func TestOnlyThePreviousReleaseAndLaterOnesJoin(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, s *agenttest.Simulation) {
		refusal, refused := errors.AsType[*nodeauth.Refusal](joinAt(t, s, spec.MinLevel-1))
		if !refused || refusal.Reason != nodeauth.ReasonLevel {
			t.Fatalf("an older release: got %v, want a refusal", refusal)
		}
		testutil.Contains(t, refusal.Message, "version old", spec.PreviousRelease)
		if err := joinAt(t, s, spec.MinLevel); err != nil {
			t.Errorf("the previous release: %v", err)
		}
	})
}

// wantOnlyUrgentWrites checks that writer refuses an operator's value because of old, and accepts the other writes.
func wantOnlyUrgentWrites(t *testing.T, writer, old *agenttest.Simulated) {
	t.Helper()
	awaitAlarm(writer, tooOldAlarm, 10*time.Second)
	_, err := writer.Set("gateway/routes/new", respond("/new", "new"), 10*time.Second)
	if !errors.As(err, new(*membership.UpgradeError)) || !strings.Contains(err.Error(), "upgrade or stop node "+old.Name) {
		t.Errorf("a route: got %v, want that %s needs an upgrade", err, old.Name)
	}
	writer.MustSet("gateway/maintenance", `{"enabled":true}`)
	writer.MustSet("app/free", "1")
	if _, err := writer.Delete("gateway/routes/stored", 10*time.Second); err != nil {
		t.Errorf("a deletion: %v", err)
	}
}

func TestOlderMemberStopsOperatorsValues(t *testing.T) {
	for name, end := range map[string]func(*agenttest.Simulated){
		"until it is stopped":  (*agenttest.Simulated).Stop,
		"until it is upgraded": func(n *agenttest.Simulated) { runsLevel(n, spec.MinLevel) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
				leader, edge := s.Nodes[0], s.Nodes[1]
				leader.MustSet("gateway/routes/stored", respond("/stored", "stored"))
				runsLevel(edge, spec.MinLevel-1)
				wantOnlyUrgentWrites(t, leader, edge)
				end(edge)
				leader.Await("the end of the alarm", 10*time.Second, func() bool { return !hasAlarm(leader, tooOldAlarm) })
				leader.MustSet("gateway/routes/new", respond("/new", "new"))
			})
		})
	}
}

func TestOlderLeaderEndsOnlyAStartingNode(t *testing.T) {
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		leader, edge := s.Nodes[0], s.Nodes[1]
		leader.MustSet("gateway/routes/stored", respond("/stored", "stored"))
		edge.Await("the start", time.Minute, edge.Cluster.CaughtUp)
		runsLevel(leader, spec.MinLevel-1)
		s.AwaitLeader(time.Minute)
		wantOnlyUrgentWrites(t, edge, leader)
		if err, ended := edge.Ended(); ended {
			t.Fatalf("the running node has ended: %v", err)
		}

		edge.Stop()
		edge.Start()
		var err error
		edge.Await("the exit", time.Minute, func() (ended bool) {
			err, ended = edge.Ended()
			return ended
		})
		if !errors.As(err, new(*cluster.UnsupportedLeaderError)) || edge.Cluster.CaughtUp() {
			t.Fatalf("got %v, want an exit before the node is ready", err)
		}
		testutil.Contains(t, err.Error(), leader.Name, "upgrade all older nodes to release "+spec.PreviousRelease, "stop all nodes")
	})
}

// After a stop of all nodes, the store has the facts of their old processes, and here even the same version.
func TestStoredFactsOfALeaderDoNotEndANode(t *testing.T) {
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		leader, edge := s.Nodes[0], s.Nodes[1]
		edge.Await("the start", time.Minute, edge.Cluster.CaughtUp)
		runsLevel(leader, spec.MinLevel-1)
		awaitAlarm(edge, tooOldAlarm, time.Minute)
		edge.Stop()
		runsLevel(leader, spec.FeatureLevel)
		edge.Start()
		edge.Await("the start", time.Minute, edge.Cluster.CaughtUp)
		edge.MustSet("gateway/routes/new", respond("/new", "new"))
	})
}

func TestOlderReadOnlyEdgeCausesOnlyTheAlarm(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, s *agenttest.Simulation) {
		s.Grow(1, readOnlyEdge)
		leader := s.Nodes[0]
		runsLevel(s.Nodes[1], spec.MinLevel-1)
		awaitAlarm(leader, tooOldAlarm, 10*time.Second)
		leader.MustSet("gateway/routes/new", respond("/new", "new"))
	})
}

func TestUndoPassesBesideAnOlderMember(t *testing.T) {
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		leader := s.Nodes[0]
		const key = "gateway/routes/r"
		leader.MustSet(key, respond("/r", "good"))
		good := leader.Get(key)
		c := &rollouts{Simulation: s, t: t}
		c.unconfirmed(put(key, respond("/r", "bad")))
		runsLevel(s.Nodes[1], spec.MinLevel-1)
		awaitAlarm(leader, tooOldAlarm, 10*time.Second)
		leader.Await("the undo", 2*time.Minute, func() bool { return leader.Get(key) == good })
	})
}

// newerAuth is a value that the previous release can't read.
const newerAuth = `{"providers":{"a":{"authority":"https://10.9.0.1","audience":"newer-audience"}}}`

func init() { spec.PretendNewer[spec.Provider]("audience", "newer-audience") }

func TestNewValueWaitsForThePreviousRelease(t *testing.T) {
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		leader, edge := s.Nodes[0], s.Nodes[1]
		for _, old := range s.Nodes {
			runsLevel(old, spec.MinLevel)
			s.AwaitLeader(time.Minute)
			s.AwaitAll("the old level", time.Minute, func(n *agenttest.Simulated) bool {
				return strings.Contains(n.Get("gateway/nodes/"+old.ID), fmt.Sprintf(`"level":%d`, spec.MinLevel))
			})
			for _, writer := range s.Nodes {
				if _, err := writer.Set("gateway/config/auth", newerAuth, 10*time.Second); !errors.As(err, new(*membership.UpgradeError)) {
					t.Errorf("through %s beside %s: got %v, want that it needs an upgrade", writer.Name, old.Name, err)
				}
			}
			edge.MustSet("gateway/routes/new", respond("/new", old.Name))
			runsLevel(old, spec.FeatureLevel)
		}
		s.AwaitAll("the new level", time.Minute, func(n *agenttest.Simulated) bool { return n.Cluster.LowestLevel() == spec.FeatureLevel })
		leader.MustSet("gateway/config/auth", newerAuth)
	})
}

// A node that lacks the leader's facts, as after a start, sends it no value that needs a feature level.
func TestNewValueWaitsForTheLeadersLevel(t *testing.T) {
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		leader, edge := s.Nodes[0], s.Nodes[1]
		<-time.After(5 * time.Second)
		key := "gateway/nodes/" + leader.ID
		facts, own := leader.Get(key), ownKeys(t, leader)
		if err := own.Withdraw(kv.Key(key)); err != nil {
			t.Fatal(err)
		}
		edge.Await("no facts", 5*time.Second, func() bool { return edge.Get(key) == "" })
		edge.MustSet("gateway/routes/b", respond("/b", "b"))
		if _, err := edge.Set("gateway/config/auth", newerAuth, 10*time.Second); !errors.As(err, new(*membership.NotReadyError)) {
			t.Errorf("got %v, want that the node is not ready", err)
		}
		time.AfterFunc(time.Second, func() { _ = own.Put(kv.Key(key), []byte(facts)) })
		edge.MustSet("gateway/config/auth", newerAuth)
	})
}

// joinAt lets a new edge with a feature level ask for its certificate.
func joinAt(t *testing.T, s *agenttest.Simulation, level int) error {
	joining := nodeauth.Joining{Level: level, Version: "old", Token: s.Nodes[0].Token("edge"), Dial: s.Network.Host("10.0.0.99").Dial}
	_, _, err := nodeauth.Join(t.Context(), nodeauth.Options{Node: "01h00000000000000000000099"}, joining)
	return err
}

// forwardingRoute returns a route with a backend and further fields.
func forwardingRoute(path, fields string) string {
	return fmt.Sprintf(`{"path":%q,"backends":["http://10.9.0.1"]%s}`, path, fields)
}

func TestPreviousReleaseStaysOutOfAConfigurationThatItWouldIgnore(t *testing.T) {
	const key = "gateway/config/auth"
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		leader, edge := s.Nodes[0], s.Nodes[1]
		leader.MustSet("gateway/routes/admin", forwardingRoute("/admin/{**rest}", `,"ipAllowList":["10.0.0.0/8"]`))
		leader.MustSet("gateway/routes/export", forwardingRoute("/admin/export", ""))
		leader.MustSet(key, newerAuth)
		<-time.After(time.Second) // the gateway builds its table

		refusal, refused := errors.AsType[*nodeauth.Refusal](joinAt(t, s, spec.MinLevel))
		if !refused || refusal.Reason != nodeauth.ReasonLevel {
			t.Fatalf("got %v, want a refusal", refusal)
		}
		keys := fmt.Sprintf("feature level %d for %s, gateway/routes/export", spec.FeatureLevel, key)
		testutil.Contains(t, refusal.Message, keys+":", "upgrade this node")

		runsLevel(edge, spec.MinLevel)
		awaitAlarm(leader, keys+", so node "+edge.Name, 10*time.Second)
		if err := joinAt(t, s, spec.MinLevel); err != nil {
			t.Errorf("beside a member of the previous release: %v", err)
		}

		if _, err := leader.Delete(key, 10*time.Second); err != nil {
			t.Fatal(err)
		}
		awaitAlarm(leader, "for gateway/routes/export, so node "+edge.Name, 10*time.Second)
		leader.MustSet("gateway/routes/export", forwardingRoute("/admin/export/{**rest}", `,"ipAllowList":["10.0.0.0/8"]`))
		leader.Await("the end of the alarm", 10*time.Second, func() bool { return !hasAlarm(leader, tooOldAlarm) })
	})
}

package agenttest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/cluster"
	"grapevine/agent/membership"
	"grapevine/agent/service/revocationservice"
	"grapevine/gateway/auth/revocation"
	"grapevine/gateway/rollout"
	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

const fiveYears = 5 * 365 * 24 * time.Hour

// alarmAbout returns the node's first alarm that contains text, or "".
func alarmAbout(n *agenttest.Simulated, text string) string {
	alarms := n.Cluster.NodeState().Alarms
	if i := slices.IndexFunc(alarms, func(alarm string) bool { return strings.Contains(alarm, text) }); i >= 0 {
		return alarms[i]
	}
	return ""
}

func restartWithClock(n *agenttest.Simulated, offset time.Duration) {
	n.Stop()
	n.SetClock(offset)
	n.Start()
}

func awaitTrueTime(s *agenttest.Simulation) {
	s.AwaitAll("the true time", time.Minute, func(n *agenttest.Simulated) bool {
		return n.Cluster.KnowsTime() && time.Until(n.ClusterTime()).Abs() < time.Second
	})
}

func otherVoter(s *agenttest.Simulation) *agenttest.Simulated {
	leader := s.AwaitLeader(time.Minute)
	return s.Nodes[slices.IndexFunc(s.Nodes, func(n *agenttest.Simulated) bool { return n != leader && n.Role() == "voter" })]
}

func TestSkewIsReportedAndCorrected(t *testing.T) {
	simulate(t, 3, 2, func(t *testing.T, s *agenttest.Simulation) {
		leader, edge := s.AwaitLeader(time.Minute), s.Nodes[4]
		leader.SetClock(10 * time.Second)
		edge.SetClock(-20 * time.Minute)
		s.Nodes[3].SetClock(2 * time.Second)
		want := fmt.Sprintf("the clock of %s (10s ahead), %s (20m0s behind) differs", leader.Name, edge.Name)
		s.AwaitAll("the alarm", 15*time.Second, func(n *agenttest.Simulated) bool { return alarmAbout(n, want) != "" })
		awaitTrueTime(s)

		leader.SetClock(0)
		edge.SetClock(0)
		s.AwaitAll("no alarm", 15*time.Second, func(n *agenttest.Simulated) bool { return alarmAbout(n, "clock") == "" })
	})
}

func TestNodeKnowsTheTimeWhenItIsReady(t *testing.T) {
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		awaitTrueTime(s)
		for _, n := range []*agenttest.Simulated{otherVoter(s), s.Nodes[3]} {
			restartWithClock(n, 20*time.Minute)
			n.Await("its cluster's data", time.Minute, n.Cluster.CaughtUp)
			if off := time.Until(n.ClusterTime()); off.Abs() > time.Second {
				t.Errorf("%s is ready with a time that is off by %v", n.Name, off)
			}
		}
	})
}

func TestDelayIsNoSkew(t *testing.T) {
	simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
		leader, edge := s.AwaitLeader(time.Minute), s.Nodes[3]
		s.Network.SetDelay(300*time.Millisecond, 300*time.Millisecond)
		awaitTrueTime(s)
		s.Network.SetLink(leader.IP, edge.IP, memnet.Link{Delay: 4 * time.Second}) // like a full queue
		for range 30 {
			time.Sleep(time.Second)
			for _, n := range s.Nodes {
				if alarm, off := alarmAbout(n, "clock"), time.Until(n.ClusterTime()); alarm != "" || off != 0 {
					t.Fatalf("%s is off by %s, with the alarm %q", n.Name, off, alarm)
				}
			}
		}
	})
}

func TestRevocationWithASlowClock(t *testing.T) {
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		voter, edge := s.Nodes[0], s.Nodes[1]
		revoke := func() *httptest.ResponseRecorder {
			w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "http://localhost/v1/revocations", strings.NewReader(`{"subject":"ann"}`))
			r.Header.Set("Content-Type", "application/json")
			edge.AdminHandler().ServeHTTP(w, r)
			return w
		}
		restartWithClock(edge, -5*time.Minute)
		began := time.Now()
		var made revocationservice.NewRevocation
		if w := revoke(); json.Unmarshal(w.Body.Bytes(), &made) != nil || made.At.Before(began.Add(-time.Second)) || made.At.After(time.Now()) {
			t.Errorf("through a slow edge at %s: %d %s", began, w.Code, w.Body)
		}

		edge.SetClock(0)
		voter.SetClock(-5 * time.Minute)
		if w := revoke(); w.Code != 409 || !strings.Contains(w.Body.String(), "the clock of node-2 (5m0s ahead)") {
			t.Errorf("with a slow voter: %d %s, want clock_skew", w.Code, w.Body)
		} else if !strings.Contains(w.Body.String(), `"nothingWritten":false`) {
			t.Errorf("the revocation is stored, but the response is %s", w.Body)
		}
	})
}

func TestEdgesDoNotMoveTheTime(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 1, 3, func(t *testing.T, s *agenttest.Simulation) {
		for _, edge := range s.Nodes[1:] {
			restartWithClock(edge, 25*time.Minute)
		}
		time.Sleep(time.Minute)
		awaitTrueTime(s)
		if nodes, many := s.Nodes[0].Cluster.ClocksAhead(); !many || !strings.Contains(nodes, "node-4 (25m0s ahead)") {
			t.Errorf("ClocksAhead() = %q, %v, want the edges and true", nodes, many)
		}
	})
}

func TestMaintenanceLastsEquallyLongOnAllNodes(t *testing.T) {
	simulate(t, 1, 2, func(t *testing.T, s *agenttest.Simulation) {
		s.Nodes[0].MustSet(shopKey, respond("/shop", "open"))
		restartWithClock(s.Nodes[1], 30*time.Minute)
		restartWithClock(s.Nodes[2], -30*time.Minute)
		awaitTrueTime(s)
		until := s.Nodes[2].ClusterTime().Add(time.Minute).UTC().Format(time.RFC3339)
		s.Nodes[2].MustSet("gateway/maintenance", `{"enabled":true,"until":"`+until+`"}`)
		for _, want := range []string{"503", "open"} {
			time.Sleep(40 * time.Second)
			for _, n := range s.Nodes {
				if got := bodyOf(n, "/shop"); got != want {
					t.Errorf("%s responds with %q, want %q", n.Name, got, want)
				}
			}
		}
	})
}

func TestTokenOfANodeThatHasJustStartedWithASlowClock(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
		n := otherVoter(s)
		restartWithClock(n, -20*time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, token, err := n.Cluster.CreateToken(ctx, membership.TokenWish{Role: "edge", TTL: 10 * time.Minute})
		if left := time.Until(token.Expires); err != nil || left < 9*time.Minute || left > 10*time.Minute {
			t.Errorf("the token expires in %s (error %v), want 10m", left, err)
		}
	})
}

func TestNewLeaderWithAWrongClockKeepsTheDeadline(t *testing.T) {
	testutil.Slow(t)
	for _, offset := range []time.Duration{20 * time.Minute, -20 * time.Minute} {
		t.Run(offset.String(), func(t *testing.T) {
			withRollouts(t, func(t *testing.T, c *rollouts) {
				c.unconfirmed(put(shopKey, respond("/shop", "new")))
				began, leader := time.Now(), c.AwaitLeader(time.Minute)
				// The clocks of the other two voters are wrong in opposite directions, and one of them takes over.
				for _, n := range c.Nodes[:3] {
					if n != leader {
						restartWithClock(n, offset)
						offset = -offset
						awaitTrueTime(c.Simulation)
					}
				}
				c.AwaitLeader(time.Minute).Stop()
				time.Sleep(time.Until(began.Add(57 * time.Second)))
				c.want("new", nil, "")
				c.awaitEnd(5*time.Second, rollout.Reverted, "not confirmed")
			})
		})
	}
}

func TestWrongDateAtTheStart(t *testing.T) {
	testutil.Slow(t)
	for _, role := range []string{"voter", "edge"} {
		for _, offset := range []time.Duration{-fiveYears, fiveYears} {
			t.Run(role+" "+offset.String(), func(t *testing.T) {
				simulate(t, 3, 1, func(t *testing.T, s *agenttest.Simulation) {
					n := s.Nodes[3]
					if role == "voter" {
						n = otherVoter(s)
					}
					leader := s.AwaitLeader(time.Minute)
					restartWithClock(n, offset)
					n.Await("an alarm about the clock", time.Minute, func() bool { return alarmAbout(n, "according to this node's clock") != "" })
					leader.MustSet(shopKey, respond("/shop", "new"))
					time.Sleep(90 * time.Second)

					n.SetClock(0)
					s.AwaitEqual(time.Minute)
					awaitTrueTime(s)
					s.AwaitAll("no alarm", time.Minute, func(n *agenttest.Simulated) bool { return alarmAbout(n, "clock") == "" })
				})
			})
		}
	}
}

func TestSoleVoterWithAWrongDateDeletesNothing(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		voter, edge := s.Nodes[0], s.Nodes[1]
		entry := revocation.Entry{Subject: "ann", At: time.Now(), Expires: time.Now().Add(720 * time.Hour)}
		if _, err := voter.Cluster.Propose(t.Context(), kv.Txn{Then: []kv.Op{entry.Put(entry.Key(""))}}); err != nil {
			t.Fatal(err)
		}
		awaitTrueTime(s)
		voter.SetClock(fiveYears)
		edge.Await("an alarm", 15*time.Second, func() bool { return alarmAbout(edge, "1825 days behind") != "" })
		if off := time.Until(edge.ClusterTime()); off.Abs() > time.Second {
			t.Errorf("the edge's time is off by %s", off)
		}
		restartWithClock(voter, fiveYears)
		time.Sleep(11 * time.Minute)

		voter.SetClock(0)
		voter.MustSet(shopKey, respond("/shop", "new"))
		s.AwaitEqual(time.Minute)
		if edge.Get(string(entry.Key(""))) == "" {
			t.Error("the revocation was deleted")
		}
	})
}

func TestLostAddressRaisesAnAlarm(t *testing.T) {
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		n := s.Nodes[1]
		var address atomic.Value
		n.Change = func(o *cluster.Options) {
			o.Port.Local = func() ([]netip.Addr, error) { return []netip.Addr{netip.MustParseAddr(address.Load().(string))}, nil }
		}
		for _, step := range []struct {
			name, address  string
			restart, alarm bool
		}{
			{"at the start", n.IP, true, false},
			{"lost", "10.0.9.9", false, true},
			{"restored", n.IP, false, false},
			{"behind NAT", "192.168.0.2", true, false},
		} {
			address.Store(step.address)
			if step.restart {
				n.Stop()
				n.Start()
			}
			if alarm := alarmAbout(n, "no longer has the address "+n.IP); (alarm != "") != step.alarm {
				t.Errorf("%s: alarm %q, want one: %v", step.name, alarm, step.alarm)
			}
		}
	})
}

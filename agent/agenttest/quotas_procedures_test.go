package agenttest_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/api"
	"grapevine/agent/service/consumerservice"
	"grapevine/agent/snapshot"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

func (s *market) saveSnapshot(n *agenttest.Simulated) []byte {
	s.t.Helper()
	w := httptest.NewRecorder()
	n.AdminHandler().ServeHTTP(w, httptest.NewRequest("GET", "/v1/snapshot", nil))
	if w.Code != 200 {
		s.t.Fatalf("snapshot of %s: %d %s", n.Name, w.Code, w.Body)
	}
	return w.Body.Bytes()
}

func (s *market) restore(n *agenttest.Simulated, data []byte, query string) (result api.Restored) {
	s.t.Helper()
	w, r := httptest.NewRecorder(), httptest.NewRequest("PUT", "/v1/snapshot?include=consumers"+query, bytes.NewReader(data))
	r.Header.Set("Content-Type", "application/octet-stream")
	n.AdminHandler().ServeHTTP(w, r)
	if err := json.Unmarshal(w.Body.Bytes(), &result); err != nil || w.Code != 200 {
		s.t.Fatalf("restore on %s: %d %s", n.Name, w.Code, w.Body)
	}
	return result
}

func TestSnapshotsHaveTheCounts(t *testing.T) {
	var saved []byte
	var sold map[sale]int64
	simulate(t, 1, 1, func(t *testing.T, simulation *agenttest.Simulation) {
		s := openMarket(t, simulation, 100, "ann")
		for _, n := range s.Nodes {
			s.send(n, "ann", 3)
		}
		s.awaitExact()
		sold = maps.Clone(s.admitted)
		plain := s.Add().Joins(s.Nodes[0].Token("edge"))
		plain.NoGateway = true
		plain.Start().Await("the other nodes", time.Minute, func() bool { return plain.Alive() == 3 && plain.Get("gateway/routes/api") != "" })
		saved = s.saveSnapshot(plain)
		plain.Stop()

		s.send(s.Nodes[1], "ann", 2)
		s.awaitExact()
		if s.restore(s.Nodes[0], saved, "").Counts {
			t.Error("the cluster is said to lack counts of its own snapshot")
		}
		s.awaitExact()
	})
	simulate(t, 1, 1, func(t *testing.T, simulation *agenttest.Simulation) {
		s := openMarket(t, simulation, 100, "ann")
		s.send(s.Nodes[1], "ann", 4)
		s.restore(s.Nodes[0], saved, "&prefix=gateway")
		if !s.restore(s.Nodes[0], saved, "&dryRun=1").Counts {
			t.Error("a dry run doesn't announce the counts")
		}
		s.awaitExact()
		for key, n := range sold {
			s.admitted[key] += n
		}
		for range 2 {
			s.restore(s.Nodes[0], saved, "")
			if got := s.counted(s.Nodes[1]); !maps.Equal(got, s.admitted) {
				t.Errorf("after the restore: %v, want %v", got, s.admitted)
			}
		}
	})
}

func TestCopiedCountsHideNoRequest(t *testing.T) {
	testutil.Slow(t)
	for name, files := range map[string][]string{"counts": {"quotas"}, "with the mark": {"quotas", "quotas.complete"}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, 1, func(t *testing.T, simulation *agenttest.Simulation) {
				s := openMarket(t, simulation, 100, "ann")
				sellApart := func() {
					s.Partition(s.Nodes[1])
					for _, n := range s.Nodes {
						s.send(n.Start(), "ann", 5)
					}
					s.Network.Heal()
					s.awaitExact()
				}
				stopAll := func() {
					for _, n := range s.Nodes {
						n.Stop()
					}
				}
				stopAll()
				sellApart()
				stopAll()
				backup := map[string][]byte{}
				for _, file := range files {
					backup[file], _ = os.ReadFile(s.Nodes[0].File(file))
				}
				sellApart()
				stopAll()
				for _, target := range s.Nodes { // first its own older file, then another node's
					for file, data := range backup {
						if err := errors.Join(os.Remove(target.File(file)), os.WriteFile(target.File(file), data, 0o600)); err != nil {
							t.Fatal(err)
						}
					}
					sellApart()
					stopAll()
				}
			})
		})
	}
}

func TestExportNamesWhatItLacks(t *testing.T) {
	simulate(t, 3, 0, func(t *testing.T, simulation *agenttest.Simulation) {
		s := openMarket(t, simulation, 100, "ann")
		a, b := s.Nodes[0], s.Nodes[1]
		lacking := func() []string {
			var list consumerservice.UsageList
			s.call(a, "GET", "/v1/usage", &list)
			return list.Incomplete
		}
		wantNamed := func(when string) {
			t.Helper()
			saved, err := snapshot.Scan(bytes.NewReader(s.saveSnapshot(a)), func(kv.Entry) error { return nil })
			if got := lacking(); !slices.Equal(got, []string{b.Name}) || err != nil || saved.IncompleteCounts != b.Name {
				t.Errorf("%s: the export lacks %q, and the snapshot %q, %v", when, got, saved.IncompleteCounts, err)
			}
		}
		if got := lacking(); got != nil {
			t.Errorf("a whole cluster lacks %q", got)
		}
		s.Network.Block(b.IP, a.IP)
		s.send(b, "ann", 3)
		wantNamed("with a broken link")
		s.Partition(b)
		s.send(b, "ann", 3)
		a.Await("the partition", time.Minute, func() bool { return a.Alive() == 2 })
		wantNamed("in a partition")
		s.Network.Heal()
		a.Await("a complete export", 5*time.Minute, func() bool { return lacking() == nil })
		if got := s.counted(a); !maps.Equal(got, s.admitted) {
			t.Errorf("the complete export has %v, want %v", got, s.admitted)
		}
	})
}

func TestReadOnlyEdgeBillsWhatItHasSaved(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, simulation *agenttest.Simulation) {
		simulation.Grow(1, readOnlyEdge)
		s := openMarket(t, simulation, 100, "ann")
		edge := s.Nodes[1]
		s.Partition(edge)
		for range 3 {
			s.send(edge, "ann", 2)
			time.Sleep(10 * time.Second)
			s.crashAndForget(edge)
			edge.Start()
		}
		s.Network.Heal()
		s.awaitExact()
	})
}

func TestOldDateAtTheStartIsBilledRightly(t *testing.T) {
	testutil.Slow(t)
	const day = 24 * time.Hour
	for name, row := range map[string]struct {
		node            int
		offset          time.Duration
		isNew, restarts bool // isNew: it has saved no counts
	}{
		"edge":                    {node: 1, offset: -400 * day},
		"edge in the last month":  {node: 1, offset: -20 * day, isNew: true},
		"edge without counts":     {node: 1, offset: -400 * day, isNew: true},
		"edge that restarts":      {node: 1, offset: -400 * day, restarts: true},
		"edge in the future":      {node: 1, offset: 400 * day},
		"only voter":              {offset: -400 * day},
		"only voter with restart": {offset: -400 * day, restarts: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, 1, func(t *testing.T, simulation *agenttest.Simulation) {
				s := openMarket(t, simulation, 100, "ann")
				n, before := s.Nodes[row.node], 5
				if row.isNew {
					before = 0
				}
				s.send(n, "ann", before)
				n.Stop()
				n.SetClock(row.offset)
				s.send(n.Start(), "ann", 20)
				time.Sleep(time.Minute)
				alarms := strings.Join(n.Gateway.Usage().Quotas.Alarms().Sentences(""), "\n")
				if strings.Contains(alarms, "set the clock") != (row.offset < 0 && !row.isNew) {
					t.Errorf("got the alarms %q", alarms)
				}
				if row.restarts {
					n.Stop()
				}
				n.SetClock(0)
				if row.restarts {
					n.Start()
				}
				s.admitted = map[sale]int64{{"ann", "2000-01"}: int64(before + 20)}
				s.awaitExact()
			})
		})
	}
}

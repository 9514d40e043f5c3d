package agenttest_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/api"
	"grapevine/agent/cluster"
	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/agent/service/rolloutservice"
	"grapevine/gateway/rollout"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

// breakDisk gives a node a fault, which outlasts restarts.
func breakDisk(t *testing.T, n *agenttest.Simulated, fault diskFault) *faultyDisk {
	d := &faultyDisk{fault: fault}
	d.attach(n.Store)
	n.Change = func(o *cluster.Options) { d.attach(o.Store) }
	t.Cleanup(d.close)
	return d
}

func votingFollowers(s *agenttest.Simulation) []*agenttest.Simulated {
	leader := s.AwaitLeader(time.Minute)
	return slices.DeleteFunc(slices.Clone(s.Nodes[:3]), func(n *agenttest.Simulated) bool { return n == leader })
}

// writeToAll writes through a node, and waits until all running nodes serve that.
func writeToAll(s *agenttest.Simulation, through *agenttest.Simulated, key string) (rev kv.Rev) {
	through.Await("a write of "+key, time.Minute, func() bool {
		var err error
		rev, err = through.Set(key, "1", 10*time.Second)
		return err == nil
	})
	s.AwaitAll(key, time.Minute, func(n *agenttest.Simulated) bool { return n.Gateway.Table().Rev().Compare(rev) >= 0 })
	return rev
}

func awaitSoundVoters(s *agenttest.Simulation, voters int) {
	s.AwaitAll("all voters and no alarm", 3*time.Minute, func(n *agenttest.Simulated) bool {
		state := n.Cluster.NodeState()
		return state.Reachable == voters && state.Leader != "" && len(state.Alarms)+len(n.Alarms()) == 0
	})
}

func hasDiskAlarm(n *agenttest.Simulated) bool {
	return strings.Contains(fmt.Sprint(n.Alarms()), "can't write to its disk")
}

func expectArchivedLogs(t *testing.T, n *agenttest.Simulated, want int) {
	t.Helper()
	if got, err := filepath.Glob(n.File("raft.old-*")); err != nil || len(got) != want {
		t.Errorf("%s has %d archived logs, want %d (%v)", n.Name, len(got), want, err)
	}
}

// flipBitIn changes each occurrence of a text in place, so that a running node sees it too.
func flipBitIn(t *testing.T, path, text string) {
	t.Helper()
	data := readDiskFile(t, path)
	if !bytes.Contains(data, []byte(text)) {
		t.Fatalf("%s lacks %q", path, text)
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for at := bytes.Index(data, []byte(text)); at >= 0; at = bytes.Index(data, []byte(text)) {
		data[at] ^= 1
		if _, err := file.WriteAt(data[at:at+1], int64(at)); err != nil {
			t.Fatal(err)
		}
	}
}

func mustRecover(t *testing.T, n *agenttest.Simulated) {
	t.Helper()
	n.Await("an alarm that asks for a recovery", time.Minute, func() bool { return asksForRecovery(n) })
	if _, err := n.Cluster.Recover(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func beginUnstoredMaintenance(t *testing.T, n *agenttest.Simulated) {
	t.Helper()
	w, request := httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, "/v1/maintenance?local=1", strings.NewReader(`{"enabled":true}`))
	request.Header.Set("Content-Type", "application/json")
	n.AdminHandler().ServeHTTP(w, request)
	if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), "won't survive a restart") {
		t.Errorf("%s responds with %d: %s", n.Name, w.Code, w.Body)
	}
	if len(n.Gateway.Table().Maintenance()) != 1 {
		t.Errorf("%s is not under maintenance", n.Name)
	}
}

// A wait for a mutex stops fake time, so this test takes real time.
func TestNodeFollowsWhileItsDiskHangs(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	for _, role := range []string{"leader", "follower", "edge"} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			s := agenttest.NewSimulationInRealTime(t)
			s.Grow(3, "voter")
			s.AwaitVoters(3)
			s.Grow(1, "edge")
			n := map[string]*agenttest.Simulated{"leader": s.AwaitLeader(time.Minute), "follower": votingFollowers(s)[0], "edge": s.Nodes[3]}[role]
			healthy := s.Nodes[(slices.Index(s.Nodes, n)+1)%3]
			announce(t, n, "before", `{"address":"http://127.0.0.1:1"}`)
			healthy.Await("its first announcement", time.Minute, func() bool { return instanceState(healthy, "before") == "active" })

			released := make(chan struct{})
			release := sync.OnceFunc(func() { close(released) })
			defer release()
			n.Store.Disk().SetHook(func(_ string, commit func() error) error {
				<-released
				return commit()
			})
			writeToAll(s, healthy, "app/first")
			n.Await("the alarm", time.Minute, func() bool { return hasDiskAlarm(n) })
			rev := writeToAll(s, healthy, "app/second")
			announce(t, n, "during", `{"address":"http://127.0.0.1:1"}`)
			healthy.Await("its next announcement", time.Minute, func() bool { return instanceState(healthy, "during") == "active" })
			beginUnstoredMaintenance(t, n)

			release()
			awaitSoundVoters(s, 3)
			n.Await("the writes in its file", time.Minute, func() bool {
				stored, err := storedCopy(t, n)
				return err == nil && stored.View().Rev().Compare(rev) >= 0
			})
			expectArchivedLogs(t, n, 0)
		})
	}
}

func TestCanaryAvoidsAFailingDisk(t *testing.T) {
	simulate(t, 1, 2, func(t *testing.T, s *agenttest.Simulation) {
		leader, sick := s.Nodes[0], s.Nodes[1]
		time.Sleep(10 * time.Second)
		disk := breakDisk(t, sick, diskFault{file: allFiles, times: lasting})
		leader.MustSet("app/x", "1")
		sick.Await("the alarm", time.Minute, func() bool { return hasDiskAlarm(sick) })
		isChosen := func() bool {
			nodes, _, _, err := leader.Rollouts().Choose(t.Context(), rolloutservice.Selection{Percent: 60}, nil)
			if err != nil {
				t.Fatal(err)
			}
			return rollout.Includes(nodes, sick.ID)
		}
		if isChosen() {
			t.Error("the node with the failing disk was chosen")
		}
		disk.set(diskFault{})
		sick.Await("its part in a canary", time.Minute, isChosen)
	})
}

// Commands exit with 6 for this error, and agent maintenance suggests --local.
func TestOnlyVoterWithAFailedDiskHasNoQuorum(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, s *agenttest.Simulation) {
		n := s.Nodes[0]
		time.Sleep(10 * time.Second)
		disk := breakDisk(t, n, diskFault{file: allFiles, times: lasting})
		defer disk.set(diskFault{})
		n.Await("a refusal that names the disk", 5*time.Minute, func() bool {
			_, err := n.Set("app/x", "1", 10*time.Second)
			return errors.As(err, new(*membership.NoQuorumError)) && strings.Contains(err.Error(), "the disk has stopped Raft")
		})
	})
}

func TestDiskGetsWhatItHasMissed(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, s *agenttest.Simulation) {
		n := s.Nodes[0]
		time.Sleep(10 * time.Second)
		disk := breakDisk(t, n, diskFault{file: allFiles, times: lasting})
		beginUnstoredMaintenance(t, n)
		announce(t, n, "meanwhile", `{"address":"http://127.0.0.1:1"}`)
		time.Sleep(time.Minute)
		if !hasDiskAlarm(n) {
			t.Errorf("the alarms are %q", n.Alarms())
		}
		disk.set(diskFault{})
		time.Sleep(30 * time.Second)
		if !bytes.Contains(readDiskFile(t, n.File(storeFile)), []byte(instances+"meanwhile")) {
			t.Error("the announcement was not stored")
		}
		disk.set(diskFault{file: allFiles, times: lasting}) // so that closing the store saves nothing
		n.Crash()
		if len(n.Start().Gateway.Table().Maintenance()) != 1 {
			t.Error("the maintenance was not stored")
		}
	})
}

func TestDiskHasNewLogAfterFailedSync(t *testing.T) {
	simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
		n := votingFollowers(s)[0]
		disk := breakDisk(t, n, diskFault{file: logFile, late: true, times: 1})
		writeToAll(s, n, "app/first")
		awaitSoundVoters(s, 3)
		votingFollowers(s)[1].Crash()
		writeToAll(s, n, "app/second") // it needs n's log
		if disk.failures() != 1 || disk.reusedFile() != "" {
			t.Errorf("after %d failures, %q was written again", disk.failures(), disk.reusedFile())
		}
		expectArchivedLogs(t, n, 0)
	})
}

func TestDiskWithLogThatCannotBeOpened(t *testing.T) {
	simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
		n := votingFollowers(s)[0]
		n.Stop()
		path := n.File(logFile)
		if err := errors.Join(os.Rename(path, path+".away"), os.Mkdir(path, 0o700)); err != nil {
			t.Fatal(err)
		}
		writeToAll(s, n.Start(), "app/first")
		if alarms := fmt.Sprint(n.Cluster.NodeState().Alarms); !strings.Contains(alarms, path) {
			t.Errorf("the alarms are %s", alarms)
		}
		if err := errors.Join(os.Remove(path), os.Rename(path+".away", path)); err != nil {
			t.Fatal(err)
		}
		awaitSoundVoters(s, 3)
		expectArchivedLogs(t, n, 0)
	})
}

func TestWrongChecksumAtTheStart(t *testing.T) {
	testutil.Extended(t)
	for name, fault := range map[string]diskFault{
		"working disk":  {},
		"failing store": {file: storeFile, times: lasting},
		"failing log":   {file: logFile, times: lasting},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
				n := votingFollowers(s)[0]
				writeToAll(s, n, "app/damaged")
				n.Stop()
				flipBitIn(t, n.File(logFile), "app/damaged")
				disk := breakDisk(t, n, fault)
				writeToAll(s, n.Start(), "app/later")
				time.Sleep(10 * time.Second)
				disk.set(diskFault{})
				awaitSoundVoters(s, 3)
				expectArchivedLogs(t, n, 1)
			})
		})
	}
}

// restartWithSnapshots lets a node take a snapshot within seconds after each write.
func restartWithSnapshots(n *agenttest.Simulated) {
	n.Stop()
	n.Change = func(o *cluster.Options) {
		o.Timing = consensus.Timing{SnapshotInterval: time.Second, SnapshotEntries: 1}
	}
	n.Start()
}

func TestWrongChecksumBelowTheSnapshot(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, s *agenttest.Simulation) {
		n := s.Nodes[0]
		restartWithSnapshots(n)
		writeToAll(s, n, "app/damaged")
		writeToAll(s, n, "app/later")
		time.Sleep(5 * time.Second)
		n.Stop()
		flipBitIn(t, n.File(logFile), "app/damaged")
		writeToAll(s, n.Start(), "app/last")
		expectArchivedLogs(t, n, 0)
	})
}

func TestWrongChecksumInNeededSnapshot(t *testing.T) {
	simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
		n := votingFollowers(s)[0]
		writeToAll(s, n, "app/damaged")
		restartWithSnapshots(n)
		old := readDiskFile(t, n.File(storeFile))
		writeToAll(s, n, "app/later")
		time.Sleep(15 * time.Second)
		n.Stop()
		snapshots, err := filepath.Glob(n.File("raft/snapshots/*.snap"))
		if err := errors.Join(err, os.WriteFile(n.File(storeFile), old, 0o600)); err != nil {
			t.Fatal(err)
		}
		flipBitIn(t, snapshots[len(snapshots)-1], "app/damaged")
		writeToAll(s, n.Start(), "app/last")
		awaitSoundVoters(s, 3)
	})
}

func TestWrongChecksumOnRunningVoters(t *testing.T) {
	testutil.Extended(t)
	for name, damaged := range map[string]int{"the others have a quorum": 1, "one other is left": 2, "all": 3} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 3, 0, func(t *testing.T, s *agenttest.Simulation) {
				first := s.Nodes[0]
				writeToAll(s, first, "app/damaged")
				for _, n := range s.Nodes[:damaged] {
					flipBitIn(t, n.File(logFile), "app/damaged")
					breakDisk(t, n, diskFault{file: logFile, times: 1}) // the node then reads its log again
				}
				_, _ = first.Set("app/trigger", "1", 10*time.Second) // it may lack a quorum
				time.Sleep(30 * time.Second)
				s.AwaitMembers(3)
				if damaged > 1 {
					for _, n := range s.Nodes {
						expectArchivedLogs(t, n, 0)
					}
					mustRecover(t, first)
				}
				awaitSoundVoters(s, 3)
				writeToAll(s, first, "app/later")
				expectArchivedLogs(t, first, 1)
				s.AwaitAll("the damaged entry's key", time.Minute, func(n *agenttest.Simulated) bool { return n.Get("app/damaged") == "1" })
			})
		})
	}
}

func TestWrongChecksumOnSoleVoter(t *testing.T) {
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		n := s.Nodes[0]
		writeToAll(s, n, "app/damaged")
		n.Stop()
		flipBitIn(t, n.File(logFile), "app/damaged")
		n.Start().Stop() // the alarm outlasts a restart
		mustRecover(t, n.Start())
		writeToAll(s, n, "app/later")
		awaitSoundVoters(s, 1)
		if n.Get("app/damaged") != "1" {
			t.Error("an acknowledged write is lost")
		}
	})
}

func TestDiskErrorsTellWhetherAWriteMayAppear(t *testing.T) {
	for _, fault := range []diskFault{{file: storeFile}, {file: storeFile, late: true}, {file: logFile}, {file: logFile, late: true}} {
		t.Run(fmt.Sprint(fault), func(t *testing.T) {
			simulate(t, 1, 0, func(t *testing.T, s *agenttest.Simulation) {
				n := s.Nodes[0]
				time.Sleep(10 * time.Second)
				fault.times = lasting
				disk := breakDisk(t, n, fault)
				var refused []string
				for _, key := range []string{"app/first", "app/second", "app/third"} {
					_, err := n.Set(key, "1", 10*time.Second)
					if err == nil {
						t.Errorf("%s is acknowledged", key)
					} else if !errors.As(err, new(*membership.UnknownOutcomeError)) {
						refused = append(refused, key)
					}
				}
				n.Crash()
				disk.set(diskFault{})
				writeToAll(s, n.Start(), "app/later")
				if len(refused) == 0 || slices.ContainsFunc(refused, func(key string) bool { return n.Get(key) != "" }) {
					t.Errorf("want refused writes, of which none appears; got %q", refused)
				}
			})
		})
	}
}

func TestDiskErrorWithoutRaftTellsWhetherAWriteMayAppear(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, s *agenttest.Simulation) {
		store, err := kv.Open(kv.Options{Path: filepath.Join(t.TempDir(), storeFile)})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		store.Disk().SetHook(func(_ string, commit func() error) error { return errors.Join(commit(), syscall.EIO) })
		handler := api.New(api.Options{
			Store: store, Log: consensus.NewSingle(store, nil), Gateway: s.Nodes[0].Gateway, Logger: slog.New(slog.DiscardHandler),
			Node: func() api.Node { return api.Node{} },
		}).Handler(operation.Socket)
		for _, want := range []bool{false, true} { // only the first write reaches the file
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequest(http.MethodPut, "/v1/kv/app/x", strings.NewReader("1")))
			var got adminResponse
			if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || got.Code != "read_only" || got.NothingWritten != want {
				t.Errorf("got %s, want nothingWritten %t", w.Body, want)
			}
		}
	})
}

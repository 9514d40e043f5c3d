package agenttest_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/membership"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

// A drift shows during steady writes, whether or not they change the hash. Writes alone are no drift.
func TestDriftDuringWrites(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 1, 2, func(t *testing.T, s *agenttest.Simulation) {
		leader, odd := s.Nodes[0], s.Nodes[2]
		writes := 0
		// write writes for six seconds, and then checks the drift after each of ten more writes.
		write := func(key string, pause time.Duration, want ...string) {
			t.Helper()
			for began, checks := time.Now(), 0; checks < 10; writes++ {
				leader.MustSet(key, respond("/w", fmt.Sprint(writes)))
				if time.Sleep(pause); time.Since(began) < 6*time.Second {
					continue
				}
				checks++
				var got []string
				for _, m := range slices.DeleteFunc(leader.Cluster.Members(), func(m membership.Member) bool { return !m.Drifted }) {
					got = append(got, m.Node)
				}
				if !slices.Equal(got, want) {
					t.Fatalf("%s every %v: %q have drifted, want %q", key, pause, got, want)
				}
			}
		}
		useFile := func(n *agenttest.Simulated, text string) {
			file, err := spec.ParseFiles(spec.Input{Name: "a.yaml", Data: []byte(text)})
			if err == nil {
				err = n.Gateway.SetStatic(file)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		const local = `clusters: {local: {destinations: {a: "http://127.0.0.1:1"}}}`
		write("gateway/routes/w", 100*time.Millisecond)
		useFile(leader, local)
		useFile(s.Nodes[1], local)
		leader.MustSet("gateway/routes/d", `{"path":"/d","cluster":"local"}`)
		write("gateway/routes/w", 100*time.Millisecond, odd.Name)
		write("app/x", time.Second, odd.Name)
		useFile(odd, local)
		write("gateway/routes/w", 100*time.Millisecond)
	})
}

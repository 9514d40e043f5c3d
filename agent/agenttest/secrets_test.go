package agenttest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// setSecret writes a secret as the API of a node does.
func setSecret(t *testing.T, n *agenttest.Simulated, name, secret string) {
	t.Helper()
	key := "gateway/secrets/" + name
	sealed, err := n.Secrets.Seal(key, []byte(secret))
	if err != nil {
		t.Fatalf("%s: %v", n.Name, err)
	}
	n.MustSet(key, string(spec.Encode(&spec.Secret{Value: spec.Sealed(sealed)})))
}

// secretOf returns a secret as a node decrypts it, or the text of the error.
func secretOf(n *agenttest.Simulated, name string) string {
	key := "gateway/secrets/" + name
	entry, _ := n.Store.View().Get(kv.Key(key))
	d, err := spec.DecodeStored(key, entry.Value)
	if err != nil {
		return err.Error()
	}
	secret, err := n.Secrets.Open(key, string(d.Value.(*spec.Secret).Value))
	if err != nil {
		return err.Error()
	}
	return string(secret)
}

// All nodes can read the secrets after two rotations of the gossip key: a node that was down during both, a node
// that joined later, and a node that starts alone from its disk.
func TestSecretsOutliveRotation(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 2, func(t *testing.T, s *agenttest.Simulation) {
		writer, down := s.Nodes[4], s.Nodes[3]
		const secrets = 40
		large := strings.Repeat("x", 50_000) // so that all secrets together need more than one transaction
		for i := range secrets {
			setSecret(t, writer, fmt.Sprint(i), fmt.Sprint(i)+large)
		}
		s.AwaitEqual(10 * time.Second)
		down.Crash()
		s.Nodes[0].Await("it is dead", time.Minute, func() bool { return s.Nodes[0].Alive() == 4 })
		if got := secretOf(down, "7"); got != "7"+large {
			t.Errorf("on its own: %.80s", got)
		}
		for generation := uint64(1); generation <= 2; generation++ {
			rotate(t, s.Nodes[1], 30*time.Second)
			wantOneKey(t, s.Nodes[1], generation, 4, 10*time.Second)
		}
		down.Start()
		s.Grow(1, "edge")
		s.AwaitAll("six members", time.Minute, func(n *agenttest.Simulated) bool { return n.Alive() == 6 })
		s.AwaitEqual(10 * time.Second)
		wantOneKey(t, s.Nodes[1], 2, 6, 30*time.Second)
		for _, n := range s.Nodes {
			for i := range secrets {
				if got := secretOf(n, fmt.Sprint(i)); got != fmt.Sprint(i)+large {
					t.Errorf("%s: secret %d: %.80s", n.Name, i, got)
				}
			}
		}
	})
}

package nodeauth_test

import (
	"encoding/hex"
	"encoding/pem"
	"testing"
	"time"

	"grapevine/agent/nodeauth"
	"grapevine/internal/testing/testutil"
)

func TestInspectTellsWhatIsThere(t *testing.T) {
	inBubble(t, func(t *testing.T, n *testNetwork) {
		voter, edge := n.cluster()
		cluster := voter.id.Cluster()
		ca, err := nodeauth.Inspect(cluster.Certificate())
		if err != nil || ca.Kind != "ca" || ca.Cluster != cluster.ID().String() || ca.Fingerprint != cluster.Fingerprint().String() ||
			len(ca.VoterKey) != 64 || ca.NotAfter.Year() != 9999 {
			t.Errorf("CA %+v, %v", ca, err)
		}
		key := edge.id.Self().Key
		block, _ := pem.Decode(edge.id.CertificatePEM())
		c, err := nodeauth.Inspect(block.Bytes)
		if err != nil {
			t.Fatal(err)
		}
		if c.Kind != "node" || c.Node != nodeID(2) || c.Role != nodeauth.Edge || c.Cluster != ca.Cluster ||
			c.Key != hex.EncodeToString(key[:]) || !c.NotAfter.Equal(edge.id.Expires()) || !c.NotBefore.Equal(time.Now().Add(-time.Hour)) {
			t.Errorf("node %+v", c)
		}
		_, err = nodeauth.Inspect([]byte("hello"))
		testutil.ErrorContains(t, err, "certificate")
	})
}

func TestTokenRecordExpires(t *testing.T) {
	record := nodeauth.TokenRecord{Expires: time.Now().Add(time.Minute)}
	if got := record.State(time.Now()); got != nodeauth.TokenLive {
		t.Errorf("before its end: got %v, want %v", got, nodeauth.TokenLive)
	}
	if got := record.State(record.Expires.Add(time.Second)); got != nodeauth.TokenExpired {
		t.Errorf("after its end: got %v, want %v", got, nodeauth.TokenExpired)
	}
}

package identity

import (
	"testing"

	"grapevine/gateway/spec"
)

func TestFoundedAtLevel(t *testing.T) {
	a, err := newAuthority()
	if err != nil {
		t.Fatal(err)
	}
	if got := a.cluster.FoundedAtLevel(); got != spec.FeatureLevel {
		t.Errorf("a new cluster: got %d", got)
	}
	a.cluster.ca.Subject.OrganizationalUnit = nil
	if got := a.cluster.FoundedAtLevel(); got != 0 {
		t.Errorf("a cluster of an earlier release: got %d", got)
	}
}

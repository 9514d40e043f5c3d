package plan

import (
	"slices"
	"testing"

	"grapevine/gateway/spec"
	"grapevine/kv"
)

// planOfPolicies returns the plan of an empty store, and a file with rate limits of these names.
func planOfPolicies(t *testing.T, limit int, names ...string) *Plan {
	t.Helper()
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	file := &spec.File{Policies: map[string]*spec.Policy{}}
	for _, name := range names {
		file.Policies[name] = &spec.Policy{Limit: limit}
	}
	return New(nil, file, store.View(), Environment{})
}

func TestSinceAnUnrelatedPlanYieldsAllRemovedKeys(t *testing.T) {
	var removed []string
	for c := range planOfPolicies(t, 1, "a").Since(planOfPolicies(t, 1, "a", "b", "c")) {
		if c.Now == nil {
			removed = append(removed, IDOf(c.Key))
		}
	}
	if want := []string{"b", "c"}; !slices.Equal(removed, want) {
		t.Errorf("got the removed keys %v, want %v", removed, want)
	}
}

func TestHashCoversThePoliciesOfTheFile(t *testing.T) {
	hash := planOfPolicies(t, 1, "a").Hash()
	if same := planOfPolicies(t, 1, "a").Hash(); same != hash {
		t.Errorf("equal files have the hashes %s and %s", hash, same)
	}
	if planOfPolicies(t, 2, "a").Hash() == hash {
		t.Errorf("files with different limits both have the hash %s", hash)
	}
}

func TestEmptyStoreHasNoSecrets(t *testing.T) {
	if planOfPolicies(t, 1).HasSecrets() {
		t.Error("HasSecrets is true, so each new key of the cluster would rebuild the table")
	}
}

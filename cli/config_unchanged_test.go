package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/agent/api"
	"grapevine/agent/operation"
	"grapevine/agent/service/rolloutservice"
)

func TestNothingToWriteIsConfirmed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "f.yaml")
	if err := os.WriteFile(file, []byte("routes: {a: {path: /a, cluster: a}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := newPrepared(t, map[string]any{
		"GET /v1/kv":     api.Listing{Entries: []api.Envelope{{Key: "gateway/routes/a", Value: []byte(`{"cluster":"a","path":"/a"}`)}}},
		"GET /v1/canary": rolloutservice.RolloutStatus{Rev: "1.7", Applied: &operation.Applied{Nodes: 1, Of: 2, Missing: []string{"late"}}},
	})
	for line, want := range map[string]struct {
		exit    int
		current bool
	}{
		"apply -f FILE":                      {0, true},
		"apply -f FILE --wait all":           {9, true},
		"apply -f FILE --wait 50%":           {0, true},
		"apply -f FILE --wait all --dry-run": {0, true},
		"diff -f FILE":                       {0, false},
		"diff -f FILE --check":               {0, true},
		"delete -r app --yes":                {4, true},
		"rollback 3 --wait all":              {9, false}, // the agent itself catches up
	} {
		r, asked := s.call("config " + strings.Replace(line, "FILE", file, 1))
		if r.exit != want.exit || strings.Contains(asked[0], "linearizable") != want.current {
			t.Errorf("%s: got %+v after %q, want %+v", line, r, asked, want)
		}
	}
}

func TestValidateSaysThatItReadsOnlyFiles(t *testing.T) {
	for fields, want := range map[string]bool{
		"respond: {}, limits: {rate: public}":  true,
		"cluster: shared":                      true,
		"respond: {}, auth: {provider: staff}": true,
		"respond: {}, timeout: soon":           false,
	} {
		r := call("routes: {a: {path: /a, "+fields+"}}", "config", "validate", "-f", "-")
		if r.exit != 3 || strings.Contains(r.stderr, "--check") != want {
			t.Errorf("%s: got %+v", fields, r)
		}
	}
}

package cli

import (
	"os"
	"path/filepath"
	"testing"

	"grapevine/internal/testing/testutil"
)

// An unset variable in a template must not admit every role.
func TestAnnounceFileWithAnEmptyClaim(t *testing.T) {
	name := filepath.Join(t.TempDir(), "announce.yaml")
	text := "announce: {routeId: a, path: /a, address: 'http://127.0.0.1:1', requireAuth: true, claims: [{type: role, value: ''}]}"
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	_, _, err := announceFile(name)
	testutil.ErrorContains(t, err, "claims[0].value", "is empty")
}

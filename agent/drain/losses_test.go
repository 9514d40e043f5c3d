package drain

import (
	"strings"
	"testing"

	"grapevine/internal/testing/testutil"
)

func TestRefusalSaysHowToTakeABackendOutOfUse(t *testing.T) {
	got := refusalOf([]loss{{nameOf(backendOnHost, "site"), "a backend runs here"}}, nil)
	testutil.Contains(t, got, "gateway/clusters/ID destinations.NAME.status=draining", "gateway/routes/ID 'backends=[", "--accept backend_on_host:site")

	if got := refusalOf([]loss{{quorumLost, "too few voters"}}, nil); strings.Contains(got, "backend") {
		t.Errorf("without a backend: got %q", got)
	}
}

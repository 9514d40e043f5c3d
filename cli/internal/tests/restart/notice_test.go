//go:build linux

package restart

import (
	"strings"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
)

func TestNoticeLastsTheWholeGrace(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	const grace = 9 * time.Second
	n := startAlone(t, "--grace", grace.String())
	began := time.Now()
	said := n.try("restart").want(t, 0)
	if took := time.Since(began); took < grace {
		t.Errorf("idle connections had at most %v, want %v", took, grace)
	}
	if strings.Contains(said, "warning") {
		t.Errorf("no limit applies, but the command says: %s", said)
	}
}

func TestWarningAboutHTTP3(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	startAlone(t, "--http3", "127.0.0.1:0").try("restart").want(t, 0, "warning: requests over HTTP/3", "--stop-timeout")
}

//go:build linux

package restart

import (
	"strings"
	"testing"

	"grapevine/internal/testing/testutil"
)

// A restart is refused until the node has told its supervisor that it has started.
func TestNodeThatHasLeftStartsAndRestarts(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	n := startAlone(t)
	_, token, _ := strings.Cut(n.cli("token", "join"), "gvt1.")
	startAlone(t, "--node", "other", "--join", "gvt1."+strings.Fields(token)[0])
	n.await("leaving", func(said string) bool { return strings.Contains(said, "has left") }, "leave")
	awaitCleanExit(t, n.pid())

	n.run()
	n.awaitOutput("has left", "status")
	awaitCleanExit(t, n.restart())
	n.try("status", "--ready").want(t, 1, "it has left its cluster", "--join", "A new cluster from what is left")
	testutil.Contains(t, n.plain().fetch("GET", "/health/ready"), "503 ")
	testutil.Contains(t, n.plain().fetch("GET", "/file"), "200 file")
}

//go:build linux

package restart

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	"grapevine/agent/api"
	"grapevine/internal/testing/testutil"
)

// numberAfter returns the number that follows a label at the beginning of a line.
func numberAfter(t *testing.T, text, label string) (number float64) {
	t.Helper()
	_, rest, _ := strings.Cut(text, "\n"+label)
	_, err := fmt.Sscan(rest, &number)
	must(t, err)
	return number
}

func residentMiB(t *testing.T, pid int) float64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	must(t, err)
	return numberAfter(t, string(status), "RssAnon:") / 1024
}

func (n *node) status() (s api.Status) {
	must(n.t, json.Unmarshal([]byte(n.cli("status", "-o", "json")), &s))
	return s
}

func (n *node) collectorLimit() float64 {
	metrics := newClient(n.t, "http://"+n.status().Listeners["admin"], false).fetch("GET", "/metrics")
	return numberAfter(n.t, metrics, "go_gc_gomemlimit_bytes ")
}

func TestBothProcessesShareTheMemory(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	const cachedMiB = 64
	n, b := startAlone(t, "--cache-size", "256MiB"), newBackend(t, "127.0.0.1")
	b.route(n, "app")
	page := make([]byte, 256<<10)
	pages := serve(t, "127.0.0.1", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Cache-Control", "public, max-age=3600")
		w.Write(page)
	}))
	n.set("routes/pages", "path=/pages/{**rest},cache=on,backends="+pages)
	c := n.plain()
	for i := range cachedMiB << 20 / len(page) {
		c.fetch("GET", fmt.Sprint("/pages/", i))
	}
	if got := residentMiB(t, n.pid()); got < cachedMiB {
		t.Fatalf("with a filled cache, the process has only %.0f MiB", got)
	}
	stream := b.open(c, "app", "websocket")
	whole, reported := n.collectorLimit(), n.status().MemoryBytes

	old := n.restart()
	testutil.Eventually(t, "the old process returns its cache", func() bool { return residentMiB(t, old) < cachedMiB })
	testutil.Eventually(t, "a lower limit", func() bool { return n.collectorLimit() < whole })
	if got := n.status().MemoryBytes; got != reported {
		t.Errorf("memoryBytes is %d, and was %d", got, reported)
	}

	stream.finish()
	awaitCleanExit(t, old)
	testutil.Eventually(t, "the whole limit", func() bool { return n.collectorLimit() == whole })
}

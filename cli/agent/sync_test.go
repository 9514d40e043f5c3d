package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"grapevine/internal/testing/testutil"
)

// strace returns a command that runs the agent under strace. It skips the test if that is not possible.
func strace(t *testing.T, dir string, options ...string) *exec.Cmd {
	t.Helper()
	path := testutil.Tool(t, "strace")
	if out, err := exec.Command(path, "-o", "/dev/null", "true").CombinedOutput(); err != nil {
		testutil.Missing(t, "strace does not work here: %v %s", err, out)
	}
	args := append([]string{"-f", "-y", "-qq"}, options...)
	args = append(args, agentBinary(t), "run", "--data-dir", dir, "--http", "127.0.0.1:0", "--admin", "127.0.0.1:0")
	return exec.Command(path, args...)
}

// The system calls show that the log is synced before each response to a write.
func TestRepliesFollowTheSync(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	trace := filepath.Join(t.TempDir(), "trace")
	p := startCommand(t, dir, strace(t, dir, "-s", "64", "-e", "trace=fdatasync,fsync,write", "-o", trace))
	const writes = 100
	for i := range writes {
		p.must("PUT", "/v1/kv/app/x", fmt.Sprint(i))
	}
	p.kill()
	replies := countSyncedReplies(t, trace)
	if replies < writes {
		t.Errorf("the trace has %d responses that follow a sync; want %d", replies, writes)
	}
}

var (
	syncBegins = regexp.MustCompile(`^(\d+) +f(?:data)?sync\(\d+<[^>]*raft\.db>(?:\)\s+= 0| <unfinished)`)
	syncEnds   = regexp.MustCompile(`^(\d+) +<\.\.\. f(?:data)?sync resumed>\)\s+= 0`)
	reply      = regexp.MustCompile(`^\d+ +write\(\d+<(?:UNIX|socket|TCP)[^"]*"HTTP/1\.1 200`)
)

// countSyncedReplies counts the 200 responses in a trace that follow a completed sync of the log.
func countSyncedReplies(t *testing.T, trace string) (replies int) {
	t.Helper()
	file, err := os.Open(trace)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	syncing, synced := map[string]bool{}, false
	for lines := bufio.NewScanner(file); lines.Scan(); {
		line := lines.Text()
		if m := syncBegins.FindStringSubmatch(line); m != nil {
			syncing[m[1]] = true
			synced = synced || !strings.HasSuffix(m[0], "<unfinished")
		} else if m := syncEnds.FindStringSubmatch(line); m != nil && syncing[m[1]] {
			synced = true
		} else if reply.MatchString(line) && synced {
			replies, synced = replies+1, false
		}
	}
	return replies
}

// If the disk fails to sync, the write is not acknowledged and not visible. Reads and the proxy continue, and
// earlier acknowledged writes exist after a restart.
func TestFailingSyncIsNotAcknowledged(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	dir := t.TempDir()
	p := startAgent(t, dir)
	p.must("PUT", "/v1/kv/app/x", "before")
	p.stop()

	// Opening the store syncs a few times. Only later syncs fail.
	p = startCommand(t, dir, strace(t, dir, "-e", "trace=fdatasync", "-e", "inject=fdatasync:error=EIO:when=1+", "-o", "/dev/null"))
	before := p.awaitStatus().Rev
	for range 2 { // the first failure makes the store read-only, which must refuse the second write too
		code, body, err := p.api("PUT", "/v1/kv/app/x", "after")
		if err != nil || code < 500 || !strings.Contains(body, "store is read-only") {
			t.Errorf("write with a failed sync: %d %s %v; want a refusal", code, body, err)
		}
	}
	if got := p.must("GET", "/v1/kv/app/x", ""); got != "before" {
		t.Errorf("the refused write is visible: %s", got)
	}
	if after := p.awaitStatus().Rev; after != before {
		t.Errorf("revision %s became %s", before, after)
	}
	p.kill()

	p = startAgent(t, dir)
	if got := p.must("GET", "/v1/kv/app/x", ""); got != "before" && got != "after" {
		t.Errorf("after the restart: %s", got)
	}
	p.must("PUT", "/v1/kv/app/x", "later")
}

//go:build !portable

package main

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"
)

// The disks of a cluster become full. First the leader's disk, so that another node becomes the leader. When all
// disks are full, only deletes are accepted, even one that is larger than the remaining space. It frees space for new
// writes. The short forms of this test are in kv, kv/consensus and agent/agenttest.
func TestFullDisks(t *testing.T) {
	if !long {
		t.Skip("takes a minute; runs with GRAPEVINE_LONG")
	}
	var nodes []*clusterNode
	for i, megabytes := range []int{200, 260, 260} {
		flags := []string{"--gossip", "127.0.0.1:0"}
		if i > 0 {
			flags = append(flags, "--join", nodes[0].token("voter"))
		}
		nodes = append(nodes, startNode(t, fmt.Sprint("node-", i+1), smallDisk(t, megabytes), flags...))
	}
	for _, n := range nodes {
		n.await("all voters", func(s clusterStatus) bool { return s.Voters == 3 && s.Alive == 3 && s.Leader != "" })
	}
	first := nodes[0]
	written := 0
	for deadline := time.Now().Add(startTimeout); ; {
		code, body := first.put(fmt.Sprint("app/", written), valueBytes)
		refused := code == http.StatusInsufficientStorage && strings.Contains(body, "disk_full")
		if refused && allFull(nodes) { // else the leader hands over to a node with space
			break
		}
		if done(code) {
			written++
		} else if !refused {
			t.Logf("write %d: %d %s", written, code, body)
		}
		if time.Now().After(deadline) {
			t.Fatalf("after %d writes the disks are not full", written)
		}
	}
	awaitLeader(t, nodes)
	// It may lead again by now, if it had free space for a moment when the next leader's disk became full.
	if !strings.Contains(first.output.String(), "the disk is full, so the leadership was transferred") {
		t.Error("the node with the smallest disk has not transferred the leadership")
	}
	var deletes []string
	for i := range written {
		deletes = append(deletes, fmt.Sprintf(`{"delete":{"key":"app/%d"}}`, i))
	}
	first.must("POST", "/v1/txn?wait=none", `{"then":[`+strings.Join(deletes[:written/2], ",")+`]}`)
	first.must("POST", "/v1/txn?wait=none", `{"then":[`+strings.Join(deletes[written/2:], ",")+`]}`)
	for _, n := range nodes {
		var free uint64
		for deadline := time.After(startTimeout); free < 100<<20; {
			var disk syscall.Statfs_t
			if err := syscall.Statfs(n.dir, &disk); err != nil {
				t.Fatal(err)
			}
			free = disk.Bavail * uint64(disk.Bsize)
			select {
			case <-deadline:
				t.Fatalf("%s has %d MB free after everything was deleted", n.name, free>>20)
			case <-time.After(50 * time.Millisecond):
			}
		}
	}
	if code, body := first.put("app/again", valueBytes); !done(code) {
		t.Errorf("write after the deletes: %d %s", code, body)
	}
}

// allFull reports whether every node raises an alarm about its disk.
func allFull(nodes []*clusterNode) bool {
	for _, n := range nodes {
		if !strings.Contains(n.must("GET", "/v1/status", ""), "this node's disk is full") {
			return false
		}
	}
	return true
}

// smallDisk returns a directory on a tmpfs of the given size.
func smallDisk(t *testing.T, megabytes int) string {
	t.Helper()
	mount := testutil.SmallDisk(t, fmt.Sprintf("size=%dm", megabytes))
	dir := filepath.Join(mount, "data")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	return dir
}

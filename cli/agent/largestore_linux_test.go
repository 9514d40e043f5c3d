//go:build !portable

package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// data is how many bytes of values TestMemoryForTheStore writes.
const data = 500 << 20

// A node allocates at most twice the memory of its data, also while it joins, while another node joins, and when it starts.
// Pages of its files in the page cache don't count, although they are resident while the files are mapped: the kernel frees
// them when it needs memory. The parts of this test have short tests in agent and kv.
func TestMemoryForTheStore(t *testing.T) {
	if !long {
		t.Skip("writes 500 MB; runs with GRAPEVINE_LONG")
	}
	founder := startNode(t, "founder", t.TempDir(), "--gossip", "127.0.0.1:0")
	founder.fill("app/", data)
	within := func(n *clusterNode, when string) {
		t.Helper()
		peak := n.allocatedMemory()
		t.Logf("%s, %s: %d MB of memory for %d MB of data; at most %d MB were resident", n.name, when, peak>>20, data>>20, n.peakMemory()>>20)
		if peak > 2*data {
			t.Errorf("%s, %s: the maximum was %d MB of memory for %d MB of data", n.name, when, peak>>20, data>>20)
		}
	}
	within(founder, "filled")
	joined := startNode(t, "joined", t.TempDir(), "--gossip", "127.0.0.1:0", "--join", founder.token("voter"))
	joined.awaitKeys(founder.keys())
	within(joined, "joining")
	within(founder, "while another node joins")
	for _, n := range []*clusterNode{joined, founder} {
		keys := n.keys()
		n.kill()
		n.process = startNode(t, n.name, n.dir, "--gossip", n.gossip).process
		n.awaitKeys(keys)
		within(n, "started again")
	}
}

// With 400 MB of memory, the store refuses writes before the process takes more than that, and the process starts again.
// The short form of this test is in agent.
func TestLimitOfTheStoreInTime(t *testing.T) {
	if !long {
		t.Skip("writes 100 MB; runs with GRAPEVINE_LONG")
	}
	const memory, limit = 400 << 20, "100MB"
	t.Setenv("GOMEMLIMIT", fmt.Sprint(memory*9/10))
	n := startNode(t, "small", t.TempDir(), "--max-store-size", limit)
	code, body := http.StatusOK, ""
	for i := 0; done(code); i++ {
		if i > 1000 {
			t.Fatal("no write was refused")
		}
		code, body = n.put(fmt.Sprint("app/", i), valueBytes)
	}
	if code != http.StatusInsufficientStorage || !strings.Contains(body, "store_full") {
		t.Errorf("write beyond the limit: %d %s", code, body)
	}
	for range 2 {
		if peak := n.peakMemory(); peak > memory {
			t.Errorf("the process used %d MB of memory", peak>>20)
		}
		keys := n.keys()
		n.kill()
		n.process = startNode(t, n.name, n.dir, "--max-store-size", limit).process
		n.awaitKeys(keys)
	}
	n.must("DELETE", "/v1/kv/app/0", "")
}

// valueBytes is the size of the values that fill a store. The largest possible value has 262,144 bytes.
const valueBytes = 250_000

// put writes a value of the given size.
func (n *clusterNode) put(key string, size int) (code int, body string) {
	n.t.Helper()
	code, body, err := n.api("PUT", "/v1/kv/"+key+"?wait=none", `"`+strings.Repeat("x", size-2)+`"`)
	if err != nil {
		n.t.Fatal(err)
	}
	return code, body
}

// fill writes values with the given total size.
func (n *clusterNode) fill(prefix string, bytes int) {
	n.t.Helper()
	for i := range bytes / valueBytes {
		if code, body := n.put(prefix+strconv.Itoa(i), valueBytes); !done(code) {
			n.t.Fatalf("value %d: %d %s", i, code, body)
		}
	}
}

func (n *clusterNode) keys() int {
	n.t.Helper()
	var s struct{ Keys int }
	if err := json.Unmarshal([]byte(n.must("GET", "/v1/status", "")), &s); err != nil {
		n.t.Fatal(err)
	}
	return s.Keys
}

func (n *clusterNode) awaitKeys(want int) {
	n.t.Helper()
	for deadline := time.After(startTimeout); n.keys() < want; {
		select {
		case <-deadline:
			n.t.Fatalf("%s has %d of %d keys", n.name, n.keys(), want)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// allocatedMemory returns the largest number of bytes that the Go runtime of the process has had from the system.
func (p *process) allocatedMemory() int {
	p.t.Helper()
	_, rest, _ := strings.Cut(p.must("GET", "/metrics", ""), "\ngo_memstats_sys_bytes ")
	number, _, _ := strings.Cut(rest, "\n")
	bytes, err := strconv.ParseFloat(number, 64)
	if err != nil {
		p.t.Fatal(err)
	}
	return int(bytes)
}

// peakMemory returns the largest number of bytes that the process has had in memory, with pages of mapped files.
func (p *process) peakMemory() int {
	p.t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	if err != nil {
		p.t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	kilobytes, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
	peak, err := strconv.Atoi(kilobytes)
	if err != nil {
		p.t.Fatal(err)
	}
	return peak << 10
}

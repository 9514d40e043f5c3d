package agenttest_test

import (
	"errors"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/kv"
)

const (
	storeFile = "kv.db"
	logFile   = "raft/raft.db"
	allFiles  = ".db"
	lasting   = -1
)

// diskFault says which commits fail. With the zero value, none does.
type diskFault struct {
	file  string // a part of the path
	late  bool   // the error comes after the real commit, so the file has the change
	skips int    // how many commits succeed first
	times int    // how many fail then, or lasting
}

// faultyDisk fails the commits of one node. It is safe for concurrent use.
type faultyDisk struct {
	mu       sync.Mutex // guards all below
	fault    diskFault
	failed   int
	doubtful map[string]doubtfulFile // by path, since the node's start
	reused   string
}

// doubtfulFile is a file whose sync has failed.
type doubtfulFile struct {
	handle *os.File // keeps a new file from getting its inode
	synced []byte   // its content before
}

func (f doubtfulFile) isAt(path string) bool {
	return f.handle != nil && kv.CheckPlace(path, f.handle) == nil
}

// attach must be called for each start of the node.
func (d *faultyDisk) attach(store *kv.Store) {
	d.close()
	store.Disk().SetHook(d.commit)
}

func (d *faultyDisk) close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, f := range d.doubtful {
		f.handle.Close()
	}
	d.doubtful = map[string]doubtfulFile{}
}

func (d *faultyDisk) set(fault diskFault) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fault = fault
}

func (d *faultyDisk) commit(path string, commit func() error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.doubtful[path].isAt(path) && !isStoreDraft(path) {
		d.reused = path
	}
	if d.fault.times == 0 || !strings.Contains(path, d.fault.file) {
		return commit()
	}
	if d.fault.skips > 0 {
		d.fault.skips--
		return commit()
	}
	d.fault.times--
	d.failed++
	err := d.distrust(path)
	if d.fault.late {
		err = errors.Join(err, commit())
	}
	return errors.Join(syscall.EIO, err)
}

// isStoreDraft reports whether a commit is for the new file that will replace the store at path.
func isStoreDraft(path string) bool {
	_, err := os.Stat(path + ".next")
	return err == nil
}

func (d *faultyDisk) distrust(path string) (err error) {
	f := d.doubtful[path]
	if f.isAt(path) {
		return nil
	}
	f.handle.Close() // it may be nil
	if f.synced, err = os.ReadFile(path); err != nil {
		return err
	}
	f.handle, err = os.Open(path)
	d.doubtful[path] = f
	return err
}

// synced returns the content of a file that would certainly survive a power cut.
func (d *faultyDisk) synced(path string) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	if f := d.doubtful[path]; f.isAt(path) {
		return f.synced
	}
	data, _ := os.ReadFile(path) // a missing file has nothing
	return data
}

func (d *faultyDisk) failures() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.failed
}

// reusedFile returns the path of a file that got a commit after a failed one, or "".
func (d *faultyDisk) reusedFile() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.reused
}

func readDiskFile(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// storedCopy returns a closed store with what the node's next start would read.
func storedCopy(t *testing.T, n *agenttest.Simulated) (*kv.Store, error) {
	t.Helper()
	path := n.File("copy")
	if err := os.WriteFile(path, readDiskFile(t, n.File(storeFile)), 0o600); err != nil {
		t.Fatal(err)
	}
	defer os.Remove(path)
	store, err := kv.Open(kv.Options{Path: path})
	if err != nil {
		return nil, err
	}
	return store, store.Close()
}

// Package diskwatch writes files durably, and notices that a node's disk fails or hangs.
// See docs/design/replication.md#failing-and-hanging-disks.
package diskwatch

import (
	"cmp"
	"errors"
	"strings"
	"sync"
	"syscall"
)

// ErrHangs means that an operation has not returned in time. It may still succeed.
var ErrHangs = errors.New("the disk does not respond")

// ErrUnsynced marks the write that has made a store read-only. Unlike later ones, it may be in the file.
var ErrUnsynced = errors.New("this write may appear if the node restarts before its disk works again")

// File is one of the files whose errors a Disk records.
type File int

// The store's file and Raft's log.
const (
	Store File = iota
	Log
)

// Hook lets tests fail or delay the commit of a transaction to the file at path. If it doesn't call commit, the transaction
// is rolled back.
type Hook func(path string, commit func() error) error

// Disk is the health of the disk below a store and its Raft log. No method but Commit waits for the disk. The zero value is
// ready for use.
type Disk struct {
	Watchdog

	mu     sync.Mutex // guards the fields below
	failed [Log + 1]error
	hook   Hook
}

// SetHook replaces the hook. nil removes it.
//
//unused:keep the tests of other packages inject faults with it
func (d *Disk) SetHook(hook Hook) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.hook = hook
}

// Transaction is a write transaction of bbolt.
type Transaction interface {
	Commit() error
	Rollback() error
}

// Commit commits a transaction under the watchdog.
func (d *Disk) Commit(path string, tx Transaction) error {
	defer d.Enter()()
	d.mu.Lock()
	hook := d.hook
	d.mu.Unlock()
	if hook == nil {
		return tx.Commit()
	}
	defer func() { _ = tx.Rollback() }() // does nothing after a commit
	return hook(path, tx.Commit)
}

// Report records why a file can't be written, or with nil that it can. A full disk is not recorded: it has its own alarm.
func (d *Disk) Report(file File, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.failed[file] = err
	if err != nil && IsFull(err) {
		d.failed[file] = nil
	}
}

// Problem returns ErrHangs, a reported error, or nil if the disk works.
func (d *Disk) Problem() error {
	if d.Hangs() {
		return ErrHangs
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return cmp.Or(d.failed[:]...)
}

// IsFull reports whether a write has failed for lack of space. It also searches the text, because bbolt does not wrap the
// errors from growing its file.
func IsFull(err error) bool {
	for _, full := range []syscall.Errno{syscall.ENOSPC, syscall.EDQUOT} {
		if errors.Is(err, full) || strings.Contains(err.Error(), full.Error()) {
			return true
		}
	}
	return false
}

package consensus

import (
	"errors"
	"fmt"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// After a disk error, raft is restarted after firstPause. The pause doubles with each attempt, up to longPause,
// and is reset once an instance has run for calmAfter.
const (
	firstPause = time.Second
	longPause  = 10 * time.Second
	calmAfter  = 5 * time.Second
)

// spaceToStart is how many bytes must be free before raft is restarted after an error. Otherwise it might stop
// again at the next entries.
const spaceToStart = 2 * maxAppendBytes

// keep restarts raft when it can't continue, until Shutdown.
func (r *Raft) keep() {
	pause := sleep.Backoff{Least: firstPause, Most: longPause}
	for {
		select {
		case b := <-r.broken:
			if r.renew(b, pause) {
				pause.Next()
			}
		case <-time.After(calmAfter):
			if r.instance() != nil {
				r.setProblem(nil)
				pause.Reset()
			}
		case <-r.quit:
			return
		}
	}
}

// renew replaces an instance that can't continue. failed reports whether the reason was an error, such as a disk
// failure.
func (r *Raft) renew(b broken, pause sleep.Backoff) (failed bool) {
	r.swap.lock()
	defer r.swap.unlock()
	if r.instance() != b.instance || r.isClosed() {
		return false
	}
	r.stop()
	if errors.Is(b.why, errSnapshotTaken) {
		r.log.Info("raft is restarted", "why", b.why)
		if b.why = r.reopen(); b.why == nil {
			return false
		}
	}
	r.fail(b.why)
	if isPermanent(b.why) {
		return true
	}
	for {
		select {
		case <-time.After(pause.Next()):
		case <-r.quit:
			return true
		}
		err := r.o.Room(spaceToStart)
		if err == nil {
			err = r.reopen()
		}
		if errors.Is(err, kv.ErrDiskFull) {
			r.freeSpace()
		}
		if err == nil {
			return true
		}
		r.setProblem(fmt.Errorf("%w (after a retry: %w)", b.why, err))
		if errors.Is(err, ErrRejoin) {
			return true
		}
	}
}

// freeSpace frees disk space while raft is stopped, as trim does while it runs. The next attempt to restart raft
// shows whether it was enough.
func (r *Raft) freeSpace() {
	if r.storage == nil {
		return
	}
	_, err := r.reclaimSpace()
	if log, onDisk := r.storage.backend.(sizedLog); onDisk {
		for more := true; more && err == nil; {
			more, err = log.giveBack()
		}
	}
	if err != nil {
		r.log.Debug("no disk space could be freed", "err", err)
	}
}

// fail records why raft is not running.
func (r *Raft) fail(why error) {
	if r.Problem() == nil {
		r.log.Error("raft has stopped on this node", "err", why)
	}
	r.setProblem(why)
}

// isPermanent reports whether only another program version or a restart can help.
func isPermanent(why error) bool {
	return errors.As(why, new(*StoppedError)) && !errors.Is(why, kv.ErrDiskFull) || errors.As(why, new(*kv.LostError))
}

// reopen makes the store write all merged commits to its file. Then it reads raft's log and snapshots again, and starts
// an instance.
func (r *Raft) reopen() error {
	if r.o.Dir != "" {
		if err := r.o.Store.Flush(); err != nil {
			return err
		}
		if err := r.closeStorage(); err != nil {
			r.log.Info("closing raft's log", "err", err)
		}
		if err := r.openStorage(); err != nil {
			return errors.Join(err, r.closeStorage())
		}
	}
	return r.begin()
}

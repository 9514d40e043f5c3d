package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"grapevine/internal/base/diskwatch"
	"grapevine/internal/base/notify"
	"grapevine/kv"
)

// Raft is the log of a cluster's node. Raft orders the writes, and every server of the cluster merges the same
// commits into its store.
//
//	Propose ─► leader: resolve ─► check ─► sign ─► raft ─► machine ─► Store.Merge
//	           one batch at a time          sync on a majority      on every server
//
// A node that does not lead calls the leader. All methods may be called concurrently.
type Raft struct {
	o       Options
	log     *slog.Logger
	storage *storage // replaced only while no instance runs
	// watch notices when a disk operation that raft waits for hangs. Raft itself continues to send heartbeats then, and would keep a
	// leader that can't write (hashicorp/raft #503).
	watch         *diskwatch.Watchdog
	transport     *transport
	snapshotState *snapshotState // when the last snapshot was made, and why one failed

	waiting   queue         // the proposals that are not being written yet
	notifying sync.Map      // the servers to which a call of notifyCommit is in progress
	wake      chan struct{} // signals that proposals are waiting
	turn      token         // a lock that is held while proposals are written
	broken    chan broken   // receives the report of an instance that can't continue
	quit      chan struct{} // closed by Shutdown
	tasks     sync.WaitGroup

	// writing is true during a write: other nodes may have changes that this node's store lacks.
	writing atomic.Bool

	// known returns the result of a request that was already executed. Tests replace it to inject a fault.
	known func(id string) (kv.Result, bool)

	swap token // a lock that is held while the instance, one run of the raft library, is started or stopped
	// logEnd is where the log ended when raft stopped, or 0. The holder of swap may use it.
	logEnd uint64
	// distrustsLog is set from a failed write until the log has been written anew. The holder of swap may use it.
	distrustsLog bool
	// logIsUnused is set from moving a log aside until raft has started with the next one. The holder of swap may use it.
	logIsUnused bool

	mu        sync.Mutex // guards all below
	name      string     // this node's server id; Recover and GiveWay change it
	current   *instance  // nil while raft is stopped
	wasMember bool       // whether the node was in the configuration when raft was stopped
	problem   error      // why raft has stopped, or nil
	closed    bool
	// moved fires when the leader may have changed.
	moved notify.Signal
	// handingOver counts the transfers of leadership in progress.
	handingOver int
	// fallback contains the addresses of the other voters. While raft is stopped, leader returns them in turn.
	fallback []string
}

// broken reports that an instance can't continue.
type broken struct {
	instance *instance
	why      error
}

// Open reads the node's stores and starts raft. A node with an empty folder is not part of a cluster until
// Bootstrap is called, or a leader adds it.
//
// Errors: ErrRejoin if the node's raft state is lost or unusable; kv.ErrLocked if another process uses Dir; a *kv.NewerError
// if a later version of the program wrote the files, which are left unchanged; or an error about the options, disk or log.
func Open(o Options) (*Raft, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	r := &Raft{
		o: o, name: o.Server, log: o.Logger, watch: new(diskwatch.Watchdog),
		wake: make(chan struct{}, 1), turn: newToken(), swap: newToken(), broken: make(chan broken),
		quit:  make(chan struct{}),
		known: o.Store.Committed, snapshotState: &snapshotState{},
	}
	err := r.openStorage()
	if err != nil && !o.retries(err) {
		return nil, errors.Join(err, r.closeStorage())
	}
	r.transport = newTransport(newStreams(o.Listener, o.Address, o.Dial, r.server), r.watch, o.Resolve, r.log)
	r.transport.heartbeat = cmp.Or(o.Timing.Heartbeat, DefaultHeartbeat)
	if err == nil {
		err = r.begin()
	}
	if err != nil {
		err = errors.Join(err, r.closeStorage())
		if !o.retries(err) {
			r.transport.end()
			return nil, err
		}
		r.fail(err)
	}
	r.tasks.Go(func() { r.keep(err) })
	r.tasks.Go(r.watchDisk)
	r.tasks.Go(r.write)
	return r, nil
}

// openStorage opens the stores and makes them consistent. The caller holds swap, or is Open.
func (r *Raft) openStorage() error {
	var err error
	if r.storage = r.o.storage; r.storage == nil {
		if r.storage, err = openStorage(r.o.Dir); err != nil {
			return err
		}
	}
	if log, onDisk := r.storage.backend.(*logStore); onDisk {
		log.disk = r.o.Store.Disk()
	}
	var joined uint64
	if r.o.Dir != "" {
		if joined, err = r.storage.identify(r.o.Store, r.server()); err != nil {
			return err
		}
	}
	if err := r.storage.repair(); err != nil {
		return err
	}
	end, err := r.storage.end()
	if err != nil {
		return err
	}
	if r.logEnd > 0 && end >= r.logEnd && r.o.Store.View().Head().Index > max(end, joined) {
		// The log is complete. The store is ahead because other nodes sent it changes while raft was stopped.
		if joined, err = mark(r.o.Store, r.server()); err != nil {
			return err
		}
	}
	return r.storage.align(r.o.Store, joined)
}

// closeStorage closes raft's log, if it is open. If a write to it has failed, it sets distrustsLog.
func (r *Raft) closeStorage() error {
	if r.storage == nil {
		return nil
	}
	if log, onDisk := r.storage.backend.(*logStore); onDisk && log.failed.Load() != nil {
		r.distrustsLog = true
	}
	err := r.storage.backend.close()
	r.storage = nil
	return err
}

// begin starts an instance. The caller holds swap, or is Open.
func (r *Raft) begin() error {
	i, err := r.startInstance()
	if err != nil {
		return err
	}
	r.logIsUnused = false
	r.mu.Lock()
	r.current = i
	r.mu.Unlock()
	r.moved.Notify()
	return nil
}

// stop ends the instance, if there is one. The caller holds swap.
func (r *Raft) stop() {
	i, voters, in := r.instance(), r.otherVoters(), r.InRaft()
	if i == nil {
		return
	}
	r.mu.Lock()
	r.current, r.fallback, r.wasMember = nil, voters, in
	r.mu.Unlock()
	i.end(r.turn, r.transport)
	r.logEnd, _ = r.storage.end() // after an error it is 0, and the log counts as incomplete
	r.moved.Notify()
}

// otherVoters returns the addresses of all voters except this node.
func (r *Raft) otherVoters() []string {
	var others []string
	for _, peer := range r.Peers() {
		if peer.Role == RoleVoter && peer.ID != r.server() {
			others = append(others, peer.Address)
		}
	}
	return others
}

// server returns this node's current server id. It changes in Recover and GiveWay.
func (r *Raft) server() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.name
}

// instance returns the current instance, or nil if there is none.
func (r *Raft) instance() *instance {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.current
}

// Bootstrap starts a cluster with the given voters, which must include this node. Call it on exactly one node of
// a new cluster, and only once; the other nodes get the configuration from that node. The cluster starts with
// the content of the store.
//
// It returns ErrHasState and changes nothing on a node that is, or was, part of a cluster. After a restart with
// the same flags, that is the expected result.
func (r *Raft) Bootstrap(servers ...Server) error {
	if err := checkBootstrap(r.server(), servers); err != nil {
		return err
	}
	r.swap.lock()
	defer r.swap.unlock()
	if r.isClosed() {
		return ErrClosed
	}
	r.stop()
	if r.storage == nil {
		return r.Problem()
	}
	return errors.Join(r.storage.bootstrap(r.o.Store, servers), r.begin())
}

func checkBootstrap(own string, servers []Server) error {
	for _, server := range servers {
		if !server.Voter {
			return fmt.Errorf("raft: bootstrap: server %s: all servers must be voters", server.ID)
		}
	}
	for _, server := range servers {
		if server.ID == own {
			return nil
		}
	}
	return fmt.Errorf("raft: bootstrap: server %s is not among the voters", own)
}

// Problem returns why this node takes no part in raft. It returns nil if the node takes
// part, or is not in the configuration. Most problems end when the disk works again. A
// log that a newer program wrote, or deleted files (a *kv.LostError)
// need a restart. While the disk does not respond, the error is a *HangError.
func (r *Raft) Problem() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.problem == nil && r.watch.Hangs() {
		return &HangError{For: r.watch.Longest()}
	}
	return r.problem
}

func (r *Raft) setProblem(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.problem = err
	if err == nil {
		r.o.Store.Disk().Report(diskwatch.Log, nil)
	}
}

func (r *Raft) isClosed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.closed
}

// Shutdown transfers leadership if this node leads and another one can take over, and stops raft. ctx limits the
// transfer; if it is already done, there is none. The store stays open.
func (r *Raft) Shutdown(ctx context.Context) error {
	r.mu.Lock()
	again := r.closed
	r.closed = true
	r.mu.Unlock()
	if again {
		return nil
	}
	// Transfer leadership first. Otherwise the others would only notice that heartbeats are missing.
	if ctx.Err() == nil {
		if err := r.handOver(ctx, ""); err != nil && !errors.As(err, new(*NotLeaderError)) && !errors.Is(err, ErrNotMember) {
			r.log.Info("leadership was not handed over", "err", err)
		}
	}
	close(r.quit) // keep starts no more instances, and waiting writes fail
	r.swap.lock()
	defer r.swap.unlock()
	r.stop()
	r.transport.end()
	r.tasks.Wait()
	return r.closeStorage()
}

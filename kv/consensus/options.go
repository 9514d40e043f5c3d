package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"grapevine/kv"
)

// Options configure a Raft.
type Options struct {
	// Node is the node's id. Server is its id in raft: the node's id, optionally followed by a dot and a suffix
	// that differs for each empty folder. See NodeOf.
	Node, Server string
	// Address is the host and port at which other nodes reach this one, both for raft's connections (Listener)
	// and for calls (Handler).
	Address string

	// LeaderTimeout is how long a request waits for a leader while too few voters can be
	// reached to elect one. 0 means until the request's context ends.
	LeaderTimeout time.Duration
	// Voters, if set, returns the ids of all voters and of the unreachable ones, for LeaderTimeout. Without it, a voter is
	// unreachable if it has sent this node no message recently, which during an election is true of living voters too.
	Voters func() (all, unreachable []string)

	// Store receives the commits. While the node is in raft's configuration, others may merge only what this cluster
	// has committed, and must keep the store's raft index. With a higher index than the log's, the node has to rejoin.
	Store *kv.Store
	// Check validates writes when this node leads; nil accepts all.
	Check Check
	// Amend, if set, is called for each write that has passed Check.
	Amend Amend
	// Admit, if set, is called before every batch of writes. Its error refuses them. Callers can match it with errors.As.
	// It is for reasons unrelated to the writes, such as a nearly full disk or an alarm.
	Admit func() error
	// Permit, if set, is called for each write from another node, with the context of its request. Its error
	// refuses the write and is returned unchanged.
	Permit func(context.Context, kv.Txn) error
	// Sign returns the leader's signature of Head.SigningBytes; nil leaves commits unsigned.
	Sign func(signingBytes []byte) [64]byte

	// Dir is the folder of raft's log and snapshots. If it is empty, they are kept in memory, and the node loses
	// its votes when it restarts.
	Dir string

	// Room, if set, is called before a snapshot or entries of the given size are written to Dir. If it returns
	// an error, they are not written. If there is no space for entries, raft stops on this node until there is.
	Room func(bytes int64) error
	// KeepTrying makes Open succeed if the log can't be used now. Problem then says why, until raft has started.
	// If that is ErrRejoin, raft starts only with GiveWay or Recover.
	KeepTrying bool

	// Listener and Dial are for raft's connections between nodes. Raft closes Listener.
	Listener net.Listener
	Dial     Dial
	// Resolve, if set, returns the current address of a server, since the one in the configuration may be
	// outdated.
	Resolve func(server string) (address string, ok bool)
	// Remote calls the leader. It may be nil on a standalone node.
	Remote Remote

	// OnLeadership, if set, is called when this node has become the leader and has applied everything committed
	// before, and when it stops leading. Calls don't overlap. It must not wait for a method of the Raft.
	OnLeadership func(leads bool)

	Logger *slog.Logger
	Timing Timing

	// storage, if set, is used instead of Dir. Tests use it to keep a log in memory across restarts.
	storage *storage
}

// Timing holds raft's intervals and limits. Zero fields take the defaults.
type Timing struct {
	// Heartbeat is how long a follower waits for its leader. A new leader is elected within one to two such
	// periods. Values below DefaultHeartbeat are for tests in memory, because heartbeats may wait for a sync.
	Heartbeat time.Duration
	// SnapshotInterval is how often raft checks whether SnapshotEntries entries were added since the last
	// snapshot. TrailingEntries is the number of entries kept after a snapshot, for followers that lag.
	SnapshotInterval time.Duration
	SnapshotEntries  uint64
	TrailingEntries  uint64
	// LogBytes is how large the log may get before a snapshot is taken, regardless of the number of entries.
	// Half of that size is kept. If the store is larger than LogBytes, the size of the store is the limit.
	LogBytes int64
}

// Defaults of Timing. Except for the interval, they are raft's own.
const (
	DefaultHeartbeat        = time.Second
	DefaultSnapshotInterval = 30 * time.Second
	DefaultSnapshotEntries  = 8192
	DefaultTrailingEntries  = 10240
)

// maxAppendEntries is the maximum number of entries that raft syncs, sends and applies together. Together with
// kv.MaxTxnBytes it limits the size of a message. It equals the maximum size of a batch of writes.
const maxAppendEntries = maxBatch

// NodeOf returns the node id that a server id begins with.
func NodeOf(server string) string {
	node, _, _ := strings.Cut(server, ".")
	return node
}

func (o *Options) check() error {
	switch {
	case o.Node == "" || strings.Contains(o.Node, "."):
		return fmt.Errorf("raft: node id %q: want an id without a dot", o.Node)
	case NodeOf(o.Server) != o.Node:
		return fmt.Errorf("raft: server id %q does not belong to node %q: want the node's id, or the node's id, a dot and a suffix", o.Server, o.Node)
	case o.Address == "":
		return errors.New("raft: Address is required")
	case o.Store == nil || o.Listener == nil || o.Dial == nil:
		return errors.New("raft: Store, Listener and Dial are required")
	}
	if o.Admit == nil {
		o.Admit = func() error { return nil }
	}
	if o.Room == nil {
		o.Room = func(int64) error { return nil }
	}
	if o.Permit == nil {
		o.Permit = func(context.Context, kv.Txn) error { return nil }
	}
	if o.OnLeadership == nil {
		o.OnLeadership = func(bool) {}
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	return nil
}

func (o *Options) config(server string) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(server)
	c.HeartbeatTimeout = cmp.Or(o.Timing.Heartbeat, DefaultHeartbeat)
	c.ElectionTimeout = c.HeartbeatTimeout
	c.LeaderLeaseTimeout = c.HeartbeatTimeout / 2
	c.SnapshotInterval = cmp.Or(o.Timing.SnapshotInterval, DefaultSnapshotInterval)
	c.SnapshotThreshold = cmp.Or(o.Timing.SnapshotEntries, DefaultSnapshotEntries)
	c.TrailingLogs = cmp.Or(o.Timing.TrailingEntries, DefaultTrailingEntries)
	c.MaxAppendEntries = maxAppendEntries
	c.BatchApplyCh = true
	// A removed server keeps running as a follower. The agent decides whether to stop it.
	c.ShutdownOnRemove = false
	// The store is on disk and has already been read, see boot.go.
	c.NoSnapshotRestoreOnStart = true
	c.NoLegacyTelemetry = true
	c.Logger = newRaftLogger(o.Logger.With("component", "raft"))
	return c
}

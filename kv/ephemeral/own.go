package ephemeral

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"grapevine/internal/base/notify"
	"grapevine/kv/keypath"
)

// This node's puts and deletions, its operations, wait in a queue. The gossip layer takes them from there with MadeOwned, in
// batches of the type Change, and sends them to other nodes. These are the limits of the queue and of a batch.
const (
	maxMade      = 1024      // operations in the queue
	maxMadeOps   = 64        // operations in one batch
	maxMadeBytes = 128 << 10 // approximate size of the keys and values in one batch
)

// ErrOtherOwner is returned by Keys.Own if an earlier call had another owner.
var ErrOtherOwner = errors.New("a store can write the keys of only one owner")

// Own writes the ephemeral keys of this node. They are shown on this node immediately, and sent to others after
// Begin. After a restart, the earlier keys still exist, but are pending: the program must put again those that
// are still valid, and remove the others with DropPending.
//
// All methods may be called concurrently.
type Own struct {
	all *Keys
	// beginning is held while Begin writes the incarnation.
	beginning sync.Mutex
	check     atomic.Pointer[func(Key) error] // refuses the keys that a read-only node may not write; nil on other nodes

	// all.mu guards the fields below.
	log     *ownerLog    // this node's keys
	pending map[Key]bool // the keys from before the restart that have not been put again
	made    []madeOp     // the queue: the operations that MadeOwned has not returned yet
	from    uint64       // the sequence number before the first operation in made
	whole   bool         // the incarnation is new, so MadeOwned must return all keys instead of made
	lost    bool         // made has overflowed, so other nodes have to pull the changes
	// foreign is the highest mark that other nodes have reported for this node's keys, among those marks that this node had not
	// reached itself. Disputed returns it, and explains the causes.
	foreign  Mark
	disputed notify.Signal // fires when foreign rises
}

// madeOp is an entry of the queue: an operation, or the announcement of a restart if op is nil.
type madeOp struct {
	op         *Op
	restartSeq uint64
}

// Own returns the writer of this node's own keys. Every call must have the same owner. Errors: ErrOtherOwner, or
// an invalid id.
func (k *Keys) Own(owner OwnerID) (*Own, error) {
	if err := owner.check(); err != nil {
		return nil, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.own == nil:
		k.adopt(owner)
	case k.own.log.owner != owner:
		return nil, fmt.Errorf("owner %s: %w, here %s", owner, ErrOtherOwner, k.own.log.owner)
	}
	return k.own, nil
}

// adopt sets the owner id of this node. The keys that are stored for this owner become pending.
func (k *Keys) adopt(owner OwnerID) {
	l := k.owners[owner]
	if l == nil { // MaxOwners does not apply to this node
		l = newOwnerLog(owner)
		k.owners[owner] = l
	}
	k.bytes -= l.bytes
	k.own = &Own{all: k, log: l, pending: map[Key]bool{}}
	k.change(l, func() []Key {
		l.state, l.purged = Active, false
		keys := slices.Sorted(maps.Keys(l.live))
		for _, key := range keys {
			k.own.pending[key] = true
		}
		k.own.renumber(Mark{})
		return keys
	})
}

// renumber restarts the log at mark, and writes the existing keys again with new sequence numbers, in their previous order. A
// claim is the log's entry for one put of a key.
func (o *Own) renumber(mark Mark) {
	l := o.log
	old := slices.Clone(l.claims)
	live := l.live
	l.mark = mark
	l.empty()
	for _, c := range old {
		if live[c.key] == c {
			l.mark.Seq++
			l.do(Op{Seq: l.mark.Seq, Key: c.key, Value: c.value, Draining: c.draining})
		}
	}
	l.base = l.mark.Seq
	o.made, o.from, o.whole, o.lost = nil, l.mark.Seq, mark.Incarnation > 0, false
}

// Begin starts a new incarnation of the node, and returns its number. An incarnation is one run of the node, within which its
// changes are numbered. The number is higher than atLeast and than all earlier ones, and is synced to disk before other nodes can
// see it. From then on, other nodes get this node's keys.
//
// Begin may be called again if Disputed reports that another node knows a higher incarnation. It returns an error, and changes
// nothing, if the incarnation can't be stored or atLeast is too high to be valid.
func (o *Own) Begin(atLeast uint64) (uint64, error) {
	o.beginning.Lock()
	defer o.beginning.Unlock()
	text, _ := o.all.disk.Local(incarnationName)
	stored, _ := strconv.ParseUint(string(text), 10, 64) // always a number, or empty: only this method writes it
	above := max(atLeast, stored, o.Mark().Incarnation)
	// The high bits count the starts. The low bits are random, so that a restored disk can't repeat an incarnation.
	next := (above>>startBits+1)<<startBits | o.all.draw()&(1<<startBits-1)
	// Other nodes can tell from the number whether this node is a read-only edge.
	next = withRole(next, o.check.Load() != nil)
	if above > maxIncarnation || next > maxIncarnation {
		return 0, fmt.Errorf("there is no valid incarnation above %d", above)
	}
	if err := o.all.disk.SetLocals(map[string][]byte{incarnationName: fmt.Append(nil, next)}); err != nil {
		return 0, fmt.Errorf("storing incarnation %d: %w", next, err)
	}
	o.all.mu.Lock()
	defer o.all.mu.Unlock()
	o.all.change(o.log, func() []Key {
		o.renumber(Mark{Incarnation: next})
		return slices.Collect(maps.Keys(o.log.live))
	})
	return next, nil
}

// Mark returns this node's own mark. Its incarnation is 0 before Begin.
func (o *Own) Mark() Mark {
	o.all.mu.Lock()
	defer o.all.mu.Unlock()
	return o.log.mark
}

// Put adds or updates a key, which is then neither draining nor pending. Errors: a *keypath.Error for a key that is
// not ephemeral, and a *keypath.LimitError for more than MaxValueBytes or MaxKeys.
func (o *Own) Put(key Key, value []byte) error { return o.put(key, value, false) }

// PutDraining is like Put, but marks the key as draining from the beginning, so that it never gets new work.
func (o *Own) PutDraining(key Key, value []byte) error { return o.put(key, value, true) }

func (o *Own) put(key Key, value []byte, draining bool) error {
	if err := checkValue(key, value); err != nil {
		return err
	}
	if check := o.check.Load(); check != nil {
		if err := (*check)(key); err != nil {
			return err
		}
	}
	return o.updateKey(key, func(c *claim) (*Op, error) {
		switch {
		case c != nil && c.draining == draining && bytes.Equal(c.value, value):
			return nil, nil
		case c == nil && len(o.log.live) >= MaxKeys:
			return nil, &keypath.LimitError{Key: key, What: "the number of keys of this node", Got: MaxKeys + 1, Max: MaxKeys}
		}
		return &Op{Key: key, Value: append([]byte{}, value...), Draining: draining}, nil
	})
}

// Withdraw removes keys. It ignores those that don't exist.
func (o *Own) Withdraw(keys ...Key) error {
	for _, key := range keys {
		err := o.updateKey(key, func(c *claim) (*Op, error) {
			if c == nil {
				return nil, nil
			}
			return &Op{Key: key, Deleted: true}, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// WithdrawAll removes all keys of this node.
func (o *Own) WithdrawAll() error { return o.Withdraw(o.keys(false)...) }

// Pending returns the keys from before the restart that have not been put again, sorted.
func (o *Own) Pending() []Key { return o.keys(true) }

// DropPending removes the pending keys.
func (o *Own) DropPending() error { return o.Withdraw(o.Pending()...) }

// keys returns this node's keys in sorted order: only the pending keys if pending is true, and otherwise all.
func (o *Own) keys(pending bool) (keys []Key) {
	o.all.mu.Lock()
	defer o.all.mu.Unlock()
	for key := range o.log.live {
		if !pending || o.pending[key] {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// Hold announces that this node is about to restart, so that other nodes keep its keys for a while. It is in
// effect until the next incarnation.
func (o *Own) Hold() error {
	o.all.mu.Lock()
	defer o.all.mu.Unlock()
	l := o.log
	if l.restartSeq > 0 || l.mark.Incarnation == 0 {
		return nil
	}
	o.all.change(l, func() []Key {
		l.mark.Seq++
		l.restartSeq = l.mark.Seq
		o.note(madeOp{restartSeq: l.restartSeq})
		return nil
	})
	return nil
}

// Disputed reports that another node has seen changes of this node's keys that this node has not made. The cause is another process
// with this node's id, or a disk that is older than what other nodes know. It returns the highest such mark, or the zero mark if
// there is none. The channel is closed when a higher mark is found.
func (o *Own) Disputed() (Mark, <-chan struct{}) {
	o.all.mu.Lock()
	defer o.all.mu.Unlock()
	if o.foreign.Compare(o.log.mark) <= 0 {
		return Mark{}, o.disputed.Next()
	}
	return o.foreign, o.disputed.Next()
}

// updateKey changes a key of this node. It calls f with the key's current value, or with nil if the key does not exist. Then it
// applies the operation that f returns, as this node's next change. If the operation is nil, the key only stops being pending.
func (o *Own) updateKey(key Key, f func(*claim) (*Op, error)) error {
	o.all.mu.Lock()
	defer o.all.mu.Unlock()
	l := o.log
	op, err := f(l.live[key])
	if err != nil {
		return err
	}
	delete(o.pending, key)
	if op == nil {
		return nil
	}
	o.all.change(l, func() []Key {
		l.mark.Seq++
		op.Seq = l.mark.Seq
		l.do(*op)
		o.note(madeOp{op: op, restartSeq: l.restartSeq})
		return []Key{key}
	})
	return nil
}

// note records a change for the next call of MadeOwned.
func (o *Own) note(change madeOp) {
	if o.made = append(o.made, change); len(o.made) > maxMade {
		o.made, o.lost = nil, true
	}
}

// noteForeign receives the mark that another node has for this node's keys. If this mark is higher than this
// node's own mark, noteForeign stores it for Disputed.
func (o *Own) noteForeign(mark Mark) {
	if mark.Compare(o.log.mark) > 0 && mark.Compare(o.foreign) > 0 {
		o.foreign = mark
		o.disputed.Notify()
	}
}

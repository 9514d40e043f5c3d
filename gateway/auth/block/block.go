// Package block rejects clients by their address for a limited time, on all nodes of a cluster.
//
// Each block is a key in the store. Every gateway keeps an index of these keys, which requests read without a lock.
// docs/design/security.md#blocks has the reasons.
package block

import (
	"encoding/json"
	"iter"
	"net/netip"
	"strings"
	"time"

	"grapevine/kv"
)

// Prefix is the prefix of the keys with an Entry.
const Prefix = "gateway/blocks/"

// Entry is the value of a block. Its key names the clients.
type Entry struct {
	Reason string    `json:"reason,omitempty" doc:"why the clients are blocked; they don't see it"`
	At     time.Time `json:"at" doc:"when the block was added, by the cluster's time"`
	Until  time.Time `json:"until" doc:"when it ends, by the cluster's time"`
}

// Put returns the operation that stores the entry for a range. It replaces an earlier block of the same range.
func (e Entry) Put(clients netip.Prefix) kv.Op {
	value, err := json.Marshal(e)
	if err != nil { // fails only for years after 9999
		panic(err)
	}
	return kv.Put(Key(clients), value)
}

// Key returns the key of the block of a range, such as gateway/blocks/198.51.100.0/24.
func Key(clients netip.Prefix) kv.Key { return kv.Key(Prefix + Name(clients)) }

// Name formats a range. A range with a single address is written without a prefix length.
func Name(clients netip.Prefix) string {
	if clients.IsSingleIP() {
		return clients.Addr().String()
	}
	return clients.String()
}

// Block is a stored block, which may have ended.
type Block struct {
	Entry
	Clients netip.Prefix
	By      string
	Rev     kv.Rev
}

// Decode returns nil if an entry of the store is no block. Only nodes write these keys.
func Decode(stored kv.Entry) *Block {
	name := strings.TrimPrefix(string(stored.Key), Prefix)
	clients, err := netip.ParsePrefix(name)
	if err != nil {
		address, _ := netip.ParseAddr(name)
		clients = netip.PrefixFrom(address, address.BitLen())
	}
	b := &Block{Clients: clients.Masked(), By: stored.By, Rev: stored.ModRev}
	if !clients.IsValid() || json.Unmarshal(stored.Value, &b.Entry) != nil {
		return nil
	}
	return b
}

// All yields the blocks of a view, including those that have ended.
func All(view kv.View) iter.Seq[*Block] {
	return func(yield func(*Block) bool) {
		for stored := range view.Under(Prefix) {
			b := Decode(stored)
			if b != nil && !yield(b) {
				return
			}
		}
	}
}

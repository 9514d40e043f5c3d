package ephemeral

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"grapevine/kv/codec"
)

// The owners' state is stored in local values, which stay on this node's disk. So it is available after a power failure,
// before other nodes can be reached:
//
//	own/OWNER       the owner's mark, and whether its keys were purged
//	own/OWNER/KEY   the owner's value of the key
//	own.incarnation the last incarnation of this node, in decimal
//
// KeepOwned writes all changes since its last call in one transaction. If a crash loses changes, they are
// fetched or announced again.
const (
	ownPrefix       = "own"
	incarnationName = "own.incarnation"
)

// recordVersion is the version of both kinds of records.
const recordVersion = 1

func ownerName(owner OwnerID) string          { return ownPrefix + "/" + string(owner) }
func claimName(owner OwnerID, key Key) string { return ownerName(owner) + "/" + string(key) }

// markDirty marks an owner and keys as changed since the last write. The caller holds mu.
func (k *Keys) markDirty(owner OwnerID, keys []Key) {
	k.dirty[ownerName(owner)] = true
	for _, key := range keys {
		k.dirty[claimName(owner, key)] = true
	}
}

// KeepOwned stores the changes of all owners since its last call. If Disk.SetLocals fails, it returns the error,
// and the next call tries again.
func (k *Keys) KeepOwned() error {
	k.keeping.Lock()
	defer k.keeping.Unlock()
	k.mu.Lock()
	values := make(map[string][]byte, len(k.dirty))
	for name := range k.dirty {
		values[name] = k.record(name)
	}
	dirty := k.dirty
	k.dirty = map[string]bool{}
	k.mu.Unlock()
	if len(values) == 0 {
		return nil
	}
	err := k.disk.SetLocals(values)
	if err != nil {
		k.mu.Lock()
		maps.Copy(k.dirty, dirty)
		k.mu.Unlock()
	}
	return err
}

// record returns the value to store under a name, or nil to delete it.
func (k *Keys) record(name string) []byte {
	owner, key := splitName(name)
	l := k.owners[owner]
	if l == nil {
		return nil
	}
	e := codec.Encoder{Buf: []byte{recordVersion}}
	if key == "" {
		e.U64(l.mark.Incarnation)
		e.U64(l.mark.Seq)
		e.U64(l.restartSeq)
		e.Flag(l.purged)
		return e.Buf
	}
	c := l.live[key]
	if c == nil {
		return nil
	}
	e.U64(c.mark.Seq)
	e.Flag(c.draining)
	e.Bytes(c.value)
	return e.Buf
}

// splitName returns the owner and the key in the name of a local value. The key is "" for the record of the owner itself.
func splitName(name string) (OwnerID, Key) {
	owner, key, _ := strings.Cut(strings.TrimPrefix(name, ownPrefix+"/"), "/")
	return OwnerID(owner), Key(key)
}

// RecordError means that a stored value can't be read. If Format is above Known, a later version of this program
// wrote it.
type RecordError struct {
	Name, Problem string
	Format, Known int
}

func (e *RecordError) Error() string {
	return fmt.Sprintf("the record of local name %q %s", e.Name, e.Problem)
}

// load reads the stored owners. They are orphaned until SetOwner is called.
func (k *Keys) load() error {
	claims := map[OwnerID][]*claim{}
	for name, value := range k.disk.LocalUnder(ownPrefix + "/") {
		owner, key := splitName(name)
		d := codec.Decoder{Rest: value}
		version := int(d.U8())
		if version != recordVersion {
			d.Fail(fmt.Sprintf("has the unknown format %d", version))
		}
		if key == "" {
			l := newOwnerLog(owner)
			l.mark = Mark{d.U64(), d.U64()}
			l.restartSeq = d.U64()
			l.purged = d.Flag()
			l.state = Orphaned
			l.base = l.mark.Seq
			k.owners[owner] = l
			if l.purged {
				k.purgedOwners = append(k.purgedOwners, owner)
			}
		} else {
			c := &claim{owner: owner, key: key, mark: Mark{Seq: d.U64()}, draining: d.Flag(), value: d.Bytes()}
			claims[owner] = append(claims[owner], c)
		}
		if problem := d.End(); problem != "" {
			return &RecordError{name, problem, version, recordVersion}
		}
	}
	var shown []Key
	for owner, kept := range claims {
		l := k.owners[owner]
		if l == nil {
			return &RecordError{Name: ownerName(owner), Problem: "is missing, but the owner has keys"}
		}
		slices.SortFunc(kept, func(a, b *claim) int { return cmp.Compare(a.mark.Seq, b.mark.Seq) })
		for _, c := range kept {
			c.mark.Incarnation = l.mark.Incarnation
			l.claims, l.live[c.key] = append(l.claims, c), c
			l.bytes += c.size()
			shown = append(shown, c.key)
		}
	}
	for _, l := range k.owners {
		k.sum ^= l.digest()
		k.bytes += l.bytes
		k.indexClaims(l, slices.Collect(maps.Keys(l.live)))
	}
	k.expose(shown)
	return nil
}

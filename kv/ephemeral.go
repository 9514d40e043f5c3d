package kv

import "grapevine/kv/ephemeral"

// Names of package ephemeral, where they are described.
type (
	Own         = ephemeral.Own
	OwnerID     = ephemeral.OwnerID
	OwnerMark   = ephemeral.Mark
	OwnerState  = ephemeral.State
	OwnerStatus = ephemeral.Status
	OwnerChange = ephemeral.Change
	Ownership   = ephemeral.Ownership
)

const (
	MaxOwnedValueBytes = ephemeral.MaxValueBytes
	MaxOwnedKeys       = ephemeral.MaxKeys
	MaxOwners          = ephemeral.MaxOwners
	MaxOwnedBytes      = ephemeral.MaxBytes

	OwnerUnlisted = ephemeral.Unlisted
	OwnerActive   = ephemeral.Active
	OwnerOrphaned = ephemeral.Orphaned
	OwnerHidden   = ephemeral.Hidden
)

// Ephemeral reports whether a key belongs to one node, see ephemeral.Is. All other keys are operators' keys.
func Ephemeral(key Key) bool { return ephemeral.Is(key) }

// DecodeOwnerChange decodes and validates a change.
func DecodeOwnerChange(b []byte) (OwnerChange, error) { return ephemeral.DecodeChange(b) }

// OwnedBy returns the entries of an owner, shown or not, sorted by key.
func (s *Store) OwnedBy(owner OwnerID) []Entry {
	var entries []Entry
	for _, e := range s.Keys.OwnedBy(owner) {
		entries = append(entries, Entry{Key: e.Key, Value: e.Value, By: string(owner), Own: &e.Ownership})
	}
	return entries
}

// checkOperators rejects ephemeral keys.
func checkOperators(key Key) error {
	if Ephemeral(key) {
		return &KeyError{Key: string(key), Problem: "is an ephemeral key, which no transaction may contain"}
	}
	return nil
}

package kv

import "grapevine/kv/ephemeral"

// Types of package ephemeral, where they are described.
type (
	Own       = ephemeral.Own
	OwnerID   = ephemeral.OwnerID
	OwnerMark = ephemeral.Mark
	Ownership = ephemeral.Ownership
)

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
	if ephemeral.Is(key) {
		return &KeyError{Key: string(key), Problem: "is an ephemeral key, which no transaction may contain"}
	}
	return nil
}

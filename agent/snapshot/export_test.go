package snapshot

import (
	"io"

	"grapevine/kv"
)

// Read is like Scan, but collects the entries.
func Read(r io.Reader) (Snapshot, error) {
	var entries []kv.Entry
	s, err := Scan(r, func(e kv.Entry) error {
		entries = append(entries, e)
		return nil
	})
	if err == nil {
		s.Entries = entries
	}
	return s, err
}

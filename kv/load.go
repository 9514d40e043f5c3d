package kv

import (
	"fmt"

	bolt "go.etcd.io/bbolt"

	"grapevine/internal/base/btree"
)

// loadInto returns a bbolt transaction function that reads all records into found. It verifies them against the superblock, the record
// that has the file's head and the checksums of its buckets.
func (d *disk) loadInto(found *contents) func(*bolt.Tx) error {
	return func(tx *bolt.Tx) (err error) {
		for _, name := range buckets {
			if tx.Bucket(name) == nil {
				return corrupt("is missing", "bucket %q", name)
			}
		}
		var problem string
		record := tx.Bucket(bucketMeta).Get(superblockName)
		d.superblock, problem = decodeSuperblock(record)
		if problem != "" {
			return unreadable(record, superblockVersion, problem, "the superblock")
		}
		defer d.mapped.Forget(tx)
		if found.view, err = loadView(tx, d.superblock, d.mapped); err != nil {
			return err
		}
		if found.history, err = loadHistory(tx, d.superblock, found.view, d.mapped); err != nil {
			return err
		}
		found.archive, err = loadArchive(tx, found.archive, found.history, d.mapped)
		if err != nil {
			return err
		}
		if found.requests, err = loadRequests(tx, d.superblock, found.history); err != nil {
			return err
		}
		found.local, err = loadLocal(tx, d.superblock)
		return err
	}
}

func loadView(tx *bolt.Tx, sb superblock, mapped *Mapped) (View, error) {
	keys, seen := tree{}.edit(), tally{}
	err := tx.Bucket(bucketEntries).ForEach(func(key, record []byte) error {
		entry, problem := decodeEntry(Key(key), record)
		if problem != "" {
			return unreadable(record, entryVersion, problem, "the record of key %q", key)
		}
		seen.add(record)
		mapped.Used(tx, len(record))
		keys.set(&entry)
		return nil
	})
	if err == nil && seen != sb.entries {
		err = corrupt(fmt.Sprintf("don't match revision %s: found %d, want %d", sb.head.Rev, seen.count, sb.entries.count), "the entries")
	}
	return View{head: sb.head, keys: keys.done()}, err
}

// loadHistory reads the commits. A value that is also in the view is shared with it, not copied.
func loadHistory(tx *bolt.Tx, sb superblock, view View, mapped *Mapped) (history, error) {
	h := history{base: sb.base}
	err := tx.Bucket(bucketHistory).ForEach(func(name, record []byte) error {
		s, problem := decodeStep(name, record)
		if problem != "" {
			return unreadable(record, stepVersion, problem, "the record %x of the history", name)
		}
		if err := (View{head: h.head()}).follows(s.commit); err != nil {
			return corrupt("has a commit that does not follow the previous one: "+err.Error(), "the history")
		}
		s.share(view)
		mapped.Used(tx, len(record))
		h = h.extend(s)
		return nil
	})
	if err == nil && h.head() != sb.head {
		err = corrupt(fmt.Sprintf("ends at revision %s instead of %s", h.head().Rev, sb.head.Rev), "the history")
	}
	return h, err
}

// share makes the step use the view's copy of each key and value that the step was the last to write, so that these are in memory only
// once.
func (s *step) share(view View) {
	for i, effect := range s.commit.Effects {
		if now := view.find(effect.Entry.Key); now != nil && now.ModRev == s.commit.Rev {
			s.commit.Effects[i].Entry.Key, s.commit.Effects[i].Entry.Value = now.Key, now.Value
		}
	}
}

// loadRequests returns the remembered request ids. It reads the ids that are older than the history from their bucket, and takes the
// newer ids from the commits in h.
func loadRequests(tx *bolt.Tx, sb superblock, h history) (requests, error) {
	var before []*request
	seen := tally{}
	read := func(name, record []byte) error {
		r, problem := decodeRequest(name, record)
		if problem == "" && r.result.Rev.Compare(h.base.Rev) > 0 {
			problem = "is not from before the history"
		}
		if problem != "" {
			return unreadable(record, requestVersion, problem, "the record %x of the request ids", name)
		}
		seen.add(record)
		before = append(before, r)
		return nil
	}
	var err error
	if bucket := tx.Bucket(bucketRequests); bucket != nil {
		err = bucket.ForEach(read)
	}
	if err == nil && seen != sb.requests {
		err = corrupt(fmt.Sprintf("are incomplete or outdated: found %d, want %d", seen.count, sb.requests.count), "the request ids")
	}
	return requests{}.with(before).extend(h.steps), err
}

func loadLocal(tx *bolt.Tx, sb superblock) (*locals, error) {
	names, editor, seen := new(locals), new(btree.Editor), tally{}
	err := tx.Bucket(bucketLocal).ForEach(func(name, record []byte) error {
		_, value, problem := unseal(localVersion, name, record)
		if problem != "" {
			return unreadable(record, localVersion, problem, "the record of local name %q", name)
		}
		seen.add(record)
		btree.Set(names, editor, localValue{string(name), append([]byte{}, value...)}) // both point into the mapped file
		return nil
	})
	if err == nil && seen != sb.local {
		err = corrupt(fmt.Sprintf("are incomplete or outdated: found %d, want %d", seen.count, sb.local.count), "the local values")
	}
	return names, err
}

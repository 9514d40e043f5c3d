package kv

import (
	"slices"
	"sort"

	"grapevine/internal/base/btree"
)

// This file remembers the ids (Txn.ID) and the results of the latest commits. A client that has got no response can then find out
// whether its transaction was executed.

const (
	// KeptRequests is the number of the newest request ids that a store remembers.
	KeptRequests = 4096
	// maxKeptChanged is the maximum size in bytes of the changed keys that are kept with an id after its commit
	// has left the history. A longer list is dropped.
	maxKeptChanged = 4 << 10
)

// Committed returns the result of the commit with a request id, if it is among the newest KeptRequests commits
// with an id: in the history, before it, or in a restored snapshot. If two commits had the id, it returns the
// later one's result. If the commit has left the history and had more than a few hundred keys, Changed is empty.
// A transaction that changed nothing made no commit and is unknown.
func (s *Store) Committed(id string) (Result, bool) {
	now := s.now.Load()
	done, ok := now.requests.byID.Get(id)
	if !ok {
		return Result{}, false
	}
	if commit, ok := now.history.commit(done.result.Rev); ok {
		return commit.result(), true
	}
	result := done.result
	result.Changed = slices.Clone(result.Changed)
	return result, true
}

// request is the remembered part of a commit with an id. It is immutable.
type request struct {
	id     string
	result Result
}

func (r *request) SortKey() string { return r.id }

func (c Commit) request() *request {
	r := &request{id: c.ID, result: c.result()}
	size := 0
	for _, key := range r.result.Changed {
		size += len(key)
	}
	if size > maxKeptChanged {
		r.result.Changed = nil
	}
	return r
}

// requests holds the newest requests of a store, at most KeptRequests. It depends only on the commits, not on
// the length of the history, so it is the same in all stores with the same commits. It is immutable, and may be
// extended only once.
type requests struct {
	byID    btree.Tree[*request]
	ordered []*request // by revision
}

// extend appends the requests of steps and removes the oldest surplus ones.
func (r requests) extend(steps []*step) requests {
	var added []*request
	for _, s := range steps {
		if s.commit.ID != "" {
			added = append(added, s.commit.request())
		}
	}
	return r.with(added)
}

// with appends requests, which must be in order of revision, and removes the oldest requests beyond KeptRequests.
func (r requests) with(added []*request) requests {
	if len(added) == 0 {
		return r
	}
	editor := new(btree.Editor)
	for _, one := range added {
		btree.Set(&r.byID, editor, one)
	}
	r.ordered = append(r.ordered, added...)
	tooMany := max(0, len(r.ordered)-KeptRequests)
	for _, old := range r.ordered[:tooMany] {
		// A later commit with the same id stays.
		if last, _ := r.byID.Get(old.id); last == old {
			btree.Delete(&r.byID, editor, old.id)
		}
	}
	r.ordered = r.ordered[tooMany:]
	return r
}

// until returns the requests whose revision is at most rev.
func (r requests) until(rev Rev) []*request {
	n := sort.Search(len(r.ordered), func(i int) bool { return r.ordered[i].result.Rev.Compare(rev) > 0 })
	return r.ordered[:n:n]
}

// reach reports whether the list reaches back to rev, because its oldest request is not newer than rev.
func (r requests) reach(rev Rev) bool {
	return len(r.ordered) > 0 && rev.Compare(r.ordered[0].result.Rev) >= 0
}

// request writes a request without its revision: string ID, flag Succeeded, u32
// deleted, u32 number of changed keys, string each.
func (e *encoder) request(r *request) {
	e.Str(r.id)
	e.Flag(r.result.Succeeded)
	e.U32(uint32(r.result.Deleted))
	e.U32(uint32(len(r.result.Changed)))
	for _, key := range r.result.Changed {
		e.Str(string(key))
	}
}

func (d *decoder) request(rev Rev) *request {
	r := &request{id: d.Str(), result: Result{Rev: rev, Succeeded: d.Flag(), Deleted: int(d.U32())}}
	for range d.Count(len("1234")) {
		r.result.Changed = append(r.result.Changed, Key(d.Str()))
	}
	return r
}

func encodeRequest(r *request) []byte {
	var e encoder
	e.request(r)
	return seal(requestVersion, revName(r.result.Rev), e.Buf)
}

func decodeRequest(name, record []byte) (r *request, problem string) {
	_, body, problem := unseal(requestVersion, name, record)
	if problem != "" {
		return nil, problem
	}
	at := newDecoder(name)
	rev := at.rev()
	d := newDecoder(body)
	r = d.request(rev)
	if problem = at.End(); problem != "" {
		return nil, "has a name that " + problem
	}
	return r, d.End()
}

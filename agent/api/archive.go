package api

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"

	"grapevine/agent/restore"
	"grapevine/kv"
)

// archives reports whether the archive has the past of keys under prefix.
func (a *API) archives(prefix string) bool {
	return a.Archive != nil && (prefix == "" || kv.Under(restore.ArchivedPrefix, kv.Key(prefix)))
}

// commits returns the commits after since that changed a key under prefix, from the archive and the history. A
// client that follows all keys from a revision on must learn that it has missed some, so it gets none from the archive.
func (a *API) commits(prefix, exclude string, since kv.Rev) ([]kv.Commit, error) {
	followsAll := prefix == "" && exclude == "" && !since.IsZero()
	if a.archives(prefix) && !followsAll {
		return a.Archive().History(prefix, since)
	}
	return a.Store.History(prefix, since, 0)
}

// previous returns the last revision before rev that this node has had.
func (a *API) previous(rev kv.Rev) kv.Rev {
	if a.Archive == nil {
		return rev.Previous()
	}
	return a.Archive().Previous(rev)
}

// statesAt returns the entries under prefix at two revisions. If one of them has left the history, both states are
// partial: they have only the archived entries.
func (a *API) statesAt(prefix string, from, to kv.Rev) (before, after iter.Seq[kv.Entry], partial bool, err error) {
	first, firstErr := a.Store.At(from)
	second, secondErr := a.Store.At(to)
	err = cmp.Or(secondErr, firstErr)
	if !errors.Is(err, kv.ErrCompacted) || !a.archives(prefix) {
		return first.Under(prefix), second.Under(prefix), false, err
	}
	archive := a.Archive()
	first, firstErr = archive.At(from)
	second, secondErr = archive.At(to)
	return archivedUnder(first, prefix), archivedUnder(second, prefix), true, cmp.Or(secondErr, firstErr)
}

func archivedUnder(view kv.View, prefix string) iter.Seq[kv.Entry] {
	return func(yield func(kv.Entry) bool) {
		for e := range view.Under(prefix) {
			if restore.Archived(e) && !yield(e) {
				return
			}
		}
	}
}

// earlier returns the view to roll back to. If it comes from the archive, the request is narrowed to what that has.
func (r *restoration) earlier(rev kv.Rev) (kv.View, error) {
	view, gone := r.Store.At(rev)
	if !errors.Is(gone, kv.ErrCompacted) || !r.archives(r.prefix) {
		return view, gone
	}
	view, err := r.Archive().At(rev)
	if err != nil || r.prefix != "" {
		return view, err
	}
	if slices.Contains(r.include, restore.Tokens) || slices.Contains(r.include, restore.ACME) {
		return view, fmt.Errorf("%w: tokens and acme can't be restored from it; add the prefix %s to restore the rest", gone, restore.ArchivedPrefix)
	}
	r.prefix = restore.ArchivedPrefix
	r.notice("only keys below %s/ are rolled back, because revision %d is no longer kept for others", r.prefix, rev.Rev)
	return view, nil
}

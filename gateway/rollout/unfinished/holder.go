package unfinished

import (
	"maps"
	"slices"

	"grapevine/gateway/spec"
	"grapevine/kv"
)

// History is the part of kv.Store that has earlier revisions.
type History interface {
	At(rev kv.Rev) (kv.View, error)
	History(prefix string, since kv.Rev, limit int) ([]kv.Commit, error)
}

// Holder holds back the writes of an unfinished restore, and lets all other writes pass. The zero value is ready for use. It is not
// safe for concurrent use.
type Holder struct {
	// History lets the Holder find the old values after a start. If it is nil, the Holder knows only the views that it has been given.
	History History

	seen  kv.View // the stored view up to which old is complete
	start kv.Rev  // the first revision of the restore that old belongs to; zero: none
	// old has the previous values of the keys that the restore has written. overlay has the same, and removes the record.
	old     map[kv.Key]kv.Effect
	overlay *kv.Overlay
}

// Holds reports whether a view is a result of Holder.View that has old values.
func Holds(view kv.View) bool { return view.Overlay().Has(Key) }

// View returns the configuration to serve for a stored view. That is the view itself if it has no record, or if the old values are
// unknown.
func (h *Holder) View(stored kv.View) kv.View {
	record, exists := stored.Get(Key)
	if !exists {
		*h = Holder{History: h.History, seen: stored}
		return stored
	}
	if h.start != record.CreateRev {
		h.begin(record.CreateRev)
	}
	if h.overlay == nil || h.seen.Head() != stored.Head() {
		if !h.follow(stored) {
			return stored
		}
		h.seen = stored
		h.overlay = kv.NewOverlay(slices.Collect(maps.Values(h.old)))
	}
	return stored.With(h.overlay)
}

// begin prepares for the restore whose first revision is start.
func (h *Holder) begin(start kv.Rev) {
	if !h.start.IsZero() { // seen is a state within an earlier restore
		h.seen = kv.View{}
	}
	if h.History != nil {
		h.seen, _ = h.History.At(start.Previous()) // the zero View if that revision is no longer kept
	}
	h.start, h.overlay = start, nil
	h.old = map[kv.Key]kv.Effect{Key: {Entry: kv.Entry{Key: Key}, Deleted: true}}
}

// follow updates h.old with the writes between h.seen and the given view. It returns false if they are unknown.
func (h *Holder) follow(stored kv.View) bool {
	commits, known := h.commitsUpTo(stored)
	others := map[kv.Key]kv.Effect{} // the writes that are not the restore's
	for _, commit := range commits {
		ofRestore := slices.ContainsFunc(commit.Effects, func(e kv.Effect) bool { return e.Entry.Key == Key })
		for _, effect := range commit.Effects {
			key := effect.Entry.Key
			_, isHeld := h.old[key]
			switch other, written := others[key]; {
			case key == Key || !isConfiguration(key): // only the configuration is held back, without the record itself
			case !ofRestore:
				delete(h.old, key)
				others[key] = effect
			case isHeld: // an earlier revision of the restore has saved the old value
			case written:
				other.Entry.ModRev = kv.Rev{} // a commit's effects don't have it
				h.old[key] = other
			default:
				h.old[key] = stateIn(h.seen, key)
			}
		}
	}
	return known
}

// commitsUpTo returns the commits between h.seen and the given view. Without a history, they are combined into one.
func (h *Holder) commitsUpTo(stored kv.View) (commits []kv.Commit, known bool) {
	if h.seen.Head() == (kv.Head{}) {
		return nil, false
	}
	if h.History != nil {
		if commits, err := h.History.History("gateway", h.seen.Rev(), 0); err == nil {
			return slices.DeleteFunc(commits, func(c kv.Commit) bool { return c.Rev.Compare(stored.Rev()) > 0 }), true
		}
	}
	keys, known := stored.ChangedSince(h.seen)
	var all kv.Commit
	for _, key := range keys {
		all.Effects = append(all.Effects, stateIn(stored, key))
	}
	return []kv.Commit{all}, known
}

// stateIn returns the effect that gives a key the state that it has in view.
func stateIn(view kv.View, key kv.Key) kv.Effect {
	entry, exists := view.Get(key)
	entry.Key = key
	return kv.Effect{Entry: entry, Deleted: !exists}
}

// isConfiguration reports whether operators write a key for gateways. The blocks and revocations of a snapshot apply at once.
func isConfiguration(key kv.Key) bool {
	return kv.Under("gateway", key) && !spec.Ephemeral(string(key)) && !spec.Managed(string(key))
}

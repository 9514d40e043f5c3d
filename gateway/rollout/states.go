package rollout

import (
	"maps"
	"slices"

	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// State is a configuration that some nodes serve, or will serve unless somebody intervenes.
type State struct {
	Stored kv.View
	// Pending are the rollouts whose Changes replace stored values. The last one has precedence.
	Pending []*Rollout
}

// States returns all states of a store: first the stored one, then those after the undo, with the canary, and with both.
func States(stored kv.View) []State {
	states := []State{{Stored: stored}}
	for _, kind := range [...]Kind{Unconfirmed, Canary} {
		if r := kind.Read(stored); r != nil {
			for _, s := range states {
				states = append(states, State{stored, append(slices.Clip(s.Pending), r)})
			}
		}
	}
	return states
}

// Without returns the state in which the rollout of a kind has no effect.
func (s State) Without(kind Kind) State {
	return State{s.Stored, xslices.Without(s.Pending, func(r *Rollout) bool { return r.Kind == kind })}
}

// View returns the keys of the state.
func (s State) View() kv.View { return s.After(s.Stored) }

// After returns the keys of the state after a write that leads from s.Stored to candidate. A key that the write changes
// has no pending value any more.
func (s State) After(candidate kv.View) kv.View {
	changes := map[kv.Key]kv.Effect{}
	for _, r := range s.Pending {
		for _, change := range r.Changes {
			before, _ := s.Stored.Get(change.Entry.Key)
			if now, _ := candidate.Get(change.Entry.Key); now.ModRev == before.ModRev {
				change.Entry.ModRev = kv.Rev{} // a saved value has the revision of the stored one, and would pass for it
				changes[change.Entry.Key] = change
			}
		}
	}
	if len(changes) == 0 {
		return candidate
	}
	return candidate.With(kv.NewOverlay(slices.Collect(maps.Values(changes))))
}

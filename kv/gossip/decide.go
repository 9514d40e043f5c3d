package gossip

import "grapevine/kv"

// relation is the result of comparing another node's head of a stream with this node's.
type relation int

const (
	equal  relation = iota
	older           // same history, judging by the revision; we have more
	newer           // same history, judging by the revision; they have more
	forked          // same epoch and revision, but another hash
	blank           // they have nothing; the epoch doesn't matter
	first           // we have nothing, and they have something
	lowerEpoch
	rival // an epoch with the same number but another id
	higherEpoch
)

// relate compares heads. It checks neither the signature of theirs nor whether an older one is in our history.
func relate(ours, theirs kv.Head) relation {
	switch {
	case theirs.Rev == ours.Rev && theirs.EpochID == ours.EpochID && theirs.Hash == ours.Hash:
		return equal
	case isBlank(theirs):
		return blank
	case isBlank(ours):
		return first
	case theirs.Rev.Epoch < ours.Rev.Epoch:
		return lowerEpoch
	case theirs.Rev.Epoch > ours.Rev.Epoch:
		return higherEpoch
	case theirs.EpochID != ours.EpochID:
		return rival
	case theirs.Rev.Rev < ours.Rev.Rev:
		return older
	case theirs.Rev.Rev > ours.Rev.Rev:
		return newer
	}
	return forked
}

// isBlank reports whether nothing was ever written to a store. Every node begins in an epoch of its own, which
// has no meaning before the first write.
func isBlank(h kv.Head) bool { return h.Rev.Rev == 0 && h.Signature == [64]byte{} }

// raftState is the state of a node that, together with the heads, determines what it may accept.
type raftState struct {
	inRaft    bool // this node gets changes from raft
	stalls    bool // raft delivers nothing
	ownQuorum bool // this node's quorum responds and is in its epoch
	leads     bool // this node leads, and its store has everything committed before
}

// decision is the reaction to a head.
type decision int

const (
	nothing  decision = iota
	answer            // send our head: they lack something
	pull              // fetch the missing changes
	replace           // fetch a snapshot that replaces our state
	diverged          // the alarms, see AlarmKind
	rivals
	epochAhead
	leaderBehind
)

// decide returns the reaction to a head. For pull, replace and the alarms, the caller must verify the head first.
func decide(ours, theirs kv.Head, s raftState) decision {
	switch relate(ours, theirs) {
	case older, blank, lowerEpoch:
		return answer
	case newer:
		return s.take(pull, nothing)
	case first:
		return s.take(replace, nothing)
	case forked:
		return diverged
	case rival:
		return rivals
	case higherEpoch:
		if s.ownQuorum {
			return epochAhead
		}
		return s.take(replace, epochAhead)
	}
	return nothing
}

// take returns taking if this node may accept changes, an alarm if it leads and seems behind, else others.
func (s raftState) take(taking, others decision) decision {
	switch {
	case s.leads && taking == pull:
		return leaderBehind
	case s.inRaft && !(s.stalls && taking == pull):
		return others
	}
	return taking
}

// follows reports whether changes can be applied, given the relation of the head before them.
func follows(since relation) bool { return since == equal || since == older }

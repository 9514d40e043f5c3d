package gossip

import (
	"context"
	"log/slog"
	"testing"
)

// namedStream is a stream of which only the id is used.
type namedStream struct{ Stream }

func (namedStream) ID() StreamID { return OperatorStream }

func TestEdgesAreAskedAgainAfterAVoterHasFailed(t *testing.T) {
	q, w := newPuller(&Peer{log: slog.New(slog.DiscardHandler)}), &missingChanges{}
	q.wanted[OperatorStream] = w
	var edge, voter Member
	edge.Role, voter.Role = Edge, Voter
	for i, step := range []struct {
		source      Member
		err         error
		votersFirst bool
	}{{edge, errNotVoter, true}, {voter, errBusy, true}, {voter, context.DeadlineExceeded, false}} {
		if q.record(namedStream{}, step.source, step.err); w.votersFirst != step.votersFirst {
			t.Errorf("after pull %d, votersFirst is %t", i, w.votersFirst)
		}
	}
}

package cluster

import (
	"context"
	"slices"
	"time"

	"grapevine/internal/base/peer"
	"grapevine/internal/base/sleep"
)

// hearingTime is how long a new leader may need to hear from the other voters. They have not talked to it before.
const hearingTime = 2 * time.Second

// awaitQuorumWithout returns nil as soon as the voters would have a quorum without a node's vote. If that doesn't happen within
// hearingTime, it returns the error of quorumWithout.
func (m *member) awaitQuorumWithout(ctx context.Context, node string) error {
	hearing, cancel := context.WithTimeout(ctx, hearingTime)
	defer cancel()
	err := m.quorumWithout(ctx, node)
	for err != nil && sleep.For(hearing, hearingTime/20) {
		err = m.quorumWithout(ctx, node)
	}
	return err
}

// quorumWithout returns an error if too few of the other voters can be reached to go on without a node's vote.
func (m *member) quorumWithout(ctx context.Context, node string) error {
	voters, unreachable := m.voters()
	others := len(voters) - 1
	if !slices.Contains(voters, node) || slices.Contains(unreachable, node) || others == 0 {
		return nil
	}
	// A voter counts as reachable for seconds after it has failed, so those that remain must respond now.
	remaining := slices.DeleteFunc(voters, func(voter string) bool { return voter == node || slices.Contains(unreachable, voter) })
	failures := peer.Map(remaining, peer.AllNodes, func(voter string) error {
		_, err := m.checkRaftHealth(ctx, voter)
		return err
	})
	for i, err := range failures {
		if err != nil {
			unreachable = append(unreachable, remaining[i])
		}
	}
	if 2*(others-len(unreachable)) > others {
		return nil
	}
	if 2*len(unreachable) > others { // this leader has no quorum even with that vote, so it may be the one that is cut off
		return m.notLeader()
	}
	return refusef("without the vote of node %q the cluster would accept no writes, because %s can't be reached; "+
		"start that node first, or remove it with agent force-leave", m.nameOf(node), firstNames(m.names(unreachable)))
}

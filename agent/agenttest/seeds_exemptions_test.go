package agenttest_test

import (
	"hash/fnv"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/testing/exempt"
	"grapevine/internal/testing/testutil"
)

// The conditions under which TestSeeds doesn't require one of its properties.
var (
	seedExemptions exempt.Set

	serviceIsNew        = seedExemptions.Add("new service", "a node keeps only the services that were stable before it was cut off")
	soleVoterWasAhead   = seedExemptions.Add("sole voter in the future", "its date ends the time to confirm a change")
	clockIsUnchecked    = seedExemptions.Add("unchecked clock", "a sole voter dates a revocation wrongly until others have measured its clock")
	nodeIsNotLive       = seedExemptions.Add("node is not live", "success for all nodes means all live nodes")
	otherOfTwoIsNamed   = seedExemptions.Add("other of two nodes", "the one with the quorum can't tell that it is cut off, and names the other")
	halfHasQuorum       = seedExemptions.Add("half with the quorum", "nodes that a majority has outlived don't count, and of equal halves, that with the quorum succeeds")
	nodeCannotRejoin    = seedExemptions.Add("node can't rejoin", "a join needs TCP and large packets, so the node isn't live for those that have restarted")
	stopWasAnnounced    = seedExemptions.Add("announced stop", "a node whose last message was its stop doesn't count, and is named, although it may have started again")
	noMajority          = seedExemptions.Add("no majority", "writes need a majority of voters with working links and disks")
	majorityWasLost     = seedExemptions.Add("majority lost", "the voters have changed during the check, and the new ones have no majority")
	snapshotNeedsVoter  = seedExemptions.Add("snapshot needs a voter", "a node takes no snapshot from an edge")
	purgeHasNoPath      = seedExemptions.Add("purge without a path", "a purge travels only over working links")
	billedInFuture      = seedExemptions.Add("billed in the future", "a node with a date in the future counts requests for a later period")
	placeHasNoOwner     = seedExemptions.Add("place without an owner", "a node that loses a queue's owner keeps its requests, and uses its share")
	ownersDiffer        = seedExemptions.Add("several owners", "while nodes disagree about a queue's owner, each owner grants the full limit")
	ownerWasUnreachable = seedExemptions.Add("unreachable owner", "a queue's owner frees the places of a node that is silent")
)

// Few seeds reach these cases, in which a write for all nodes succeeds without the last of three.
func TestRareExemptionsOfSeeds(t *testing.T) {
	testutil.Slow(t)
	for name, faults := range map[string]func(*seedRun){
		"half with the quorum": func(r *seedRun) {
			r.cut(r.nodes[2:], r.nodes[:2], "all")
			r.pause(time.Minute)
			r.cut(r.nodes[:1], r.nodes[1:], "all")
		},
		"announced stop": func(r *seedRun) {
			last := r.nodes[2]
			r.halt(last, last.Stop)
			r.pause(2 * time.Second)
			r.cut(r.nodes[:1], r.nodes[1:], "all")
			r.start(last)
		},
		"node can't rejoin": func(r *seedRun) {
			last := r.nodes[2]
			r.inject(last, func(m networkModel) {
				for _, other := range r.allExcept(last) {
					m.blackHoles[[2]*seedNode{last, other}] = true
					m.blackHoles[[2]*seedNode{other, last}] = true
				}
			}, "black hole")
			r.cutPower()
		},
	} {
		t.Run(name, func(t *testing.T) {
			seedExemptions.Report(t)
			r := &seedRun{seed: 1, events: fnv.New64a()}
			defer r.report(t, true)
			synctest.Test(t, func(t *testing.T) {
				r.begin(t)
				r.form(3, 1)
				r.configure()
				faults(r)
				r.pause(recoveryTime)
				r.writeThrough(r.nodes[0], 3000, 10*time.Second, true, func(response adminResponse) {
					if response.status != http.StatusOK {
						t.Errorf("the write returns %s", response)
					}
				})
				r.awaitCalls()
			})
		})
	}
}

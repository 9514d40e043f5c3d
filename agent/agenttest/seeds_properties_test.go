package agenttest_test

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/gateway/httpcache/purge"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// The properties that TestSeeds checks.
const (
	writesAreKept       = "no acknowledged write is lost"
	rejectionsHold      = "a rejected write changes nothing"
	nodesCatchUp        = "a node with a path to a current node becomes current"
	majorityWrites      = "writes succeed on a majority whose links work"
	largeWritesSucceed  = "a large write succeeds if all links work"
	lagIsReported       = "a node that is behind raises an alarm"
	servicesAreKept     = "a node that is cut off keeps reachable services"
	servicesAgree       = "all nodes give the same answer for a service"
	clusterRecovers     = "the cluster recovers after healing"
	successIsTrue       = "success for all nodes is true on all"
	purgesArrive        = "a purge reaches every node with a path"
	revocationsHold     = "a revocation ends present tokens"
	timeToConfirmIsKept = "an unconfirmed change lasts as long as requested"
	placesAreCounted    = "no place of a shared queue is lost or given twice"
	billIsExact         = "each served request is billed once"
	proceduresWork      = "the manual's procedures succeed"
	clusterIsWhole      = "the cluster is whole after healing"
	nodesKeepRunning    = "no node gives up"
	promisesAreOnDisk   = "commits and votes are on disk"
	disksRecover        = "a node stores again, or names the step that helps"
)

const (
	// recoveryTime is how long the cluster may take to react to a fault or its end, apart from transfers. It is far more
	// than it needs, so that no order of goroutines fails a correct cluster.
	recoveryTime = 2 * time.Minute
	// stableAfter is how long a link must have worked before its nodes must know each other's services.
	stableAfter = 5 * time.Second
)

// nodeObservations is the history of a node, as far as the properties need it.
type nodeObservations struct {
	// group has the nodes with which it can exchange packets, directly or through others, and itself.
	group []*seedNode
	// cutOffSince is when its group became a small part of the running nodes, and heardSince when it began to have a direct
	// link to each node of its group. They are zero while that is not so.
	cutOffSince, heardSince time.Time
	// pairedFor is how long its previous group lasted, if that had two nodes. groupSince is when the current one began.
	pairedFor  time.Duration
	groupSince time.Time
	// usedSince has the owners whose services it uses, and since when without interruption.
	usedSince map[*seedNode]time.Time
	// wasInFuture is set once it has had a date in the future.
	wasInFuture bool
	leads       bool
}

// noteChange updates what follows from the model and from the set of running nodes.
func (r *seedRun) noteChange() {
	r.changed = time.Now()
	r.noteLinks()
	running := r.running()
	for _, n := range r.nodes {
		group := r.reachable(n, r.model.hears)
		if slices.ContainsFunc(group, func(other *seedNode) bool { return !slices.Contains(n.group, other) }) {
			n.heardSince = time.Time{}
		}
		n.setGroup(group)
		n.wasInFuture = n.wasInFuture || r.model.hosts[n].clock > maxSkew
		n.heardSince = heldSince(n.heardSince, linkedToAll(n, group, r.model.hears) && !slices.ContainsFunc(group, r.model.wrongDate))
		n.cutOffSince = heldSince(n.cutOffSince, n.Up() && len(running) > 1 && len(group) <= max(1, len(running)/4))
	}
}

func (n *seedNode) setGroup(group []*seedNode) {
	if len(group) != len(n.group) {
		n.pairedFor = 0
		if len(n.group) == 2 {
			n.pairedFor = time.Since(n.groupSince)
		}
		n.groupSince = time.Now()
	}
	n.group = group
}

// heldSince returns since when a condition has been true, or zero if it is false.
func heldSince(since time.Time, holds bool) time.Time {
	switch {
	case !holds:
		return time.Time{}
	case since.IsZero():
		return time.Now()
	}
	return since
}

// observe checks the properties that must hold at every moment.
func (r *seedRun) observe() {
	r.hashNodes()
	r.sell()
	r.checkQueue()
	r.observeVoters()
	for _, n := range r.running() {
		if err, ended := n.Ended(); ended {
			r.violated(nodesKeepRunning, "%s has ended: %v", n, err)
		}
		r.checkDisk(n)
		r.checkServices(n)
		r.checkTimeToConfirm(n)
	}
}

// checkServices checks that a node that is cut off still has the services that it used before.
func (r *seedRun) checkServices(n *seedNode) {
	if n.usedSince == nil {
		n.usedSince = map[*seedNode]time.Time{}
	}
	view := n.Store.View()
	for _, owner := range r.nodes {
		entry, shown := view.Get(owner.serviceKey())
		since := n.usedSince[owner]
		switch {
		case n.cutOffSince.IsZero() || !owner.Up() || slices.Contains(n.group, owner):
			n.usedSince[owner] = heldSince(since, shown && !entry.Own.Orphaned && r.model.works(n, owner))
		case !shown && !since.IsZero() && !serviceIsNew.If(n.cutOffSince.Sub(since) < stableAfter):
			r.violated(servicesAreKept, "%s has dropped the service of %s, %v after it was cut off", n, owner, time.Since(n.cutOffSince))
		}
	}
}

// checkTimeToConfirm checks that a node has reverted no change too early.
func (r *seedRun) checkTimeToConfirm(n *seedNode) {
	const tolerance = 5 * time.Second
	for _, c := range r.promises.unconfirmed {
		c.overtaken = c.overtaken || len(r.voters.current) == 1 && r.model.hosts[r.voters.current[0]].clock > maxSkew
		early := c.rev != (kv.Rev{}) && time.Since(c.sent) < c.within-tolerance && n.has(c.rev) && n.Get(c.key) == ""
		if early && !soleVoterWasAhead.If(c.overtaken) {
			r.violated(timeToConfirmIsKept, "%s was reverted after %v of %v", c.key, time.Since(c.sent), c.within)
		}
	}
}

func (n *seedNode) has(rev kv.Rev) bool { return n.served().Compare(rev) >= 0 }

// checkTrueOnAll checks a command that has just reported success for all nodes. That means all live nodes, so a node with a
// fault may be left out. But a node that is cut off must not take itself for the cluster.
func (r *seedRun) checkTrueOnAll(e seedEffect, sent time.Time, applied operation.Applied) {
	cutOff := !e.through.cutOffSince.IsZero() && r.changed.Before(sent)
	for _, n := range r.running() {
		live := slices.Contains(e.through.group, n) && !n.heardSince.IsZero() && sent.Sub(n.heardSince) > recoveryTime/2
		owed := n == e.through && r.changed.Before(sent) || live || cutOff && !slices.Contains(e.through.group, n)
		switch {
		case slices.Contains(applied.Missing, n.Name):
		case n.has(e.rev) && e.holds(n):
		case nodeIsNotLive.If(!owed):
		case otherOfTwoIsNamed.If(len(r.running()) == 2 && slices.Contains(applied.Unreachable, n.Name)):
		case halfHasQuorum.If(r.isHalfWithQuorum(e.through) && slices.Contains(applied.Unreachable, n.Name)):
		case stopWasAnnounced.If(r.isMajorityWithoutStopped(e.through) && slices.Contains(applied.Unreachable, n.Name)):
		case nodeCannotRejoin.If(!cutOff && r.cannotRejoin(n, e.through)):
		default:
			r.violated(successIsTrue, "%s through %s reported %d of %d nodes, but has no effect on %s", e.name, e.through, applied.Nodes, applied.Of, n)
		}
	}
}

// isHalfWithQuorum reports whether n is the only voter, and has lost the one node with which it may have outlived all others.
func (r *seedRun) isHalfWithQuorum(n *seedNode) bool {
	const fastestDetection = 3 * time.Second
	return len(n.group) == 1 && n.pairedFor >= fastestDetection && slices.Equal(r.voters.current, []*seedNode{n})
}

// isMajorityWithoutStopped reports whether n's group is a majority, or the half with the quorum, without the nodes outside it
// whose last message to n was their stop.
func (r *seedRun) isMajorityWithoutStopped(n *seedNode) bool {
	isOutside := func(other *seedNode) bool { return !slices.Contains(n.group, other) }
	outside := r.nodesWhere(isOutside)
	silent := len(xslices.Without(outside, n.lastHeardStopOf))
	hasQuorum := 2*len(xslices.Without(r.voters.current, isOutside)) > len(r.voters.current)
	return silent < len(outside) && (silent < len(n.group) || (silent == len(n.group) && hasQuorum))
}

func (n *seedNode) lastHeardStopOf(other *seedNode) bool {
	return slices.ContainsFunc(n.Store.Owners(), func(s ephemeral.Status) bool { return string(s.Owner) == other.ID && s.Held })
}

// cannotRejoin reports whether a node hasn't met n since its start, and no path between them carries a join in any direction.
func (r *seedRun) cannotRejoin(n, restarted *seedNode) bool {
	joins := func(a, b *seedNode) bool { return r.model.calls(a, b) || r.model.calls(b, a) }
	return status(restarted.Simulated, n.Simulated) == "" && !slices.Contains(r.reachable(n, joins), restarted)
}

// checkProgress checks what the cluster must achieve while the current faults last.
func (r *seedRun) checkProgress() {
	r.awaitCalls()
	writable := r.checkMajorityWrites()
	if writable && r.transferTime() > 0 && r.chance(0.5) {
		r.checkLargeWrite()
	}
	r.checkCatchUp()
	r.checkEffects()
	r.checkLagIsReported()
}

func (r *seedRun) awaitCalls() {
	if !r.await(2*operation.MaxBound+recoveryTime, func() bool { return r.calls == 0 }) {
		r.t.Fatalf("%d calls have ignored their time limit", r.calls)
	}
}

// timeout returns the time limit for progress.
func (r *seedRun) timeout() time.Duration { return recoveryTime + r.transferTime() }

// checkMajorityWrites checks that a majority of the voters accepts writes, if the links of any majority work. These need
// not be the same voters, because a voter can't write if it has lost only its link to the leader. A voter with working links
// to all running voters must accept them, too. The result reports whether writes have succeeded.
func (r *seedRun) checkMajorityWrites() bool {
	r.observeVoters()
	if noMajority.If(!r.voters.mustWrite(r.model)) {
		return false
	}
	failures, enough := r.writeUntil(r.runningVoters, func(written []*seedNode) bool {
		voters := r.runningVoters()
		owed := func(n *seedNode) bool { return !slices.Contains(written, n) && linkedToAll(n, voters, r.model.works) }
		return len(written) > min(len(r.voters.current), r.voters.wanted)/2 && !slices.ContainsFunc(voters, owed)
	})
	if !enough && !majorityWasLost.If(!r.voters.mustWrite(r.model)) {
		r.violated(majorityWrites, "the voters are %v, and writes fail on %.300s", r.voters.current, failures)
	}
	return enough
}

// checkAllWrite checks that every node accepts writes.
func (r *seedRun) checkAllWrite() {
	failures, enough := r.writeUntil(r.running, func(written []*seedNode) bool { return len(written) == len(r.nodes) })
	if !enough {
		r.violated(clusterRecovers, "writes fail on %.300s", failures)
	}
	r.awaitCalls()
}

// writeUntil repeats a write through each of the nodes until it succeeds, or enough have. It returns the last response of
// the other nodes.
func (r *seedRun) writeUntil(nodes func() []*seedNode, enough func(written []*seedNode) bool) (failures map[*seedNode]adminResponse, ok bool) {
	const timeout = 10 * time.Second
	var written []*seedNode
	failures, sent := map[*seedNode]adminResponse{}, map[*seedNode]time.Time{}
	return failures, r.await(r.timeout(), func() bool {
		if enough(written) {
			return true
		}
		for _, n := range nodes() {
			if slices.Contains(written, n) || time.Since(sent[n]) < timeout {
				continue
			}
			sent[n] = time.Now()
			r.writeThrough(n, 3000, timeout, false, func(response adminResponse) {
				switch {
				case slices.Contains(written, n):
				case response.acknowledged():
					written = append(written, n)
					delete(failures, n)
				default:
					failures[n] = response
				}
			})
		}
		return false
	})
}

// checkLargeWrite checks that a large write succeeds on a stable cluster, however slow its links are.
func (r *seedRun) checkLargeWrite() {
	running := r.running()
	if !r.model.hasClique(running, len(running)) {
		return
	}
	r.checkCatchUp()
	n, size := anyOf(r, running), r.largeSize()
	r.writeThrough(n, size, operation.MaxBound, false, func(response adminResponse) {
		if !response.acknowledged() {
			r.violated(largeWritesSucceed, "%d bytes through %s: %s", size, n, response)
		}
	})
	r.awaitCalls()
	r.checkMajorityWrites()
}

// checkCatchUp checks that each node gets the newest revision of the nodes to which it has a path.
func (r *seedRun) checkCatchUp() {
	goals := map[*seedNode]kv.Rev{}
	for _, n := range r.running() {
		for _, source := range r.reachable(n, r.model.calls) {
			if source.served().Compare(goals[n]) > 0 {
				goals[n] = source.served()
			}
		}
	}
	r.checkEventually(nodesCatchUp, "is behind", func(n *seedNode) bool {
		return n.has(goals[n]) || snapshotNeedsVoter.If(slices.ContainsFunc(r.reachable(n, r.model.calls), r.needsVoter))
	})
}

// needsVoter reports whether the neighbours that are ahead of a node could only send it a snapshot, and are all edges.
func (r *seedRun) needsVoter(n *seedNode) bool {
	ahead := r.nodesWhere(func(m *seedNode) bool { return m.Up() && r.model.calls(n, m) && m.served().Compare(n.served()) > 0 })
	return len(ahead) > 0 && !slices.ContainsFunc(ahead, func(m *seedNode) bool {
		_, err := m.Store.History("", n.served(), 1)
		return m.Role() != "edge" || !errors.Is(err, kv.ErrCompacted)
	})
}

// checkEventually checks that a condition becomes true at least once on each running node.
func (r *seedRun) checkEventually(property, otherwise string, holds func(*seedNode) bool) {
	failing, timeout := r.running(), r.timeout()
	if !r.await(timeout, func() bool {
		failing = slices.DeleteFunc(failing, holds)
		return len(failing) == 0
	}) {
		r.violated(property, "after %v, %v %s", timeout, failing, otherwise)
	}
}

// checkEffects checks that all acknowledged commands have their effect on the nodes that have their revision. A purge has
// none, and must reach the nodes that have a path to the node that got it.
func (r *seedRun) checkEffects() {
	for _, e := range r.promises.effects {
		if e.property == purgesArrive {
			r.checkEventually(e.property, "lacks "+e.name+" through "+e.through.Name, func(n *seedNode) bool {
				return e.holds(n) || purgeHasNoPath.If(!slices.Contains(r.reachable(n, r.model.works), e.through))
			})
			continue
		}
		for _, n := range r.running() {
			if n.has(e.rev) && !e.holds(n) {
				r.violated(e.property, "%s through %s has revision %s, but no effect on %s at %s", e.name, e.through, e.rev, n, n.served())
			}
		}
	}
}

// checkLagIsReported checks that each node that lacks an acknowledged write says so, or says that it has no leader. A brief
// report is not enough, because an operator would miss it.
func (r *seedRun) checkLagIsReported() {
	const lasting = 20 * time.Second
	newest, since := r.promises.newest, map[*seedNode]time.Time{}
	r.checkEventually(lagIsReported, "lacks revision "+newest.String()+" silently", func(n *seedNode) bool {
		if n.has(newest) {
			return true
		}
		s := n.Cluster.NodeState()
		reported := s.Stale || slices.ContainsFunc(s.Alarms, func(alarm string) bool { return strings.Contains(alarm, "behind") })
		since[n] = heldSince(since[n], reported)
		return reported && time.Since(since[n]) >= lasting
	})
}

// checkHealed checks that the cluster recovers completely without faults.
func (r *seedRun) checkHealed() {
	r.checkProgress()
	r.checkAllWrite()
	r.checkStoresAgain()
	r.checkEventually(clusterRecovers, "is stale or has an alarm", func(n *seedNode) bool {
		s := n.Cluster.NodeState()
		return !s.Stale && len(s.Alarms) == 0
	})
	r.checkEventually(writesAreKept, "lacks revision "+r.promises.newest.String(), func(n *seedNode) bool { return n.has(r.promises.newest) })
	r.checkEventually(clusterRecovers, "lacks a service", func(n *seedNode) bool {
		return !slices.ContainsFunc(r.nodes, func(owner *seedNode) bool { return instanceState(n.Simulated, owner.Name) != "active" })
	})
	for _, c := range r.promises.unconfirmed {
		if !c.confirmed && !r.await(c.within+recoveryTime, func() bool { return r.nodes[0].Get(c.key) == "" }) {
			r.violated(timeToConfirmIsKept, "%s is not reverted after %v of %v", c.key, time.Since(c.sent), c.within)
		}
	}
	if !r.await(recoveryTime, r.cluster.Equal) {
		r.violated(nodesCatchUp, "the nodes differ after healing")
	}
	r.checkEffects()
	for _, key := range r.promises.rejected {
		if r.nodes[0].Get(key) != "" {
			r.violated(rejectionsHold, "%s exists", key)
		}
	}
}

// checkVoters checks that a cluster without faults gets the voters of the manual's table, and that all nodes know each other.
func (r *seedRun) checkVoters() {
	isWhole := func(n *seedNode) bool {
		s := n.Cluster.NodeState()
		return n.Alive() == len(r.nodes) && s.Leader != "" && s.Voters == r.voters.wanted && s.Reachable == s.Voters
	}
	if !r.await(2*recoveryTime, func() bool {
		r.observeVoters()
		return len(r.voters.current) == r.voters.wanted && r.voters.previous == nil && len(r.nodesWhere(isWhole)) == len(r.nodes)
	}) {
		r.violated(clusterIsWhole, "the voters are %v, of %d; %v agree", r.voters.current, r.voters.wanted, r.nodesWhere(isWhole))
	}
}

// checkWaitForAll checks that no node of a cluster without faults takes itself for cut off.
func (r *seedRun) checkWaitForAll() {
	complete, sent := map[*seedNode]bool{}, map[*seedNode]time.Time{}
	r.checkEventually(clusterIsWhole, "fails to wait for all nodes", func(n *seedNode) bool {
		if time.Since(sent[n]) > 10*time.Second && !complete[n] {
			sent[n] = time.Now()
			r.call(n, http.MethodPost, "/v1/cache/purge?timeout=5s&wait=all", purge.Purge{Tag: "none"}, func(response adminResponse) {
				complete[n] = complete[n] || response.complete()
			})
		}
		return complete[n]
	})
	r.awaitCalls()
}

// checkWhole checks what an operator expects when all faults have ended.
func (r *seedRun) checkWhole() {
	r.checkVoters()
	r.checkWaitForAll()
	// The pause after a failed order doubles, so it can be as long as the faults were.
	const longestPause = 30 * time.Minute
	lacks := func(n *seedNode) bool {
		return !r.hasAllCertificates(n) || len(n.Alarms())+len(n.Cluster.NodeState().Alarms) > 0
	}
	if !r.await(longestPause, func() bool { return len(r.nodesWhere(lacks)) == 0 }) {
		r.violated(clusterIsWhole, "%v have an alarm, or lack a certificate for one of %v", r.nodesWhere(lacks), r.hosts)
	}
}

// voterHistory follows Raft's configuration, as the leaders report it.
type voterHistory struct {
	wanted  int
	current []*seedNode
	// previous is the configuration before current, until current is certainly committed.
	previous []*seedNode
	changed  time.Time
	// complete is the last committed configuration with the wanted number of voters.
	complete []*seedNode
}

func (r *seedRun) observeVoters() {
	const commitTime = 3 * time.Second // a leader without a quorum steps down sooner
	leaders := r.nodesWhere(func(n *seedNode) bool { return n.Up() && n.Cluster.Leads() })
	if len(leaders) != 1 {
		r.voters.changed = time.Now()
		return
	}
	peers, err := leaders[0].Cluster.Peers(r.t.Context())
	if err != nil {
		return
	}
	voters := r.nodesWhere(func(n *seedNode) bool {
		return slices.ContainsFunc(peers, func(p membership.Peer) bool { return p.ID == n.ID && p.Role == "voter" })
	})
	switch v := &r.voters; {
	case !slices.Equal(voters, v.current):
		r.note("%s has the voters %v", leaders[0], voters)
		v.previous, v.current, v.changed = v.current, voters, time.Now()
	case time.Since(v.changed) > commitTime:
		v.previous = nil
		if len(voters) == v.wanted {
			v.complete = voters
		}
	}
}

// mustWrite reports whether the links of a majority of the voters work. A voter that is added to replace another must not
// raise the size of that majority.
func (v *voterHistory) mustWrite(m networkModel) bool {
	majority := func(voters []*seedNode) bool { return m.hasClique(voters, len(voters)/2+1) }
	if len(v.current) > v.wanted {
		remaining := slices.DeleteFunc(slices.Clone(v.complete), func(n *seedNode) bool { return !slices.Contains(v.current, n) })
		if m.hasClique(remaining, v.wanted/2+1) {
			return true
		}
	}
	return majority(v.current) && (v.previous == nil || majority(v.previous))
}

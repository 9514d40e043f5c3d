package events

import (
	"slices"
	"time"
	"unique"

	"grapevine/internal/base/peer"
)

// A problem that no node reports has not necessarily ended. A node forgets its problems when it restarts, and reports
// nothing while it is down. So the reporter needs evidence: a node that saw the problem and has run ever since, or a
// node that has seen the subject work.

// Evidence is what a node knows about a destination or a circuit breaker for which it has no problem.
type Evidence string

// Values of Evidence.
const (
	Absent  Evidence = ""        // the node's configuration lacks the subject
	Untried Evidence = "untried" // since the node started, it has not seen the subject work
	Works   Evidence = "works"
	Down    Evidence = "down" // the subject depends on an announced service that is down
)

// needsTraffic reports whether a node may notice a problem of this kind only when it gets requests.
func (k Kind) needsTraffic() bool { return k == DestinationFailed || k == BreakerOpened }

// followsService reports whether a problem of this kind lasts while the service behind its subject is down.
func (k Kind) followsService() bool { return k.needsTraffic() || k == RouteFailed }

// endReason returns why a problem has ended. reason is the result of ended.
func (r *reporter) endReason(begin Event, reason string) string {
	if r.wasDown[begin.ID] && !r.o.Gateway.Serves(begin.Subject) {
		return notReturned
	}
	if begin.Kind == OutageBegan && !r.o.Gateway.Recovered(begin.Subject) {
		return notServed
	}
	if r.o.Gateway.Removed(begin) {
		return removed
	}
	return reason
}

// ended reports whether a problem that no node reports has ended. It returns false if the reports may be incomplete.
func (r *reporter) ended(begin Event, members []peer.Member) (reason string, ended bool) {
	switch begin.Kind {
	case QuorumLost:
		return "", true
	case NodeFailed:
		return r.nodeFailureEnded(begin, members)
	case NodeDrained: // without a quorum, memberProblems leaves it out
		reason, ended = r.nodeFailureEnded(begin, members)
		return reason, ended && r.hasQuorum()
	case NodeBehind, NodeUnreachable: // nobody reports these problems of a dead node
		if slices.ContainsFunc(members, func(m peer.Member) bool { return m.ID == begin.Subject.NodeID && m.Dead }) {
			return "", false
		}
	}
	var live, saw []*participant
	for _, p := range r.peers {
		if p.silent() {
			continue
		}
		if p.started.IsZero() || slices.Contains(p.truncated, begin.Kind) {
			return "", false
		}
		if live = append(live, p); slices.Contains(begin.SeenBy, p.Name) {
			saw = append(saw, p)
		}
	}
	problem := Problem{Kind: begin.Kind, Subject: begin.Subject}
	restarted := func(p *participant) bool { return time.Since(p.started) < r.age(begin) }
	if begin.Kind.followsService() {
		r.doubts = append(r.doubts, problem)
	}
	// All nodes are asked, because one that has restarted or gets no requests forgets such a service.
	if slices.ContainsFunc(live, func(p *participant) bool { return p.evidence[problem] == Down }) {
		r.wasDown[begin.ID] = true
		return "", false
	}
	for _, p := range saw {
		if restarted(p) && begin.Kind.group() != MaintenanceForgotten.group() && time.Since(p.started) < warmUp && p.evidence[problem] != Works {
			return "", false
		}
	}
	if len(saw) > 0 {
		witnessed := slices.ContainsFunc(saw, func(p *participant) bool { return !restarted(p) && !p.isBehindBreaker(problem) })
		works, absent := evidenceOf(saw, problem)
		return "", witnessed || !begin.Kind.needsTraffic() || works || absent
	}
	// Without a quorum, the nodes that saw the problem may still see it on the other side of a partition. A node that
	// is down still has its own problems, such as a certificate file or a local maintenance.
	left := !slices.ContainsFunc(members, func(m peer.Member) bool { return (m.Dead || m.Alive) && slices.Contains(begin.SeenBy, m.Name) })
	if begin.Kind.needsTraffic() {
		works, absent := evidenceOf(live, problem)
		return noReport, r.hasQuorum() && (works || absent && (left || r.o.Gateway.Removed(begin)))
	}
	return noReport, r.hasQuorum() && left
}

// isBehindBreaker reports whether a problem is about a destination whose cluster has an open breaker on the node. After
// an ejection, such a destination can wait for minutes for the request that shows whether it works.
func (p *participant) isBehindBreaker(problem Problem) bool {
	return problem.Kind == DestinationFailed && slices.ContainsFunc(p.problems, func(other unique.Handle[Problem]) bool {
		return other.Value().Kind == BreakerOpened && other.Value().Subject.Cluster == problem.Subject.Cluster
	})
}

// noReport is the reason why a problem ends while none of the nodes that saw it is alive.
const noReport = "no live node reports the problem"

// evidenceOf reports whether one of the nodes has seen the subject of a problem work, and whether all of them lack it.
func evidenceOf(nodes []*participant, problem Problem) (works, absent bool) {
	absent = true
	for _, p := range nodes {
		evidence, asked := p.evidence[problem]
		works, absent = works || evidence == Works, absent && asked && evidence == Absent
	}
	return works, absent
}

func (r *reporter) nodeFailureEnded(begin Event, members []peer.Member) (reason string, ended bool) {
	i := slices.IndexFunc(members, func(m peer.Member) bool { return m.ID == begin.Subject.NodeID })
	switch {
	case i < 0: // a reporter that has started later may not know the dead node
		return notAMember, r.age(begin) > forgetNodeAfter
	case members[i].Alive: // gossip may be out of date, so the node must respond
		return "", !slices.ContainsFunc(r.peers, func(p *participant) bool {
			return p.ID == members[i].ID && (p.started.IsZero() || !p.failingSince.IsZero())
		})
	}
	return notAMember, !members[i].Dead
}

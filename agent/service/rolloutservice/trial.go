package rolloutservice

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"grapevine/gateway/plan"
	"grapevine/gateway/rollout"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// The leader measures a canary in rounds. In each round, it asks all participating nodes for their request counts, adds them to
// the subjects, and compares the canary with the baseline (see compare.go).
//
// A canary on all nodes has no other nodes as its baseline. It begins with a lead: a period in which the nodes still serve the
// old values, and whose requests become the baseline.

const (
	// warmUp is the time for new connections after all canary nodes serve the new values. Its requests are not counted.
	warmUp = 2 * time.Second
	// maxSilence is how long a canary node may fail to report that it serves the new values.
	maxSilence = 8 * time.Second
	// minWorseRounds is the number of rounds in a row that must look worse before an early abort. Errors come in bursts,
	// which a confidence interval takes for strong evidence.
	minWorseRounds = 3
)

// reply is a node's response in a round.
type reply struct {
	rollout.Report
	err  error
	dead bool
}

// decision is the result of a round. An empty reason means that the canary goes on. Otherwise it is promoted or aborted.
type decision struct {
	promote bool
	reason  string
}

// participants returns the nodes of both groups, the canary's first.
func participants(r *rollout.Rollout) []rollout.Node { return slices.Concat(r.Nodes, r.Baseline) }

// trial is one leader's measurement of a canary.
type trial struct {
	*rollout.Rollout
	nodes    []participant
	subjects map[string]*subject
	// began is when the counting began, or will begin. It is zero until all canary nodes serve the new values.
	began       time.Time
	counting    bool
	measured    time.Duration
	comparisons []rollout.Comparison
	canaryOnly  streak

	leadEnd time.Time // when the lead ends, by the leader's clock
	applies bool      // the lead is over, so the nodes are told to serve the new values
}

// participant is a canary node or a baseline node.
type participant struct {
	rollout.Node
	isCanary bool
	heard    time.Time      // when it last reported on this canary, or when the trial began
	last     rollout.Report // its previous report, whose counts are subtracted from the next; zero before the counting begins
}

// subject has the counts of the requests for one changed or affected key, or of all requests.
type subject struct {
	role        role
	all         sample
	worseRounds map[signalKey]int
	// ignoresLatency is set for the subject of all requests while keysShowLatency returns true.
	ignoresLatency bool
	// failing describes a destination that has failed only on canary nodes in the last failingRounds rounds.
	failing       string
	failingRounds int
}

// newTrial begins a measurement. current is a view with the old values.
func newTrial(r *rollout.Rollout, current kv.View) *trial {
	t := &trial{Rollout: r, subjects: map[string]*subject{rollout.AllRequests: {role: wholeNode}}}
	for i, n := range participants(r) {
		t.nodes = append(t.nodes, participant{Node: n, isCanary: i < len(r.Nodes)})
	}
	for i, change := range r.Changes {
		name := rollout.SubjectOf(i, change.Entry.Key)
		if role := roleOf(change, current); t.subjects[name] == nil || role == changed {
			t.subjects[name] = &subject{role: role}
		}
	}
	return t
}

// request returns the request for the next round. It lists the affected routes that any node has reported, so that all nodes
// count them.
func (t *trial) request() rollout.Request {
	q := rollout.Request{Canary: t.ID, Apply: t.applies}
	for name, s := range t.subjects {
		if s.role == affected {
			q.Keys = append(q.Keys, kv.Key(name))
		}
	}
	return q
}

// round processes the replies of one round, which are in the order of participants, and returns the decision.
func (t *trial) round(replies []reply, now time.Time) decision {
	reported, waiting := true, 0
	for i := range t.Nodes {
		if failure := t.nodes[i].failure(replies[i], now); failure != "" {
			return decision{reason: fmt.Sprintf("node %s %s", t.nodes[i].Name, failure)}
		}
		reported = reported && t.nodes[i].heard.Equal(now) && !replies[i].Since.IsZero()
		if replies[i].Waiting {
			waiting++
		}
	}
	if reported && t.Lead > 0 && t.began.IsZero() {
		t.applies = t.applies || waiting < len(t.Nodes) // an earlier leader may have ended the lead
		if v := t.followLead(replies, now); v.reason != "" {
			return v
		}
	}
	if reported && waiting == 0 && t.began.IsZero() {
		t.began = now.Add(warmUp - roundInterval/2) // rounds are not exactly on time
	}
	if t.began.IsZero() || now.Before(t.began) {
		return decision{}
	}
	if !t.counting {
		t.counting, t.began = true, now
	}
	t.measured = now.Sub(t.began)
	t.count(replies)
	t.findFailing(replies)
	return t.judge()
}

// failure returns the problem of a canary node for which the canary must be aborted, or "".
func (p *participant) failure(r reply, now time.Time) string {
	if p.heard.IsZero() || r.err == nil && !r.Since.IsZero() {
		p.heard = now
	}
	switch {
	case r.dead:
		return "is down"
	case r.Problem != "":
		return "does not serve it: " + r.Problem
	case r.Unready != "":
		return "is not ready: " + r.Unready
	case now.Sub(p.heard) < maxSilence:
		return ""
	case r.err != nil:
		return fmt.Sprintf("does not respond: %v", r.err)
	}
	return "has not begun to serve it within " + maxSilence.String()
}

// subject returns the subject with a name that a node has reported, or nil if there are too many.
func (t *trial) subject(name string) *subject {
	if t.subjects[name] == nil && len(t.subjects) < maxSubjects {
		t.subjects[name] = &subject{role: affected}
	}
	return t.subjects[name]
}

// count adds the requests since the previous round.
func (t *trial) count(replies []reply) {
	recent := map[string]*sample{}
	for i := range t.nodes {
		p, now := &t.nodes[i], replies[i].Report
		// A restarted node counts from zero.
		if continues := !now.Since.IsZero() && now.Since.Equal(p.last.Since); continues {
			for name, counts := range now.Counts {
				if s, before := t.subject(name), p.last.Counts[name]; s != nil && counts.Follows(&before) {
					recent[name] = cmp.Or(recent[name], &sample{})
					recent[name].of(p).Add(&counts, &before)
					s.all.of(p).Add(&counts, &before)
				}
			}
		}
		if replies[i].err == nil {
			p.last = now
		}
	}
	if round := recent[rollout.AllRequests]; round != nil {
		t.canaryOnly.add(round)
	}
	t.subjects[rollout.AllRequests].ignoresLatency = t.keysShowLatency()
	for name, round := range recent {
		s := t.subjects[name]
		if t.Lead > 0 {
			round.baseline = s.all.baseline
		}
		s.countWorse(round, t.limitsOf(s))
	}
}

// keysShowLatency reports whether the requests for the changed keys are enough to show what the change does to the latency. The
// latency of all requests is then ignored. It would add nothing, and it rises whenever a slower route happens to get more
// clients.
func (t *trial) keysShowLatency() (shown bool) {
	for name, s := range t.subjects {
		if s.role == wholeNode {
			continue
		}
		canary := sum(s.all.canary)
		// The baseline has such requests, but has not counted them separately.
		hasOlderRequests := s.role == affected || kv.Under(plan.TenantPrefix, kv.Key(name))
		if hasOlderRequests && canary.Successes() >= minRequests && !hasLatency(sum(s.all.baseline)) {
			return false
		}
		shown = shown || (s.role != affected && canary.Requests() > 0)
	}
	return shown
}

// findFailing records, for each subject, a destination that fails on a canary node but not on the baseline. Only the change can
// have caused that.
func (t *trial) findFailing(replies []reply) {
	known, found := map[string]bool{}, map[string]string{}
	for i, r := range replies {
		for _, f := range r.Failing {
			if i >= len(t.Nodes) || (t.Lead > 0 && f.Old) { // it fails on the baseline
				known[f.Address] = true
			}
		}
	}
	for i, n := range t.Nodes {
		for _, f := range replies[i].Failing {
			if !f.Old && !known[f.Address] {
				found[f.Subject] = oneLine(fmt.Sprintf("%s fails on node %s, but not on the baseline: %s", f.Address, n.Name, f.Reason))
			}
		}
	}
	for name, s := range t.subjects {
		s.failing, s.failingRounds = found[name], s.failingRounds+1
		if s.failing == "" {
			s.failingRounds = 0
		}
	}
}

// maxSubjects limits the names that nodes report. Their files can have different routes for a cluster.
const maxSubjects = 4 * rollout.MaxSubjects

// judge compares the canary with the baseline for each subject, and returns the decision.
func (t *trial) judge() decision {
	t.comparisons = nil
	var abort string
	good := true
	for name, s := range xslices.ByKey(t.subjects) {
		c, lasting := s.compare(name, t.limitsOf(s))
		if lasting && (abort == "" || name != rollout.AllRequests) {
			abort = name + ": " + c.Detail
		}
		good = good && (c.Decision == rollout.Good || c.Decision == rollout.Unused || s.role == affected && c.Decision != rollout.Worse)
		t.comparisons = append(t.comparisons, c)
	}
	rank := func(c rollout.Comparison) int {
		if t.subjects[c.Subject].role == affected && c.Decision != rollout.Worse {
			return len(decisions) // it doesn't affect the decision
		}
		return slices.Index(decisions, c.Decision)
	}
	slices.SortStableFunc(t.comparisons, func(a, b rollout.Comparison) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(b.Subject, a.Subject)) // keys come before all requests
	})
	switch {
	case t.Manual:
	case abort != "":
		return decision{reason: abort}
	case good && t.measured >= t.Limits.Period:
		return decision{promote: true, reason: fmt.Sprintf("within the limits for %s", t.measured.Round(time.Second))}
	case !good && t.NeedsTraffic && t.canaryOnly.isLong():
		return decision{reason: oneSided(t.Baseline)}
	}
	return decision{}
}

// decisions lists the results of a comparison, the worst first.
var decisions = []string{rollout.Worse, rollout.TooFew, rollout.Inconclusive, rollout.Good, rollout.Unused}

// expire returns the decision at the deadline.
func (t *trial) expire() decision {
	timeout := t.Timeout - t.Lead
	reason := fmt.Sprintf("no evidence for it within %s", timeout)
	switch {
	case t.Manual:
		reason = fmt.Sprintf("nobody has promoted it within %s", timeout)
	case len(t.comparisons) > 0 && t.comparisons[0].Decision != rollout.Good:
		c := t.comparisons[0]
		reason += ": " + c.Subject + ": " + cmp.Or(c.Detail, c.Decision)
		if t.Lead > 0 && c.Decision == rollout.Inconclusive {
			reason += "; a longer --canary-period gives the baseline more"
		}
	}
	return decision{reason: reason}
}

func (t *trial) progress() Progress {
	return Progress{ID: t.ID, Measured: t.measured, Comparisons: xslices.First(t.comparisons, rollout.MaxListed)}
}

// figures returns the end of a revision's message for the first comparison, or "" if there is none.
func figures(comparisons []rollout.Comparison) string {
	if len(comparisons) == 0 {
		return ""
	}
	c := comparisons[0]
	both := func(format string, a, b any) string { return fmt.Sprintf(format+"/"+format, a, b) }
	latency := ""
	if c.Canary.P50Ms > 0 && c.Baseline.P50Ms > 0 {
		latency = fmt.Sprintf(", median %s ms, p90 %s ms", both("%g", c.Canary.P50Ms, c.Baseline.P50Ms), both("%g", c.Canary.P90Ms, c.Baseline.P90Ms))
	}
	return fmt.Sprintf(" (%s, canary/baseline: requests %s, 5xx %s, 4xx %s%s)", oneLine(c.Subject),
		both("%d", c.Canary.Requests, c.Baseline.Requests), both("%d", c.Canary.ServerErrors, c.Baseline.ServerErrors),
		both("%d", c.Canary.ClientErrors, c.Baseline.ClientErrors), latency)
}

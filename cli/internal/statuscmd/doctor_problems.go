package statuscmd

import (
	"cmp"
	"slices"
	"strings"

	"grapevine/agent/api"
	"grapevine/agent/problemlist"
	"grapevine/gateway"
	"grapevine/gateway/upstream"
	"grapevine/internal/base/finding"
)

// checkProblems reports the agent's list of problems, except for the alarms of this node.
func (e *examination) checkProblems() {
	for _, p := range e.stats.Attention {
		if e.isOwnAlarm(p) {
			continue
		}
		kind := finding.ProblemKind(p.Code)
		if kind == finding.BreakerOpen && !e.hasOpenBreaker(p.Cluster) { // each node has its own
			kind.Doctor = levelAdvice
		}
		cause, remedy := p.Cause, kind.QuietRemedy
		if before, applies := strings.CutSuffix(cause, "; "+kind.Remedy); applies {
			cause, remedy = before, kind.Remedy
		}
		e.addKind(kind, joinParts("run "+p.Command, "; ", remedy), joinParts(p.Title, ": ", relativeTimes(cause, e.stats.At)))
	}
}

// joinParts leaves out the separator if the second part is empty.
func joinParts(first, separator, second string) string {
	if second == "" {
		return first
	}
	return first + separator + second
}

// isOwnAlarm reports whether an entry says what alarmsOf says about this node.
func (e *examination) isOwnAlarm(p problemlist.Attention) bool {
	i := slices.IndexFunc(e.stats.Nodes, func(n problemlist.NodeStats) bool { return n.Self })
	if i < 0 {
		return false
	}
	self := e.stats.Nodes[i]
	if p.Code == finding.NodeNotReady.Code {
		return e.status.WaitingCode != "" && p.Cause == self.Waiting
	}
	return slices.ContainsFunc(self.Findings, func(f finding.Finding) bool { return f.Code == p.Code && strings.HasPrefix(p.Cause, f.Text) })
}

func (e *examination) hasOpenBreaker(cluster string) bool {
	return slices.ContainsFunc(e.clusters.Clusters, func(c upstream.LiveCluster) bool {
		return c.ID == cluster && c.Breaker != nil && c.Breaker.State == "open"
	})
}

// checkOwnAlarms takes this node's alarms from its status, because they decide the exit code, and the list of problems has only the
// first ten.
func (e *examination) checkOwnAlarms() {
	for _, f := range alarmsOf(e.status) {
		kind := finding.AlarmKind(f.Code)
		switch kind {
		case finding.FilesRejected, finding.KeyQuarantined: // checkNode has better fixes
			continue
		case finding.CertificateNotObtained:
			f.Remedy = cmp.Or(fixReference(f.Text), f.Remedy)
		case finding.ProviderFailing:
			if slices.ContainsFunc(e.providers, func(c gateway.ProviderCheck) bool { // which says the same, with a better fix
				return c.Result == gateway.CheckFailed && (c.Part == "metadata" || c.Part == "keys") && c.Provider == f.Subject
			}) {
				continue
			}
		}
		e.addKind(kind, f.Remedy, f.Text)
	}
}

// alarmsOf returns why a node is not ready, and its alarms.
func alarmsOf(s api.Status) (all finding.Alarms) {
	if s.WaitingCode != "" {
		unready := all.Add(finding.AlarmKind(s.WaitingCode), "the node is not ready: %s", s.Waiting)
		unready.Code = finding.NotReady.Code // as in the list of problems
		for _, f := range s.Findings {
			if f.Code == finding.ClusterNotFormed.Code && s.WaitingCode == finding.NotReady.Code { // waiting would not end it
				unready.Remedy = f.Remedy
			}
		}
	}
	return append(all, s.Findings...)
}

package discoveryservice

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// reportAfter is how long a service may be without a watch before that is a problem. A takeover is shorter.
const reportAfter = 5 * time.Second

// Problem is a cluster for which no node has the current list, or whose source has unusable entries.
type Problem struct {
	Cluster, Source string
	// Reason names the service, the cause and the age of the list.
	Reason string
	// Age is the time since the served list was last known to be current, or after a restart since its last change; 0 if there is none.
	Age time.Duration
	// Lasting means that it is more than a takeover or a reconnect.
	Lasting bool
}

// setups say how a node is configured for a source.
var setups = map[string]string{
	spec.SourceKubernetes: ": run one in a pod with a service account, or set KUBECONFIG",
	spec.SourceDNS:        ": start one without --discovery-dns off",
	spec.SourceConsul:     ": set CONSUL_HTTP_ADDR",
}

// age returns Problem.Age for the served list.
func (t *target) age(now time.Time) time.Duration {
	age := now.Sub(t.served.Time())
	switch {
	case age < 0 && t.unknown.IsZero():
		return 0
	case age < 0: // after one list with a date in the future, all stamps stay ahead until that date
		return now.Sub(t.unknown)
	case t.wasKnown:
		return min(age, now.Sub(t.unknown))
	}
	return age
}

// Problems returns the current problems, by cluster.
func (w *Watcher) Problems() (problems []Problem) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	for _, t := range w.targets {
		cause := t.cause(now)
		if cause == "" || w.stopped {
			continue
		}
		p := Problem{Source: t.source.name, Lasting: now.Sub(t.unknown) >= reportAfter}
		for _, p.Cluster = range t.clusters {
			served := withoutList(w.kept[p.Cluster])
			if t.served != nil {
				p.Age = t.age(now)
				served = fmt.Sprintf("the last list is served, which is %s old", p.Age.Round(time.Second))
			}
			p.Reason = fmt.Sprintf("%s: %s; %s", t.spec, served, cause)
			if !strings.HasSuffix(p.Cluster, baselineSuffix) { // the nodes that serve it report it
				problems = append(problems, p)
			}
		}
	}
	xslices.SortBy(problems, func(p Problem) string { return p.Cluster })
	return problems
}

// cause returns why no node has the current list, or "".
func (t *target) cause(now time.Time) string {
	if t.unknown.IsZero() {
		return ""
	}
	cause := t.problem
	for _, c := range t.others {
		if t.quality(c) == failing {
			cause = cmp.Or(cause, c.Problem)
		}
	}
	switch {
	case cause != "" || now.Sub(t.unknown) < reportAfter:
		return cause
	case t.watch != nil:
		return "the source has not responded yet"
	case len(t.source.candidates) == 0:
		return unconfigured(t.source.name)
	}
	return "no gateway that is configured for " + t.source.name + " reports it; if the cluster is in a file, such a gateway needs that file too"
}

// Skipped returns the clusters whose current list lacks unusable entries, or has old addresses, by cluster. Age and Lasting
// are zero.
func (w *Watcher) Skipped() (problems []Problem) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, t := range w.targets {
		reason := t.skippedEntries()
		for _, id := range t.clusters {
			if reason != "" && !w.stopped && !strings.HasSuffix(id, baselineSuffix) {
				problems = append(problems, Problem{Cluster: id, Source: t.source.name, Reason: fmt.Sprintf("%s: %s", t.spec, reason)})
			}
		}
	}
	xslices.SortBy(problems, func(p Problem) string { return p.Cluster })
	return problems
}

// skippedEntries returns what the node with the current list says about single entries, or "".
func (t *target) skippedEntries() string {
	if t.isCurrent() {
		return t.skipped
	}
	for _, c := range t.others {
		if t.quality(c) == current {
			return c.Skipped
		}
	}
	return ""
}

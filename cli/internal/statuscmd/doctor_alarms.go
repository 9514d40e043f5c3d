package statuscmd

import (
	"cmp"
	"slices"

	"grapevine/agent/api"
	"grapevine/gateway"
	"grapevine/internal/base/finding"
)

// checkAlarms lists alarms as problems whatever their severity, because scripts depend on the exit code.
func (e *examination) checkAlarms() {
	for _, f := range alarmsOf(e.status) {
		switch f.Code {
		case "files_rejected", "key_quarantined": // checkNode has better fixes
			continue
		case "no_leader", "listener_closed", "edge_token_failing", "local_maintenance": // they don't affect the exit code
			continue
		case "certificate_not_obtained":
			f.Remedy = cmp.Or(fixReference(f.Text), f.Remedy)
		case "provider_failing":
			if slices.ContainsFunc(e.providers, func(c gateway.ProviderCheck) bool { // which says the same, with a better fix
				return c.Result == gateway.CheckFailed && (c.Part == "metadata" || c.Part == "keys") && c.Provider == f.Subject
			}) {
				continue
			}
		}
		e.add(levelProblem, f.Remedy, "%s", f.Text)
	}
}

// alarmsOf returns why a node of any release is not ready, and its alarms.
func alarmsOf(s api.Status) (all finding.Alarms) {
	if s.WaitingCode != "" {
		all.Add(s.WaitingCode, "", "the node is not ready: %s", s.Waiting)
	} else if !s.Ready {
		all.Parse("not_ready", "the node is not ready: "+s.Waiting)
	}
	if s.Findings != nil {
		return append(all, s.Findings...)
	}
	all.Parse("other", s.QuotaAlarms...)
	all.Parse("certificate_not_obtained", s.CertificateAlarms...)
	all.Parse("provider_failing", s.ProviderAlarms...)
	all.Parse("discovery_failing", s.DiscoveryAlarms...)
	all.Parse("controller_failing", s.ControllerAlarms...)
	if s.Cluster != nil {
		all.Parse("other", s.Cluster.Alarms...)
	}
	return all
}

package finding

import (
	"cmp"
	"fmt"
	"strings"
)

// Alarms are the problems of a node that need an operator. Each code has a row in docs/reference/findings.md.
type Alarms []Finding

// remedies are for alarms that don't bring their own.
var remedies = map[string]string{
	"certificate_file":         "replace the file; the agent reads it again by itself",
	"certificate_not_obtained": "correct gateway/config/acme",
	"cluster_not_formed":       "make sure that the nodes in --join run with the same secret, and belong to no other cluster",
	"controller_failing":       "make the API server reachable, or correct the controller's credentials or role, or the CRDs",
	"discovery_failing":        "make the source reachable, or correct the nodes' credentials or discover in the cluster",
	"discovery_skipped":        "correct the entries in the source, or discover in the cluster",
	"draining":                 "start the agent again",
	"edge_token_failing":       "let this node read and write the place of the token",
	"file_lost":                "replace the node",
	"files_rejected":           "correct the files, check them with agent config validate, and reload them",
	"key_quarantined":          "correct the value; agent doctor says how",
	"listener_closed":          "free the address, or correct the listener",
	"local_maintenance":        "end it with agent maintenance off --local when the work is done",
	"not_ready":                "wait until agent members shows no lag; if it stays, run agent reachability",
	"provider_failing":         "correct authority and ca in gateway/config/auth, or make the provider reachable",
	"waiting_for_controller":   "correct what the controller's alarm names; if there is none, wait for its first list",
	"waiting_for_destinations": "start the destinations, or change require in gateway/config/ready",
	"waiting_for_nodes":        "start the other nodes in --join, with the same secret",
}

func usualRemedy(code string) string {
	return cmp.Or(remedies[code], "run agent reachability, and read the log of the agent")
}

// Add appends a warning. An empty remedy stands for the usual one of the code. The caller may change the result until the
// next Add.
func (a *Alarms) Add(code, remedy, format string, args ...any) *Finding {
	*a = append(*a, Finding{Code: code, Severity: Warning, Text: fmt.Sprintf(format, args...), Remedy: cmp.Or(remedy, usualRemedy(code))})
	return &(*a)[len(*a)-1]
}

// Sentence returns an alarm as the API's lists of strings have it, which is without a usual remedy.
func (f Finding) Sentence() string {
	if f.Remedy == usualRemedy(f.Code) {
		return f.Text
	}
	return f.Text + "; " + f.Remedy
}

// Sentences returns those of the alarms whose code begins with prefix.
func (a Alarms) Sentences(prefix string) (list []string) {
	for _, f := range a {
		if strings.HasPrefix(f.Code, prefix) {
			list = append(list, f.Sentence())
		}
	}
	return list
}

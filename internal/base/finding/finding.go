// Package finding describes something that an operator should know, such as an effect of a change.
package finding

import "time"

// Severity says how much a finding harms clients, or what is protected from them.
type Severity string

// These are the severities, from the lowest to the highest.
const (
	Info     Severity = "info"
	Warning  Severity = "warning"
	Critical Severity = "critical"
)

// Finding is one result of a rule. Programs decide by its code and its severity, never by its text.
type Finding struct {
	Code     string    `json:"code" doc:"the rule, in lower case with underscores"`
	Severity Severity  `json:"severity" doc:"info, warning or critical"`
	Keys     []string  `json:"keys,omitempty" doc:"the keys that it names; the first is the one to change"`
	Subject  string    `json:"subject,omitempty" doc:"the node, provider, certificate, listener, cluster or key that an alarm is about"`
	Since    time.Time `json:"since,omitzero" doc:"when it began, if it describes a state"`
	Text     string    `json:"text" doc:"what happens"`
	Remedy   string    `json:"remedy,omitempty" doc:"what to do about it"`
	Opens    []Place   `json:"opens,omitempty" doc:"some hosts and paths whose requests a write opens, sends to a shared cluster, or takes from another host"`
}

// Place is a path on a host.
type Place struct {
	Host string `json:"host,omitempty" doc:"a host or a wildcard; absent for any host"`
	Path string `json:"path" doc:"a path, which may stand for those below it too"`
}

package events

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
)

// Kind is the type of an event, such as destination.failed.
type Kind string

// Kinds of the events with which a problem begins.
const (
	DestinationFailed    Kind = "destination.failed"
	RouteFailed          Kind = "route.failed"
	OutageBegan          Kind = "outage.began"
	BreakerOpened        Kind = "breaker.opened"
	NodeFailed           Kind = "node.failed"
	NodeDrained          Kind = "node.drained"
	NodeBehind           Kind = "node.behind"
	NodeUnreachable      Kind = "node.unreachable"
	QuorumLost           Kind = "quorum.lost"
	CertificateFailed    Kind = "certificate.failed"
	CertificateExpiring  Kind = "certificate.expiring"
	MaintenanceBegan     Kind = "maintenance.began"
	MaintenanceForgotten Kind = "maintenance.forgotten"
	DiscoveryFailed      Kind = "discovery.failed"
	ControllerFailed     Kind = "controller.failed"
	TokenExpiring        Kind = "token.expiring"
	MemoryFull           Kind = "memory.full"
)

// Kinds of the events that report a decision on a change. No problem begins or ends with them.
const (
	CanaryPromoted Kind = "canary.promoted"
	CanaryAborted  Kind = "canary.aborted"
	ChangeReverted Kind = "change.reverted"
)

// Kinds of the events that report callers at 80 % and at 100 % of a quota. No problem begins or ends with them.
const (
	QuotaWarning   Kind = "quota.warning"
	QuotaExhausted Kind = "quota.exhausted"
)

// Kinds of the events that report the new state of a host that needs a certificate. They are recorded like decisions.
const (
	CertificateWaiting Kind = "certificate.waiting"
	CertificateOrdered Kind = "certificate.ordered"
	CertificateServed  Kind = "certificate.served"
)

// These are the kinds of the events that report a Crash. No problem begins or ends with them.
const (
	InstanceCrashed  Kind = "instance.crashed"
	InstanceRejected Kind = "instance.rejected"
)

// outageExpired ends an outage without a recovery.
const outageExpired Kind = "outage.expired"

var decisionKinds = []Kind{
	CanaryPromoted, CanaryAborted, ChangeReverted, CertificateWaiting, CertificateOrdered, CertificateServed, QuotaWarning, QuotaExhausted,
	InstanceCrashed, InstanceRejected,
}

// problemType describes the two events of a problem.
type problemType struct {
	end          Kind
	begins, ends string // the messages; %s is the subject
	// flaps is true if such problems often end and begin again. Config.RecoverAfter applies to them.
	flaps bool
}

var problemTypes = map[Kind]problemType{
	DestinationFailed:    {"destination.recovered", "%s fails", "%s no longer fails", true},
	RouteFailed:          {"route.recovered", "%s answers nobody", "%s no longer fails", true},
	OutageBegan:          {"outage.recovered", "clients of %s are not served", "clients of %s are served again", false},
	BreakerOpened:        {"breaker.closed", "the circuit breaker of %s is open", "the circuit breaker of %s is no longer open", true},
	NodeFailed:           {"node.recovered", "%s is down", "%s is no longer down", true},
	NodeDrained:          {"node.undrained", "%s was drained", "%s was undrained", false},
	NodeBehind:           {"node.current", "%s serves an outdated configuration", "%s is no longer behind", true},
	NodeUnreachable:      {"node.reachable", "%s is alive, but a link to it is broken", "%s can be reached again", true},
	QuorumLost:           {"quorum.restored", "the configuration of %s can't be changed", "the configuration of %s can be changed again", false},
	CertificateFailed:    {"certificate.recovered", "%s can't be obtained or renewed", "%s no longer fails", false},
	CertificateExpiring:  {"certificate.replaced", "%s must be replaced", "%s was replaced or removed", false},
	TokenExpiring:        {"token.unused", "%s must be replaced", "%s no longer keeps a service announced", false},
	MemoryFull:           {"memory.recovered", "the requests of %s fill the memory of a node", "the requests of %s no longer fill the memory", true},
	MaintenanceBegan:     {"maintenance.ended", "the planned maintenance of %s has begun", "the planned maintenance of %s has ended", false},
	MaintenanceForgotten: {"maintenance.ended", "the maintenance of %s is still on", "the maintenance of %s was ended or replaced", false},
	ControllerFailed:     {"controller.recovered", "the Kubernetes controller of %s fails", "the Kubernetes controller of %s no longer fails", true},
	DiscoveryFailed:      {"discovery.recovered", "%s can't discover its instances", "the discovery of %s no longer fails", true},
}

// Selectors returns the words that Kind.Matches accepts, sorted: all kinds, and their parts before the dot.
func Selectors() (selectors []string) {
	for kind, t := range problemTypes {
		selectors = append(selectors, kind.group(), string(kind), string(t.end))
	}
	for _, kind := range decisionKinds {
		selectors = append(selectors, kind.group(), string(kind))
	}
	selectors = append(selectors, string(outageExpired))
	return xslices.Distinct(selectors)
}

func (k Kind) group() string {
	group, _, _ := strings.Cut(string(k), ".")
	return group
}

// Matches reports whether one of the selectors names k. An empty list matches all kinds.
func (k Kind) Matches(selectors []string) bool {
	return len(selectors) == 0 || slices.Contains(selectors, string(k)) || slices.Contains(selectors, k.group())
}

// Subject is what an event is about. The zero value is the whole gateway.
type Subject struct {
	Cluster     string `json:"cluster,omitempty" doc:"id of the cluster of destinations"`
	Destination string `json:"destination,omitempty" doc:"address of the destination"`
	Certificate string `json:"certificate,omitempty" doc:"host, name or file of the certificate"`
	Node        string `json:"node,omitempty" doc:"name of the node"`
	NodeID      string `json:"nodeId,omitempty" doc:"id of the node, in the events whose kind begins with node"`
	Change      string `json:"change,omitempty" doc:"the first keys of a canary or a reverted change"`
	Policy      string `json:"policy,omitempty" doc:"name of the policy with the quota"`
	Route       string `json:"route,omitempty" doc:"id of the route"`
	Host        string `json:"host,omitempty" doc:"host that clients ask for"`
	Token       string `json:"token,omitempty" doc:"name of the API token or client certificate"`
}

func (s Subject) String() string {
	text := "the gateway"
	switch {
	case s.NodeID != "":
		return "node " + s.Node
	case s.Route != "":
		text = "route " + s.Route
	case s.Host != "":
		text = "host " + s.Host
	case s.Token != "":
		text = "token " + s.Token
	case s.Policy != "":
		text = "quota " + s.Policy
	case s.Change != "":
		text = "the change of " + s.Change
	case s.Destination != "":
		text = "destination " + s.Destination + " of cluster " + s.Cluster
	case s.Cluster != "":
		text = "cluster " + s.Cluster
	case s.Certificate != "":
		text = "certificate " + s.Certificate
	}
	if s.Node != "" {
		text += " on node " + s.Node
	}
	return text
}

// Problem is a fault that a node currently sees.
type Problem struct {
	Kind    Kind    `json:"kind"`
	Subject Subject `json:"subject"`
	Reason  string  `json:"reason"`
}

// problemKey identifies a problem on all nodes. The reason is not part of it, because it differs between nodes.
type problemKey struct {
	kind    Kind
	subject Subject
}

func (p Problem) key() problemKey { return problemKey{p.Kind, p.Subject} }

// Event is the beginning or the end of a problem, or a decision on a change.
type Event struct {
	ID         string              `json:"id" doc:"unique id, which is the same on all nodes and in all attempts to send the event"`
	Time       time.Time           `json:"time" doc:"when it was recorded, by the cluster's time"`
	Kind       Kind                `json:"kind" doc:"what happened, such as destination.failed; docs/reference/monitoring.md#events lists the kinds"`
	Subject    Subject             `json:"subject" doc:"what it is about; empty: the whole gateway"`
	Text       string              `json:"text" doc:"one line for people, with the reason"`
	Reason     string              `json:"reason,omitempty" doc:"why the problem began or ended"`
	SeenBy     []string            `json:"seenBy,omitempty" doc:"names of up to five nodes that saw the problem first"`
	Callers    []string            `json:"callers,omitempty" doc:"those that have reached the threshold of a quota: the name of a consumer, or a text such as tenant acme or user ann of main"`
	Reporter   string              `json:"reporter" doc:"name of the node that recorded it"`
	Resolves   string              `json:"resolves,omitempty" doc:"id of the event with which the problem began; absent: a problem begins with this event; its own id: it reports a verdict on a change, the state of a host, a quota, or a crash"`
	Deliveries map[string]Delivery `json:"deliveries,omitempty" doc:"state of the delivery to each webhook"`
}

// IsBad reports whether a fault begins with the event, a change or an instance has failed, or a quota runs out.
func (e Event) IsBad() bool {
	isFault := e.Resolves == "" && e.Kind != NodeDrained && e.Kind != MaintenanceBegan
	return isFault || slices.Contains([]Kind{CanaryAborted, ChangeReverted, InstanceCrashed, InstanceRejected}, e.Kind) || e.Subject.Policy != ""
}

// Delivery is the state of one event for one webhook.
type Delivery struct {
	State    string `json:"state" doc:"pending, sent, or failed: there will be no further attempt"`
	Attempts int    `json:"attempts" doc:"number of requests so far"`
	Error    string `json:"error,omitempty" doc:"why the event was not sent"`
}

// Values of Delivery.State.
const (
	Pending = "pending"
	Failed  = "failed"
	Sent    = "sent"
)

// beginEvent returns the event with which a problem begins.
func beginEvent(p Problem, seenBy []string) Event {
	text := withReason(fmt.Sprintf(problemTypes[p.Kind].begins, p.Subject), p.Reason)
	if len(seenBy) > 0 && problemTypes[p.Kind].flaps {
		text += " (first seen by " + strings.Join(seenBy, ", ") + ")"
	}
	return Event{Kind: p.Kind, Subject: p.Subject, Text: text, Reason: p.Reason, SeenBy: seenBy}
}

// notAMember is the reason why the failure of a node ends when the node is removed or forgotten.
const notAMember = "it is not a member any more"

// notReturned is the reason why a problem ends when a service that was down is forgotten, replaced or put under maintenance.
const notReturned = "its service has not returned"

// removed is the reason why a problem ends when its subject no longer exists.
const removed = "it was removed"

// notServed is the reason why an outage ends after an hour without requests, after a day, or when all nodes restart.
const notServed = "its clients were not seen to be served again"

// endEvent returns the event with which the problem of begin ends. The reason may be empty.
func endEvent(begin Event, reason string) Event {
	t := problemTypes[begin.Kind]
	text := withReason(fmt.Sprintf(t.ends, begin.Subject), reason)
	if reason == notAMember { // the node may still be down
		text = begin.Subject.String() + " is not a member any more"
	}
	if reason == notReturned || (reason == removed && begin.Kind == RouteFailed) { // its clients may still fail
		text = withReason("the failure of "+begin.Subject.String()+" is no longer tracked", reason)
	}
	if reason == notServed {
		t.end = outageExpired
		text = withReason("the outage of "+begin.Subject.String()+" is no longer tracked", reason)
	}
	return Event{Kind: t.end, Subject: begin.Subject, Text: text, Reason: reason, Resolves: begin.ID}
}

func withReason(text, reason string) string {
	if reason == "" {
		return text
	}
	return text + ": " + reason
}

// maxReason is the maximum length of a reason, in bytes.
const maxReason = 400

// shorten returns a text as one line of about maxReason bytes at most.
func shorten(text string) string {
	return strings.Join(strings.Fields(strings.ToValidUTF8(escape.CutWords(text, maxReason), "")), " ")
}

package operation

import (
	"slices"
	"strings"
	"time"
)

// ChangeResponses returns the responses of an operation that changes the cluster. document and text describe the status 200.
func ChangeResponses(document any, text string, more ...Response) []Response {
	return slices.Concat(Responses(document, text, BadRequest), more, []Response{Refused, NoQuorum, Unknown})
}

// Parameters and responses that several operations share.

var (
	DetailParam      = Switch("detail", "1: an envelope with everything known about the entry")
	AtParam          = Param{Name: "at", Text: "an earlier revision, such as 1.1842 or 1842"}
	FileParam        = Switch("file", "1: if a consumer (gateway/consumers/{name}) has no key, the one that the configuration files of this node define, with version 0")
	PrefixParam      = Param{Name: "prefix", Text: "the prefix; every key by default. A token with prefixes gets only its own keys under it"}
	RecurseParam     = Switch("recurse", "1: the key is a prefix")
	NodeParam        = Param{Name: "node", Text: "the name or id of the node that should answer; 404 if it does not exist, 502 if it can't be reached"}
	TimeoutParam     = Param{Name: "timeout", Text: "how long the request may take, and after a write how long to wait for the nodes to serve it; 10s by default, at most 10m"}
	ConsistencyParam = Param{
		Name: "consistency", Values: []string{"local", "linearizable"},
		Text: "local (the default): what this node has; linearizable: includes everything committed before the request",
	}
	AcceptParam      = Param{Name: "accept", Text: "write despite these critical findings, each as CODE:KEY, separated by commas"}
	AtLeastParam     = Param{Name: "atLeast", Text: "wait until this node has this revision"}
	IfMatchParam     = Param{Name: "If-Match", Header: true, Text: `the key must have one of these ETags, such as "1.1842"; * for any`}
	IfNoneMatchParam = Param{Name: "If-None-Match", Header: true, Text: `*: the key must not exist; or ETags that it must not have. A GET answers 304 if it has one`}
)

var (
	BadRequest  = Fails(400, "bad_key, bad_request: the key or a parameter is not valid")
	KeyMissing  = Fails(404, "not_found: there is nothing to change")
	Refused     = Fails(409, "refused: detail says why")
	NoQuorum    = Fails(503, "no_quorum: no leader accepted it in time; not_ready: the node is joining or stopping")
	Unknown     = Fails(504, "unknown_outcome: the change may have been made, so nothingWritten is false")
	TimedOut    = Fails(504, "timeout: there was no response in time, and nothing was changed")
	Behind      = Fails(504, "timeout: this node did not reach the revision in time; rev is the one it has")
	NoSuchNode  = Fails(404, "not_found: there is no such node")
	NoSuchToken = Fails(404, "not_found: there is no such token")
	Unreachable = Fails(502, "node_unreachable: no other node answered")
	Compacted   = Fails(410, "compacted: the revision is no longer kept; rev is the oldest one that is")
	Conflicting = Fails(412, "conflict: the condition does not hold; rev is the key's revision")
	Overtaken   = Fails(412, "conflict: a key was changed after base, or during the request")
	TooOld      = Fails(409, "needs_upgrade: faults says what a node with an older release can't read, and which node that is")
	ClockSkew   = Fails(409, "clock_skew: it is stored, but the voters' clocks may be behind, so that recent tokens remain valid")
	TooLarge    = Fails(413, "too_large: the body, a value or the transaction is too large")
)

// SwitchValues returns the values of a parameter that is on or off. Without a value it is on.
func SwitchValues() []string { return []string{"1", "0", "true", "false", ""} }

// WriteParams returns the parameters that Node.Write reads.
func WriteParams() []Param {
	return []Param{
		Switch("dryRun", "1: check everything, including the conditions, but write nothing"),
		{Name: "wait", Text: "none: answer once it is stored durably; local (the default): once this node serves it; 50% or all: once that many of the live nodes serve it"},
		TimeoutParam,
		{Name: "message", Text: "why, for the history; one line of at most 1024 bytes"},
	}
}

// WriteParamsWithout returns WriteParams without those that an operation doesn't support.
func WriteParamsWithout(names ...string) []Param {
	return slices.DeleteFunc(WriteParams(), func(p Param) bool { return slices.Contains(names, p.Name) })
}

// WriteResponses returns the responses of an operation that calls Node.Write, and responds with document.
func WriteResponses(document any, more ...Response) []Response {
	answers := []Response{
		{Status: 200, Text: "done; applied says which nodes serve it", Document: document},
		{Status: 202, Text: "written, but some nodes did not serve it in time; applied.missing names them", Document: document},
		BadRequest,
	}
	answers = append(answers, more...)
	return append(answers,
		Fails(422, "invalid: faults lists everything that is wrong; opens_access: a write would open protected requests, send a tenant to a shared cluster, or leave a default version without an instance, and findings says which"),
		Fails(503, "no_quorum: no leader accepted it in time; not_ready: the node is joining or stopping; read_only: an earlier write to the disk failed"),
		Fails(504, "unknown_outcome: the change may have been made, so nothingWritten is false; timeout: there was no response in time, and nothing was changed"),
		Fails(507, "store_full: the store has reached the limit of a node; disk_full: the leader's disk is full; deletes still work"),
	)
}

// OnlyTimeout is the parameters of an operation that has no other than the timeout.
var OnlyTimeout = []Param{TimeoutParam}

// Switch returns a query parameter that is on or off.
func Switch(name, text string) Param { return Param{Name: name, Text: text, Values: SwitchValues()} }

// MaxBound is the maximum of the timeout parameter.
const MaxBound = 10 * time.Minute

// CanonicalCluster returns a cluster's id as the live table spells it: in lower case, except for the suffix ":forwardAuth".
func CanonicalCluster(id string) string {
	return strings.Replace(strings.ToLower(id), ":forwardauth", ":forwardAuth", 1)
}

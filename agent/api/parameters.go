package api

// Parameters and responses that several operations share.

var (
	detailParam      = param{name: "detail", text: "1: an envelope with everything known about the entry", values: switchValues()}
	atParam          = param{name: "at", text: "an earlier revision, such as 1.1842 or 1842"}
	fileParam        = param{name: "file", text: "1: if a consumer (gateway/consumers/{name}) has no key, the one that the configuration files of this node define, with version 0", values: switchValues()}
	prefixParam      = param{name: "prefix", text: "the prefix; every key by default"}
	recurseParam     = param{name: "recurse", text: "1: the key is a prefix", values: switchValues()}
	nodeParam        = param{name: "node", text: "the name or id of the node that should answer; 404 if it does not exist, 502 if it can't be reached"}
	timeoutParam     = param{name: "timeout", text: "how long the request may take, and after a write how long to wait for the nodes to serve it; 10s by default, at most 10m"}
	consistencyParam = param{
		name: "consistency", values: []string{"local", "linearizable"},
		text: "local (the default): what this node has; linearizable: includes everything committed before the request",
	}
	atLeastParam     = param{name: "atLeast", text: "wait until this node has this revision"}
	ifMatchParam     = param{name: "If-Match", header: true, text: `the key must have one of these ETags, such as "1.1842"; * for any`}
	ifNoneMatchParam = param{name: "If-None-Match", header: true, text: `*: the key must not exist; or ETags that it must not have. A GET answers 304 if it has one`}
)

var (
	badRequest  = answer{status: 400, text: "bad_key, bad_request: the key or a parameter is not valid", document: Problem{}}
	keyMissing  = answer{status: 404, text: "not_found: there is nothing to change", document: Problem{}}
	refused     = answer{status: 409, text: "refused: detail says why", document: Problem{}}
	noQuorum    = answer{status: 503, text: "no_quorum: no leader accepted it in time; not_ready: the node is joining or stopping", document: Problem{}}
	unknown     = answer{status: 504, text: "unknown_outcome: the change may have been made, so nothingWritten is false", document: Problem{}}
	timedOut    = answer{status: 504, text: "timeout: there was no response in time, and nothing was changed", document: Problem{}}
	behind      = answer{status: 504, text: "timeout: this node did not reach the revision in time; rev is the one it has", document: Problem{}}
	noSuchNode  = answer{status: 404, text: "not_found: there is no such node", document: Problem{}}
	noSuchToken = answer{status: 404, text: "not_found: there is no such token", document: Problem{}}
	unreachable = answer{status: 502, text: "node_unreachable: no other node answered", document: Problem{}}
	compacted   = answer{status: 410, text: "compacted: the revision is no longer kept; rev is the oldest one that is", document: Problem{}}
	conflicting = answer{status: 412, text: "conflict: the condition does not hold; rev is the key's revision", document: Problem{}}
	tooOld      = answer{status: 409, text: "needs_upgrade: faults says what a node with an older release can't read, and which node that is", document: Problem{}}
	clockSkew   = answer{status: 409, text: "clock_skew: it is stored, but the voters' clocks may be behind, so that recent tokens remain valid", document: Problem{}}
	tooLarge    = answer{status: 413, text: "too_large: the body, a value or the transaction is too large", document: Problem{}}
)

// switchValues returns the values of a parameter that is on or off. Without a value it is on.
func switchValues() []string { return []string{"1", "0", "true", "false", ""} }

func writeParams() []param {
	return []param{
		{name: "dryRun", text: "1: check everything, including the conditions, but write nothing", values: switchValues()},
		{name: "wait", text: "none: answer once it is stored durably; local (the default): once this node serves it; 50% or all: once that many of the live nodes serve it"},
		timeoutParam,
		{name: "message", text: "why, for the history; one line of at most 1024 bytes"},
	}
}

func writeAnswers(document any, more ...answer) []answer {
	answers := []answer{
		{status: 200, text: "done; applied says which nodes serve it", document: document},
		{status: 202, text: "written, but some nodes did not serve it in time; applied.missing names them", document: document},
		badRequest,
	}
	answers = append(answers, more...)
	return append(answers,
		answer{status: 422, text: "invalid: faults lists everything that is wrong", document: Problem{}},
		answer{status: 503, text: "no_quorum: no leader accepted it in time; not_ready: the node is joining or stopping; read_only: an earlier write to the disk failed", document: Problem{}},
		answer{status: 504, text: "unknown_outcome: the change may have been made, so nothingWritten is false; timeout: there was no response in time, and nothing was changed", document: Problem{}},
		answer{status: 507, text: "store_full: the store has reached the limit of a node; disk_full: the leader's disk is full; deletes still work", document: Problem{}},
	)
}

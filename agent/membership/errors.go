package membership

import (
	"fmt"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/xslices"
)

// This file has the errors about the cluster of nodes that the API reports to clients. Failure maps them to error codes.

// NoQuorumError means that no leader accepted a request. Nothing was changed.
type NoQuorumError struct {
	// Leader is the name of the last known leader, or "".
	Leader string
	// Voters is the number of voters, and Unreachable the names of those that can't be reached.
	Voters      int
	Unreachable []string
	// Via is the name of a node that can reach Leader, although this node can't. It is "" if none is known.
	Via string
	// PossibleVoters are the names of nodes that are down, and may have got a vote without this node's knowledge.
	PossibleVoters []string
}

func (e *NoQuorumError) Error() string {
	if e.Via != "" {
		return fmt.Sprintf("this node can't reach the leader %s; node %s can, so send the request there", e.Leader, e.Via)
	}
	reachable := e.Voters - len(e.Unreachable)
	voters := fmt.Sprintf("%d of %d voters can be reached", reachable, e.Voters)
	if len(e.Unreachable) > 0 {
		voters += ", not " + strings.Join(e.Unreachable, ", ")
	}
	last := "no leader is known"
	if e.Leader != "" {
		last = "the last leader is " + e.Leader
	}
	if len(e.PossibleVoters) > 0 {
		last += "; votes may have moved to nodes that are down, so start " + strings.Join(e.PossibleVoters, ", ")
	}
	if e.Voters > 0 && reachable <= e.Voters/2 {
		return fmt.Sprintf("no quorum: %s, and %d are needed; %s; %s", voters, e.Voters/2+1, last, finding.NoQuorum.Remedy)
	}
	return fmt.Sprintf("no leader accepted the request in time: %s; %s", voters, last)
}

// UnknownOutcomeError means that the outcome of a change is unknown, because the node that received it did not
// respond.
type UnknownOutcomeError struct{ Err error }

func (e *UnknownOutcomeError) Error() string {
	return fmt.Sprintf("the outcome is unknown, because no node that knows it has answered: %v", e.Err)
}

func (e *UnknownOutcomeError) Unwrap() error { return e.Err }

// NotFoundError means that something does not exist.
type NotFoundError struct {
	// What is the kind of thing, such as node or token, and Name its name or id.
	What, Name string
	// Among lists the names that do exist, for the error message. It may be empty.
	Among []string
}

func (e *NotFoundError) Error() string {
	text := fmt.Sprintf("%s %q: does not exist", e.What, e.Name)
	if len(e.Among) > 0 {
		text += "; known: " + strings.Join(e.Among, ", ")
	}
	return text
}

// RefusedError means that a valid request was refused. Nothing was changed.
type RefusedError struct{ Reason string }

func (e *RefusedError) Error() string { return e.Reason }

// NotReadyError means that a request was refused because the node is starting or stopping. Nothing was changed, and
// the request may succeed later. It wraps a *RefusedError.
type NotReadyError struct{ Reason string }

func (e *NotReadyError) Error() string { return e.Reason }

func (e *NotReadyError) Unwrap() error { return &RefusedError{Reason: e.Reason} }

// UpgradeError is returned if nodes of the cluster are too old for a write. Each fault names a part of the
// write and the nodes to upgrade. Nothing was changed.
type UpgradeError struct{ Faults spec.Faults }

func (e *UpgradeError) Error() string { return e.Faults.Error() }

// StoreFullError is returned if a write would make the store larger than a node has memory for. Nothing was
// changed.
type StoreFullError struct {
	// Size is the store's present size and Limit is the maximum that Node allows, both in bytes.
	Size  int64  `json:"size"`
	Limit int64  `json:"limit"`
	Node  string `json:"node"`
}

func (e *StoreFullError) Error() string {
	return fmt.Sprintf("the store has %s, and this write would exceed %s, the limit of node %s: delete keys, or start that node with a larger --max-store-size",
		InBytes(e.Size), InBytes(e.Limit), e.Node)
}

// InBytes formats a number of bytes for people, for example as 99.8 MB.
func InBytes(n int64) string {
	if n < 1e6 {
		return fmt.Sprintf("%d bytes", n)
	}
	return fmt.Sprintf("%.1f MB", float64(n)/1e6)
}

// UnreachableError means that a node can't be reached. Nothing was sent.
type UnreachableError struct {
	Node string
	Err  error
}

func (e *UnreachableError) Error() string {
	return fmt.Sprintf("node %q: can't be reached: %v", e.Node, e.Err)
}

func (e *UnreachableError) Unwrap() error { return e.Err }

// FindMember returns the member with this name or id. It returns a *NotFoundError if there is none, and a
// *RefusedError if several have the name. A live node takes precedence over dead ones with the same name.
func FindMember(members []Member, node string) (Member, error) {
	var named []Member
	for _, m := range members {
		if m.ID == node {
			return m, nil
		}
		if m.Node == node {
			named = append(named, m)
		}
	}
	if live := onlyLive(named); len(live) > 0 {
		named = live
	}
	switch len(named) {
	case 0:
		return Member{}, &NotFoundError{What: "node", Name: node, Among: namesOf(members)}
	case 1:
		return named[0], nil
	}
	ids := xslices.Map(named, func(m Member) string { return m.ID })
	return Member{}, &RefusedError{Reason: fmt.Sprintf("node %q: several nodes have this name; use an id: %s", node, strings.Join(ids, ", "))}
}

func namesOf(members []Member) []string {
	return xslices.Map(members, func(m Member) string { return m.Node })
}

// ReadOnlyError means that a request was refused because it comes from a read-only edge. Nothing was changed. It wraps a
// *RefusedError.
type ReadOnlyError struct{ Node string }

func (e *ReadOnlyError) Error() string {
	return fmt.Sprintf("node %s is a read-only edge, and other nodes don't accept this from it; run the command on another node", e.Node)
}

func (e *ReadOnlyError) Unwrap() error { return &RefusedError{Reason: e.Error()} }

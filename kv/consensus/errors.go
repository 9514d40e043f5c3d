package consensus

import (
	"errors"
	"fmt"
	"strings"
)

var (
	// ErrNoLeader matches an UnavailableError if a quorum may exist, but no leader is elected or known.
	ErrNoLeader = errors.New("no leader")
	// ErrNoQuorum matches an UnavailableError if too few voters can be reached to elect a leader.
	ErrNoQuorum = errors.New("no quorum")
	// ErrClosed is returned after Shutdown.
	ErrClosed = errors.New("raft is shut down")
	// ErrHasState is returned by Bootstrap on a node that is, or was, part of a cluster. Another bootstrap would
	// fork it.
	ErrHasState = errors.New("this node is already part of a cluster")
	// ErrRejoin is returned by Open when the node must no longer vote under its server id: its log is damaged or
	// lost, or behind its store. It may rejoin as a learner, with an empty folder (see Archive) and a new server
	// id.
	ErrRejoin = errors.New("this node has to rejoin under a new server id")
	// ErrNotMember is returned for a server that is not in raft's configuration.
	ErrNotMember = errors.New("not in raft's configuration")
)

// NotLeaderError means that the node is not the leader, or not in the caller's term, and did nothing.
type NotLeaderError struct {
	// Leader is the actual leader, if the node knows it.
	Leader Leader
}

func (e *NotLeaderError) Error() string {
	if e.Leader.Address == "" {
		return "this node does not lead and does not know the leader"
	}
	return fmt.Sprintf("this node does not lead in that term; the leader of term %d is %s", e.Leader.Term, e.Leader.Address)
}

// UnreachableError means that a node could not be reached. Nothing was sent.
type UnreachableError struct {
	Address string
	Err     error
}

func (e *UnreachableError) Error() string { return fmt.Sprintf("node %s: %v", e.Address, e.Err) }
func (e *UnreachableError) Unwrap() error { return e.Err }

// UnavailableError is returned if no leader accepted a request before its context ended
// or Options.LeaderTimeout expired. It matches ErrNoQuorum or ErrNoLeader, and the context's
// error if the context has ended. Nothing was changed.
type UnavailableError struct {
	// Leader is the address of the leader that this node tried, or "" if it knew none.
	Leader string
	// Voters contains the server ids of all voters, Unreachable the ids of voters that this node has not heard
	// from recently.
	Voters, Unreachable []string
	// Err is the last failure, and the context's error if the context has ended.
	Err error
}

func (e *UnavailableError) hasQuorum() bool { return hasQuorum(e.Voters, e.Unreachable) }

func hasQuorum(voters, unreachable []string) bool {
	return len(voters)-len(unreachable) >= len(voters)/2+1
}

func (e *UnavailableError) Error() string {
	if e.hasQuorum() || len(e.Voters) == 0 {
		return fmt.Sprintf("no leader accepted the request (last known: %q): %v", e.Leader, e.Err)
	}
	return fmt.Sprintf("no quorum: %d of %d voters can be reached, but not %s: %v",
		len(e.Voters)-len(e.Unreachable), len(e.Voters), strings.Join(e.Unreachable, ", "), e.Err)
}

func (e *UnavailableError) Unwrap() error { return e.Err }

// Is matches either ErrNoQuorum or ErrNoLeader.
func (e *UnavailableError) Is(target error) bool {
	if target == ErrNoQuorum {
		return !e.hasQuorum() && len(e.Voters) > 0
	}
	return target == ErrNoLeader && (e.hasQuorum() || len(e.Voters) == 0)
}

// UnknownError means that the outcome of a write is unknown, because the node that received it did not respond.
// The request may be repeated with the same id, and is not executed twice.
type UnknownError struct {
	ID  string // the request's id; "" for a Change
	Err error
}

func (e *UnknownError) Error() string {
	if e.ID == "" {
		return fmt.Sprintf("the outcome is unknown: %v", e.Err)
	}
	return fmt.Sprintf("the outcome of the write with request id %q is unknown: %v", e.ID, e.Err)
}

func (e *UnknownError) Unwrap() error { return e.Err }

// RefusedError means that the leader refused a request and changed nothing. The error contains only the text of the
// leader's reason.
type RefusedError struct{ Message string }

func (e *RefusedError) Error() string { return e.Message }

// admitError wraps an error of Options.Admit on this node.
type admitError struct{ error }

func (e admitError) Unwrap() error { return e.error }

// notDoneError means that the leader did nothing, because the time for the request was over or it was about to
// lose leadership.
type notDoneError struct{ text string }

func (e *notDoneError) Error() string { return e.text }

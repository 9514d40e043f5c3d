package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"grapevine/agent/nodeauth"
	"grapevine/kv/consensus"
)

// This file has the two ways in which a node gets into a cluster for the first time: it founds a new cluster, or joins an existing
// cluster with a token. A "mark" is a local value in the store that records a step, so that the next start can continue after a
// crash.

// found creates a new cluster with this node as its only voter. A node that has left a cluster creates none, and stays outside.
func (n *Node) found() error {
	if left, has := n.o.Store.Local(localLeft); has {
		n.stayOutside(string(left))
		return nil
	}
	// Set the mark first: after a crash, the node then knows that it was founding a cluster, and does not wait
	// for a leader to add it.
	if err := n.markLocal(localFounding); err != nil {
		return err
	}
	if err := n.o.Store.SetLocal(localFounded, time.Now().UTC().AppendFormat(nil, time.RFC3339)); err != nil {
		return err
	}
	id, err := nodeauth.Bootstrap(n.identity())
	if err != nil {
		return err
	}
	n.o.Logger.Info("founded a cluster", "cluster", id.Cluster().ID().String())
	return n.enter(id, nil)
}

// traceOfMember looks for evidence that the node has been a member of a cluster before, and returns where it is, for a message: the
// path of Raft's folder, or "its store". It returns "" if there is none, if the node crashed while it founded a cluster, or if it
// has left its cluster.
func (n *Node) traceOfMember() string {
	if n.hasLocal(localFounding, localLeft) {
		return ""
	}
	if dir := n.file("raft"); exists(dir) {
		return dir
	}
	if n.hasLocal(localServer, markOfRaft) || n.o.Store.View().Head().Signature != ([64]byte{}) {
		return "its store"
	}
	return ""
}

// bootstrap starts raft's log on a node that founds its cluster.
func (n *Node) bootstrap(raft *consensus.Raft, server string) error {
	if !n.hasLocal(localFounding) {
		return nil
	}
	err := raft.Bootstrap(consensus.Server{ID: server, Address: n.address(), Voter: true})
	if err != nil && !errors.Is(err, consensus.ErrHasState) {
		return err
	}
	return n.o.Store.DeleteLocal(localFounding)
}

// notAdmitted wraps the error of a join in which no cluster has admitted the node, so that the node keeps its identity and its
// data.
type notAdmitted struct{ error }

func (e notAdmitted) Unwrap() error { return e.error }

// join requests admission until the node is admitted, the refusal is final, or ctx is done.
func (n *Node) join(ctx context.Context, j *Join) error {
	// Remove the mark of an earlier attempt to found a cluster. With that mark, the node would begin a new Raft log inside the
	// cluster that it joins.
	if err := errors.Join(n.o.Store.DeleteLocal(localFounding), n.forgetFounding(), n.markLocal(localNew)); err != nil {
		return err
	}
	hasData := n.rev().Rev > 0
	if hasData {
		if err := n.markAdoption(adoption{j.Token.Cluster.String(), j.seeds()}); err != nil {
			return err
		}
	}
	id, members, err := nodeauth.Join(ctx, n.identity(), nodeauth.Joining{
		Token: j.Token, Seeds: j.Seeds, Role: n.o.Role, Version: n.o.Version, Level: FeatureLevel, Address: n.address(),
		Adopt: true, // checkMayDiscard has checked it
		Dial:  n.seedDialer(j.seeds()),
		Failed: func(err error) {
			n.o.Logger.Warn("not admitted yet", "err", err)
			n.noteObstacle(errJoining, err)
		},
	})
	if err != nil {
		return notAdmitted{err}
	}
	n.o.Logger.Info("joined a cluster", "cluster", id.Cluster().ID().String(), "role", string(id.Role()))
	seeds := slices.Concat(members, j.seeds())
	if hasData {
		err = n.adopt(id, seeds)
	} else {
		err = n.beginAnew()
	}
	if err != nil {
		return err
	}
	return n.enter(id, slices.Concat(members, n.o.Join.Seeds))
}

// nextServer moves Raft's folder aside and gives the node a new Raft server id. A node that has lost the record of its votes must
// not vote under its old id, because it could vote twice in one term.
func (n *Node) nextServer() error {
	if dir := n.file("raft"); exists(dir) {
		archived, err := consensus.Archive(dir)
		if err != nil {
			return err
		}
		n.o.Logger.Info("the Raft log was moved aside", "folder", archived)
	}
	// Use a number that was never used, even if the store that counted them was lost.
	_, note := n.nextServerID()
	return note()
}

// markOfRaft is the local value that connects the store to raft's log, see package consensus.
const markOfRaft = "consensus/server"

// servers returns the counter of the node's Raft server ids, and the current id. The id is the node's id while the counter is 0,
// and otherwise has the counter as a suffix, as in NODE.2.
func (n *Node) servers() (count int, id string) {
	if text, there := n.o.Store.Local(localServer); there {
		count, _ = strconv.Atoi(string(text)) // a value that was edited by hand counts as 0
	}
	if count == 0 {
		return 0, n.o.ID
	}
	return count, fmt.Sprintf("%s.%d", n.o.ID, count)
}

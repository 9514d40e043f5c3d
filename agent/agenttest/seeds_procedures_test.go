package agenttest_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"time"

	"grapevine/agent/cluster"
	"grapevine/agent/membership"
)

// These steps are the manual's procedures. Each begins in a calm cluster, because it destroys data that would otherwise be the only
// copy of something, and must end in a whole one. Other faults follow.

// calm heals all faults, and waits until all nodes have all data.
func (r *seedRun) calm() {
	r.healAll()
	r.awaitCalls()
	r.checkVoters()
	if !r.await(recoveryTime, r.cluster.Equal) {
		r.violated(nodesCatchUp, "the nodes differ after healing")
	}
	r.checkEffects()
	r.checkBill()
	r.bill.isOpen = true
}

// retry repeats an operator's command until it succeeds.
func (r *seedRun) retry(what string, command func(context.Context) error) {
	var err error
	if !r.await(recoveryTime, func() bool {
		ctx, cancel := within(10 * time.Second)
		defer cancel()
		err = command(ctx)
		return err == nil
	}) {
		r.violated(proceduresWork, "%s fails: %v", what, err)
	}
	r.note("done: %s", what)
}

// dispensable returns a node without which the cluster has a quorum, or nil.
func (r *seedRun) dispensable() *seedNode {
	if n := r.victim(); r.voters.wanted > 1 {
		return n
	}
	others := r.nodesWhere(func(n *seedNode) bool { return !slices.Contains(r.voters.current, n) })
	return anyOf(r, others)
}

// operator returns a running node that may vote and lists n. One that has joined since n died doesn't.
func (r *seedRun) operator(n *seedNode) *seedNode {
	return anyOf(r, r.nodesWhere(func(other *seedNode) bool {
		return other.Up() && other.role == "voter" && status(other.Simulated, n.Simulated) != ""
	}))
}

// joinAnew starts a halted node with an empty disk under its old name, and removes its old id before or after that.
func (r *seedRun) joinAnew(n *seedNode, start func(*seedNode)) {
	old, operator := n.ID, r.operator(n)
	remove := func() {
		r.retry("force-leave of the old "+n.Name, func(ctx context.Context) error { return forceLeave(ctx, operator.Cluster, old, false) })
	}
	removesFirst := r.chance(0.5)
	if removesFirst {
		remove()
	}
	r.retry("a read on "+operator.Name, operator.Cluster.Read)
	n.Wipe(operator.Token(n.role))
	n.nodeObservations = nodeObservations{}
	start(n)
	if !removesFirst {
		remove()
	}
}

func (r *seedRun) replaceNode() {
	r.calm()
	n := r.dispensable()
	r.note("%s is replaced", n)
	r.halt(n, anyOf(r, []func(){n.Stop, n.Crash}))
	r.joinAnew(n, r.start)
	r.checkVoters()
}

// leave replaces a voter that removes itself, even the only one.
func (r *seedRun) leave() {
	if r.skipUnless(r.capable() > 1) {
		return
	}
	r.calm()
	n := anyOf(r, r.runningVoters())
	r.retry("the leave of "+n.Name, n.Cluster.Leave)
	r.halt(n, n.Stop)
	r.joinAnew(n, r.start)
	r.checkVoters()
}

// capable returns the number of nodes that may vote.
func (r *seedRun) capable() int {
	return len(r.nodesWhere(func(n *seedNode) bool { return n.role == "voter" }))
}

// adopt replaces a node with one that has founded a cluster of its own.
func (r *seedRun) adopt() {
	r.calm()
	n := r.dispensable()
	r.note("%s is replaced by a node of another cluster", n)
	r.halt(n, n.Crash)
	r.joinAnew(n, func(n *seedNode) {
		n.Change = func(o *cluster.Options) { o.Join = nil }
		n.Start()
		n.Await("its own cluster", time.Minute, n.Cluster.Leads)
		n.MustSet("app/foreign", "1")
		n.Stop()
		n.Change = func(o *cluster.Options) {
			n.setOptions(o)
			o.Adopt = true
		}
		r.start(n)
		n.Await("the end of its own keys", recoveryTime, func() bool { return n.Get("app/foreign") == "" })
	})
	r.checkVoters()
}

// loseDisk deletes the files of a running node, which is replaced when it has raised an alarm.
func (r *seedRun) loseDisk() {
	r.calm()
	n := r.dispensable()
	r.note("%s loses its disk", n)
	remove(r.t, n.Simulated, ".")
	r.checkEventually(proceduresWork, "has no alarm about its disk", func(other *seedNode) bool {
		return other != n || len(n.Cluster.NodeState().Alarms) > 0
	})
	r.write()
	r.awaitCalls()
	r.checkBill()
	r.bill.isOpen = true
	r.halt(n, n.Crash)
	r.joinAnew(n, r.start)
	r.checkVoters()
}

func (r *seedRun) loseRaftLog() {
	if r.skipUnless(r.voters.wanted > 1) {
		return
	}
	r.calm()
	n := anyOf(r, r.runningVoters())
	r.note("%s loses its Raft log", n)
	r.halt(n, anyOf(r, []func(){n.Stop, n.Crash}))
	remove(r.t, n.Simulated, "raft")
	r.start(n)
	r.pause(10 * time.Second) // until then, the leader may still list its old server
	r.checkVoters()
}

// recoverQuorum destroys all voters but one, which is often the leader. New nodes replace them after the recovery.
func (r *seedRun) recoverQuorum() {
	if r.voters.wanted == 1 {
		r.recoverOnLearner()
		return
	}
	r.calm()
	survivor := anyOf(r, r.runningVoters())
	if leader := r.nodesWhere(func(n *seedNode) bool { return n.Cluster.Leads() }); len(leader) > 0 && (r.takesAllSteps() || r.chance(0.5)) {
		survivor = leader[0]
	}
	lost := slices.DeleteFunc(r.runningVoters(), func(n *seedNode) bool { return n == survivor })
	r.note("%v are lost, and %s recovers", lost, survivor)
	for _, n := range lost {
		r.halt(n, n.Crash)
	}
	r.retry("the recovery", func(ctx context.Context) error {
		_, err := survivor.Cluster.Recover(ctx)
		return err
	})
	for _, n := range lost {
		r.joinAnew(n, r.start)
	}
	r.checkVoters()
}

// recoverOnLearner recovers without the only voter, which then returns with its disk.
func (r *seedRun) recoverOnLearner() {
	r.calm()
	lost := r.runningVoters()[0]
	learners := r.nodesWhere(func(n *seedNode) bool { return n.role == "voter" && n != lost })
	if r.skipUnless(len(learners) > 0) {
		return
	}
	r.note("%s is lost for a while, and %s recovers", lost, learners[0])
	r.halt(lost, lost.Crash)
	r.retry("the recovery", func(ctx context.Context) error {
		_, err := learners[0].Cluster.Recover(ctx)
		return err
	})
	r.start(lost)
	r.checkEventually(proceduresWork, "is in the old epoch", func(n *seedNode) bool { return n.Leader() == learners[0].Name })
	r.checkVoters()
}

// removeNeededVoter tries to take the vote of one of three voters while another is down, which the leader may not have
// noticed yet. That must change nothing.
func (r *seedRun) removeNeededVoter() {
	if r.skipUnless(r.voters.wanted == 3) {
		return
	}
	r.calm()
	voters := r.runningVoters()
	down := anyOf(r, slices.DeleteFunc(slices.Clone(voters), func(n *seedNode) bool { return n.Cluster.Leads() }))
	voters = slices.DeleteFunc(voters, func(n *seedNode) bool { return n == down })
	i := r.random.IntN(2)
	needed, operator := voters[i], voters[1-i]
	commands := []func(context.Context) error{
		func(ctx context.Context) error { return forceLeave(ctx, operator.Cluster, needed.ID, true) },
		needed.Cluster.Leave,
	}
	if !needed.Cluster.Leads() {
		commands = append(commands, func(ctx context.Context) error { return operator.Cluster.Demote(ctx, needed.ID) })
	}
	r.note("%s crashes, and %s is to lose its vote", down, needed)
	r.halt(down, down.Crash)
	for _, pause := range []time.Duration{0, 10 * time.Second} { // too short for a replacement
		r.pause(pause)
		ctx, cancel := within(10 * time.Second)
		err := anyOf(r, commands)(ctx)
		cancel()
		if !errors.As(err, new(*membership.RefusedError)) || operator.Get("cluster/denied/"+needed.ID) != "" {
			r.violated(proceduresWork, "%s may have lost its vote: the command returns %v", needed, err)
		}
	}
	r.start(down)
	r.checkVoters()
}

// restoreSnapshot saves a snapshot, writes a key, and restores the snapshot through another node.
func (r *seedRun) restoreSnapshot() {
	r.calm()
	send := func(n *seedNode, method string, body []byte) (response []byte) {
		r.retry(fmt.Sprint(method, " of a snapshot on ", n), func(ctx context.Context) error {
			w, request := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, method, "/v1/snapshot", bytes.NewReader(body))
			request.Header.Set("Content-Type", "application/octet-stream")
			n.admin.handler.ServeHTTP(w, request)
			response = w.Body.Bytes()
			if w.Code != http.StatusOK {
				return errors.New(w.Body.String())
			}
			return nil
		})
		return response
	}
	saved := send(anyOf(r, r.nodes), http.MethodGet, nil)
	r.retry("a mistake", func(context.Context) error {
		_, err := r.nodes[0].Set("app/mistake", "1", 10*time.Second)
		return err
	})
	r.pause(r.between(0, 5*time.Second))
	for _, c := range r.promises.unconfirmed { // a restore ends the wait, or brings back what was reverted
		c.confirmed = true
	}
	send(r.operator(r.nodes[0]), http.MethodPut, saved)
	r.checkEventually(proceduresWork, "has a key that the snapshot lacks", func(n *seedNode) bool { return n.Get("app/mistake") == "" })
}

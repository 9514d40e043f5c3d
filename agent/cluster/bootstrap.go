package cluster

import (
	"context"
	"errors"
	"net"
	"time"

	"grapevine/agent/cluster/bootstrap"
	"grapevine/agent/nodeauth"
	"grapevine/internal/base/finding"
)

// This file connects package bootstrap to the Node. With --bootstrap-expect, several new nodes that share a secret find each other.
// One of them founds the cluster, and the others join it with a token that is derived from the secret.

// openBootstrap sets n.forming if the node has Join.Expect.
func (n *Node) openBootstrap() (err error) {
	o := &n.o
	if o.Join == nil || o.Join.Expect == 0 {
		return nil
	}
	lookup := o.Port.Lookup
	if lookup == nil {
		lookup = net.DefaultResolver.LookupHost
	}
	o.Port.Listener = &bootstrap.Listener{Listener: o.Port.Listener}
	n.forming, err = bootstrap.New(bootstrap.Options{
		Expect: o.Join.Expect, Secret: o.Join.Secret, Addresses: o.Join.Seeds,
		ID: o.ID, Name: o.Name, Address: n.advertise.Address, Insecure: o.Insecure,
		Store: o.Store, Dial: o.Port.Dial, Lookup: lookup, Logger: o.Logger,
	})
	return err
}

// admissionTime is how long a node asks the members that it has found, before it looks for members again.
const admissionTime = 15 * time.Second

// form founds a cluster with the other new nodes, or joins the one that exists.
func (n *Node) form() error {
	for {
		token, err := n.forming.Meet(n.ctx, n.o.Port.Listener.(*bootstrap.Listener))
		if err != nil {
			return err
		}
		if token == nil {
			if err := n.beginAnew(); err != nil {
				return err
			}
			return n.tolerateRaftError(n.found())
		}
		ctx, cancel := context.WithTimeout(n.ctx, admissionTime)
		err = n.join(ctx, &Join{Token: *token, Seeds: token.Seeds})
		refusal, refused := errors.AsType[*nodeauth.Refusal](err)
		temporary := refused && !refusal.Final() || !refused && ctx.Err() != nil
		if cancel(); !temporary || !errors.As(err, new(notAdmitted)) {
			return err
		}
	}
}

// joinToken returns the record of a join token: a token in the store, or the token for the secret of --bootstrap-expect.
func (n *Node) joinToken(id string) (nodeauth.TokenRecord, bool) {
	if n.isSecret(id) {
		return n.forming.Token(), true
	}
	return n.token(id)
}

// isSecret reports whether a token's id belongs to the secret of --bootstrap-expect.
func (n *Node) isSecret(id string) bool { return n.forming != nil && n.forming.Token().ID == id }

// formingAlarms adds an alarm if forming the cluster has a problem: the node is still waiting, or another cluster has the same
// secret.
func (n *Node) formingAlarms(alarms *finding.Alarms) {
	if n.forming != nil {
		if problem := n.forming.Problem(); problem != "" {
			alarms.Add(finding.ClusterNotFormed, "%s", problem)
		}
	}
}

// Package bootstrap lets new nodes that share a secret and a list of addresses form one cluster.
//
// A new node asks every address. If a member of a cluster responds, the node joins through it. If all respond, all are
// new and there are enough of them, the node asks each for a promise not to found a cluster. The node that gets all
// promises founds it. See docs/design/cluster.md#bootstrap.
package bootstrap

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"grapevine/agent/nodeauth"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// MaxNodes is the maximum of Options.Expect, and of the addresses that Options.Addresses resolve to.
const MaxNodes = 64

// Options configure a Bootstrap. All fields are required.
type Options struct {
	// Expect is the minimum number of new nodes that found a cluster, including this one.
	Expect int
	// Secret must be valid, see CheckSecret.
	Secret string
	// Addresses are host:port. A name stands for all of its IP addresses.
	Addresses []string

	ID, Name string
	Address  netip.AddrPort // at which other nodes reach this one
	Insecure bool
	Store    *kv.Store // keeps the promise
	Dial     func(ctx context.Context, address string) (net.Conn, error)
	Lookup   func(ctx context.Context, host string) ([]string, error)
	Logger   *slog.Logger
}

// node describes a node to the others.
type node struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Address string `json:"address"`
}

func (n node) String() string { return fmt.Sprintf("%q at %s", n.Name, n.Address) }

// Bootstrap is one node's part in forming a cluster. Its methods may be called concurrently.
type Bootstrap struct {
	o    Options
	self node
	keys keys

	// mu guards the fields below.
	mu      sync.Mutex
	cluster *nodeauth.Cluster // nil until the node is a member
	// promised is the only node that may found a cluster with this one, or a member of a cluster that this node has
	// seen. It is on disk, unless it is this node. The zero value is no promise.
	promised node
	// grants counts the promises made, so that an old response doesn't release a newer promise.
	grants int
	// trying is set from before this node asks for the first promise, until it gives up.
	trying  bool
	problem string // what the node waits for, or ""; Problem returns it
}

// localPromise is the local value with Bootstrap.promised.
const localPromise = "cluster/promise"

// New returns a Bootstrap. It contacts no other node.
func New(o Options) (*Bootstrap, error) {
	b := &Bootstrap{o: o, self: node{o.ID, o.Name, o.Address.String()}, keys: keysOf(o.Secret)}
	if value, there := o.Store.Local(localPromise); there {
		if err := json.Unmarshal(value, &b.promised); err != nil {
			return nil, fmt.Errorf("local value %s: %w; start with an empty --data-dir", localPromise, err)
		}
	}
	return b, nil
}

// Problem returns what the node waits for, or "". For a member, it reports another cluster with the same secret.
func (b *Bootstrap) Problem() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.problem
}

// choosing is the Problem for the moment before a cluster is founded.
const choosing = "all nodes are there, and are choosing the one that founds the cluster"

// report sets the Problem, and logs it if it is new.
func (b *Bootstrap) report(problem string) {
	b.mu.Lock()
	changed := problem != b.problem
	b.problem = problem
	b.mu.Unlock()
	if changed && problem != "" && problem != choosing {
		b.o.Logger.Warn("the nodes have not formed one cluster", "problem", problem)
	}
}

// Token returns the record with which a member admits nodes that know the secret.
func (b *Bootstrap) Token() nodeauth.TokenRecord {
	return nodeauth.Token{Role: nodeauth.Voter, Secret: b.keys.join, Expires: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)}.Record()
}

// askEvery is the mean time between two rounds of a new node.
const askEvery = time.Second

// Meet responds to other nodes on port, and asks them until it finds a cluster or may found one. It returns a token for
// that cluster, or nil if this node must found one. The error comes from ctx or from the disk.
func (b *Bootstrap) Meet(ctx context.Context, port *Listener) (*nodeauth.Token, error) {
	stop, err := b.serve(port)
	if err != nil {
		return nil, err
	}
	defer stop()
	for {
		token, problem, err := b.round(ctx)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		b.report(problem)
		if problem == "" {
			return token, nil
		}
		sleep.For(ctx, askEvery/2+rand.N(askEvery))
	}
}

// round asks all nodes once. If problem is empty, Meet returns its token and error.
func (b *Bootstrap) round(ctx context.Context) (_ *nodeauth.Token, problem string, _ error) {
	b.mu.Lock()
	promised, grants := b.promised, b.grants
	b.mu.Unlock()
	s := b.survey(ctx)
	var holder *response // of the promise; it need not be in the list
	if i := slices.IndexFunc(s.responses, func(a response) bool { return a.Node.ID == promised.ID }); i >= 0 {
		holder = &s.responses[i]
	} else if promised.ID != "" {
		if a, err := b.ask(ctx, promised.Address, false); err == nil && a.Node.ID == promised.ID {
			holder = &a
		}
	}
	members := s.members()
	if len(members) == 0 && holder != nil && holder.isMember() {
		members = []response{*holder}
	}
	if len(members) > 0 {
		return b.joinThrough(members)
	}

	lacks := s.lacks(b.o.Expect, b.self)
	gaveUp := holder != nil && !holder.Trying
	eachIsListed := len(b.o.Addresses) >= len(s.responses) // the list need not have this node
	lostDisk := promised.ID != "" && holder == nil && lacks == "" && s.replaces(promised, eachIsListed)
	if gaveUp || lostDisk {
		if err := b.release(grants); err != nil {
			return nil, "", err
		}
		promised = node{}
	}
	switch {
	case lacks != "":
		return nil, lacks, nil
	case promised.ID != "" && holder == nil:
		return nil, fmt.Sprintf("waiting for node %s, which may have founded the cluster; if that node and its cluster are gone for good, "+
			"empty this node's data directory", promised), nil
	case promised.ID != "" || !b.collect(ctx, s.responses):
		return nil, choosing, nil
	}
	return nil, "", nil
}

// joinThrough returns the result of a round that has found members of a cluster.
func (b *Bootstrap) joinThrough(members []response) (_ *nodeauth.Token, problem string, _ error) {
	first := members[0]
	token := &nodeauth.Token{Cluster: first.Cluster, CA: first.CA, Role: nodeauth.Voter, Secret: b.keys.join}
	for _, m := range members {
		if m.CA != first.CA {
			return nil, fmt.Sprintf("nodes %s and %s have this secret, but belong to different clusters: %s", first.Node, m.Node, oneCluster), nil
		}
		token.Seeds = append(token.Seeds, m.asked)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return token, "", b.promise(first.Node) // the cluster exists, even if its members can't be found later
}

const oneCluster = "--bootstrap-expect has no effect on a member; stop the nodes of the cluster that you don't need, and empty their data directories"

// collect asks for the promises of all nodes, and reports whether it got them. All nodes ask in the order of the ids, so
// the one that gets the first promise can get the others.
func (b *Bootstrap) collect(ctx context.Context, others []response) (all bool) {
	b.mu.Lock()
	b.trying = true
	b.mu.Unlock()
	defer func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.trying = all
		if !all && b.promised == b.self {
			b.promised = node{}
		}
	}()
	nodes := append(slices.Clone(others), response{Node: b.self})
	xslices.SortBy(nodes, func(r response) string { return r.Node.ID })
	for _, n := range nodes {
		var a response
		var err error
		if n.Node == b.self {
			a, err = b.respond(request{From: b.self, Promise: true})
		} else {
			a, err = b.ask(ctx, n.asked, true)
		}
		if err != nil || !a.Promised || a.Node.ID != n.Node.ID {
			return false
		}
	}
	return true
}

// respond returns the response to a node that knows the secret.
func (b *Bootstrap) respond(q request) (response, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	a := response{Node: b.self, Expect: b.o.Expect, Trying: b.trying}
	if b.cluster != nil {
		a.Cluster, a.CA = b.cluster.ID(), b.cluster.Fingerprint()
		return a, nil
	}
	if !q.Promise || b.promised.ID != "" && b.promised.ID != q.From.ID {
		return a, nil
	}
	a.Promised = true
	return a, b.promise(q.From)
}

// promise sets promised. The caller holds mu.
func (b *Bootstrap) promise(to node) error {
	b.grants++
	if to != b.self && to != b.promised { // a node that restarts without a cluster has given up
		value, err := json.Marshal(to)
		if err = errors.Join(err, b.o.Store.SetLocal(localPromise, value)); err != nil {
			return err
		}
	}
	b.promised = to
	return nil
}

// release takes the promise back, unless there was another grant meanwhile.
func (b *Bootstrap) release(grants int) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.grants != grants {
		return nil
	}
	b.promised = node{}
	return b.o.Store.DeleteLocal(localPromise)
}

// Entered makes the node respond as a member of a cluster.
func (b *Bootstrap) Entered(c *nodeauth.Cluster) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.cluster, b.problem = c, ""
}

// watchEvery is the time between two rounds of Watch.
const watchEvery = 10 * time.Second

// Watch looks for another cluster with the same secret while this node's has fewer members than expected, until ctx is
// done. There is one if a node has run without --bootstrap-expect before. Call it after Entered.
func (b *Bootstrap) Watch(ctx context.Context, members func() int) {
	for sleep.For(ctx, watchEvery) {
		problem := ""
		if members() < b.o.Expect {
			for _, m := range b.survey(ctx).members() {
				if m.CA != b.cluster.Fingerprint() {
					problem = fmt.Sprintf("node %s has this node's secret, but belongs to another cluster: %s", m.Node, oneCluster)
				}
			}
		}
		b.report(problem)
	}
}

package cluster

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"grapevine/agent/api"
	"grapevine/agent/nodeauth"
	"grapevine/internal/base/peer"
	"grapevine/kv/gossip"
)

// This file restricts the calls of read-only edges, and the calls to them. Each node decides by the certificate at the other
// end of the connection, and refuses what is not listed. docs/design/cluster.md#read-only-edges has the reasons.

// apiPrefix begins the paths of the forwarded API.
const apiPrefix = "/v1/"

// fromReadOnly lists the calls of this package that a read-only edge may make. The calls of features use Call.FromReadOnly.
var fromReadOnly = []string{
	// These only read.
	callLeader.Path(), callHead.Path(), callPeers.Path(), callKeyring.Path(), callKeys.Path(), callClock.Path(), callAwait.Path(),
	callOwner.Path(), callGone.Path(), callSettled.Path(), callApplied.Path(), callDrained.Path(), callProbe.Path(), pathState, "/peer/v1/read", nodeauth.RenewPath, // the role stays the same
}

// ReadOnly reports whether this node is a read-only edge, or is joining as one.
func (n *Node) ReadOnly() bool { return n.role.ReadOnly() && !n.o.SkipOwnChecks }

// MayAnnounce reports whether other nodes accept the instances of this node.
func (n *Node) MayAnnounce() bool { return !n.ReadOnly() || n.role == nodeauth.AnnouncingEdge }

// readOnlyPeer returns the node at the other end of conn if it is read-only, and corrects what it may have claimed in gossip.
func (r *roster) readOnlyPeer(conn net.Conn) (other nodeauth.Peer, readOnly bool) {
	other, _ = nodeauth.PeerOf(conn)
	if met := r.met.Load(); met != nil && other.Role.ReadOnly() {
		met.MarkReadOnly(gossip.NodeID(other.Node))
	}
	return other, other.Role.ReadOnly()
}

// guardCalls refuses the calls of read-only edges that are not open to them. An unknown call gets 404, by which callers
// recognize an older version, but only when all services have started.
func (m *member) guardCalls(router *peer.Router) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller, _ := nodeauth.PeerFrom(r.Context())
		m.pacer.Heard(byID(caller.Node))
		complete := router.Complete.Load() // before the lookup, because a handler may be added in between
		switch _, pattern := router.Handler(r); {
		case pattern == "" && !complete && strings.HasPrefix(r.URL.Path, "/node/"):
			writeFailure(w, peer.ErrStarting)
		case !caller.Role.ReadOnly():
			router.ServeHTTP(w, r)
		case slices.Contains(fromReadOnly, r.URL.Path) || router.ServesReadOnly(r.URL.Path):
			router.ServeHTTP(w, r.WithContext(peer.WithReadOnlyCaller(r.Context())))
		case strings.HasPrefix(r.URL.Path, apiPrefix):
			api.RefuseAsked(w, r, &api.ReadOnlyError{Node: m.nameOf(caller.Node)})
		case pattern == "":
			http.NotFound(w, r)
		default:
			writeFailure(w, &api.ReadOnlyError{Node: m.nameOf(caller.Node)})
		}
	})
}

type dialFunc = func(ctx context.Context, address string) (net.Conn, error)

// exceptReadOnly makes dial fail if a read-only edge responds. Only a read-only edge may call a process with its own id.
func (m *member) exceptReadOnly(dial dialFunc) dialFunc {
	return func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := dial(ctx, address)
		if err != nil {
			return nil, err
		}
		if other, readOnly := m.readOnlyPeer(conn); readOnly && !(m.n.ReadOnly() && other.Node == m.node) {
			conn.Close()
			return nil, &dialError{m.nameOf(other.Node), fmt.Errorf("node %s is a read-only edge, so it is not asked", m.nameOf(other.Node))}
		}
		return conn, nil
	}
}

// clientFor returns the client for a call that read-only edges may answer too. client never reaches one, so a call is
// closed to them unless it uses this method. Its request must then contain nothing that they must not know, and the caller
// must believe the response only as far as it is about the edge itself.
func (r *roster) clientFor(node string) (client *peer.Client, readOnly bool) {
	if member, _ := r.find(node); member.ReadOnly {
		return r.readOnlyClient, true
	}
	return r.client, false
}

// askAny makes a call to a node that may be a read-only edge, see clientFor.
func askAny[In, Out any, ID ~string](ctx context.Context, r *roster, call peer.Call[In, Out], node ID, in In) (Out, error) {
	client, _ := r.clientFor(string(node))
	return call.Do(ctx, client, byID(node), in)
}

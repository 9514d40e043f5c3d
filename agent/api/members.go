package api

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"grapevine/agent/identity"
	"grapevine/agent/secrets"
	"grapevine/internal/operation"
)

// MemberList is the response to GET /v1/members.
type MemberList struct {
	Rev     string   `json:"rev" doc:"the revision of the store of the node that answers"`
	Members []Member `json:"members" doc:"the nodes, by name, one for each address"`
}

// Joining is the body of POST /v1/members/join.
type Joining struct {
	Addresses []string `json:"addresses" doc:"nodes of the cluster, each as host:port"`
}

// Joined is the response to it.
type Joined struct {
	Alive   int `json:"alive" doc:"how many nodes are live, including this one"`
	Members int `json:"members" doc:"how many are known"`
}

// Gone is the response to POST /v1/leave and DELETE /v1/members/{node}.
type Gone struct {
	Node    string `json:"node" doc:"the name of the node that is no longer a member"`
	Revoked bool   `json:"revoked" doc:"its certificate is refused from now on"`
	// Exposed is empty unless the node was revoked.
	Exposed []string `json:"exposed,omitempty" doc:"secrets and certificates that the revoked node could read: their keys, or a description of those from ACME; replace them if someone else may have the node's data"`
}

// Reachability is the response to GET /v1/reachability.
type Reachability struct {
	Pairs []Reach `json:"pairs" doc:"by the name of the node that probed, then by that of the other"`
}

// live returns the number of live nodes that run a gateway, and so can serve a change.
func (a *API) live() int {
	gateways := slices.DeleteFunc(onlyLive(a.Cluster.Members()), func(m Member) bool { return m.NoGateway })
	return max(1, len(gateways))
}

func (a *API) members(c *operation.Call) error {
	c.Answer(http.StatusOK, MemberList{
		Rev:     a.Store.View().Rev().String(),
		Members: byAddress(a.Cluster.Members()),
	})
	return nil
}

func (a *API) join(c *operation.Call) error {
	var doc Joining
	if err := c.Document(operation.MaxSmallBody, &doc); err != nil {
		return err
	}
	if err := checkAddresses(doc.Addresses); err != nil {
		return err
	}
	return a.ask(c, func(ctx context.Context) (any, error) {
		err := a.Cluster.Join(ctx, doc.Addresses)
		return Joined{Alive: len(onlyLive(a.Cluster.Members())), Members: len(a.Cluster.Members())}, err
	})
}

func checkAddresses(addresses []string) error {
	if len(addresses) == 0 {
		return operation.CodeBadRequest.Errorf("addresses: are missing")
	}
	for i, address := range addresses {
		if err := checkAddress(address); err != nil {
			return operation.CodeBadRequest.Errorf("addresses[%d]: %v", i, err)
		}
	}
	return nil
}

func checkAddress(address string) error {
	host, port, err := net.SplitHostPort(address)
	switch n, portErr := strconv.ParseUint(port, 10, 16); {
	case strings.HasPrefix(address, identity.TokenPrefix):
		return fmt.Errorf("is a join token; to join a cluster, start the node with agent run --join")
	case err != nil || portErr != nil || host == "" || n == 0:
		return fmt.Errorf("%q: is not of the form host:port", address)
	}
	return nil
}

func (a *API) leave(c *operation.Call) error {
	if err := c.Optional(&Nothing{}); err != nil {
		return err
	}
	return a.ask(c, func(ctx context.Context) (any, error) { return Gone{Node: a.Node().Name}, a.Cluster.Leave(ctx) })
}

// forceLeave removes another node. A live node would come back, unless it is revoked.
func (a *API) forceLeave(c *operation.Call) error {
	revoke := c.Query.On("revoke")
	m, err := FindGone(a.Cluster.Members(), c.Rest, revoke)
	switch {
	case isNotFound(err): // raft may still know a node that gossip has forgotten
		m = Member{Node: c.Rest, ID: c.Rest}
	case err != nil:
		return err
	}
	return a.ask(c, func(ctx context.Context) (any, error) {
		gone := Gone{Node: m.Node, Revoked: revoke}
		err := a.Cluster.ForceLeave(ctx, m.ID, revoke)
		if revoke {
			gone.Exposed = secrets.Exposed(a.Store.View())
		}
		return gone, err
	})
}

func (a *API) reachability(c *operation.Call) error {
	return a.ask(c, func(ctx context.Context) (any, error) {
		pairs, err := a.Cluster.Reachability(ctx)
		return Reachability{Pairs: append([]Reach{}, pairs...)}, err
	})
}

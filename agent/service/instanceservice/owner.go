package instanceservice

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/gateway/announced/duplicates"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Only the owner can change an announced instance, so other nodes forward such requests to the owner.

// atOwner executes a request about the instance in the request's path on the instance's owner. If this node is the owner, it calls
// serveLocally with the instance's key; otherwise it forwards the request. If several nodes announce the instance, each of them gets
// the request. body describes the request's body, and is nil if the operation has none.
func (h *Handler) atOwner(c *operation.Call, body *operation.Body, serveLocally func(*operation.Call, kv.Key) error) error {
	if err := c.CoversCluster(c.Named[0]); err != nil {
		return err
	}
	if err := h.checkNotDiscovered(c.Named[0], c.Named[1]); err != nil {
		return err
	}
	text, err := spec.CanonicalKey(plan.InstancePrefix + c.Named[0] + "/" + c.Named[1])
	if err != nil {
		return operation.CodeBadRequest.Errorf("%v", err)
	}
	key := kv.Key(text)
	entry, there := h.Store.View().Get(key)
	if !there || entry.Own == nil {
		return operation.CodeNotFound.Errorf("instance %s/%s: is not announced; GET /v1/instances lists all instances", c.Named[0], c.Named[1]).About(text)
	}
	executeAt := func(c *operation.Call, owner kv.OwnerID) error {
		return h.atNode(c, body, string(owner), func() error { return serveLocally(c, key) })
	}
	if c.Listener != operation.Peers {
		return h.atAllCopies(c, key, entry.Own.Owner, executeAt)
	}
	if own, found := duplicates.At(h.Store, key, kv.OwnerID(h.NodeID())); found {
		entry = own
	}
	return executeAt(c, entry.Own.Owner)
}

// atNode executes a request about an instance on the node whose id is owner: it calls serveLocally if that is this node, and
// otherwise forwards the request. A request that was already forwarded is not forwarded again.
func (h *Handler) atNode(c *operation.Call, body *operation.Body, owner string, serveLocally func() error) error {
	switch {
	case owner == h.NodeID() && h.Leases != nil:
		return serveLocally()
	case c.Listener == operation.Peers:
		return operation.CodeLoop.Errorf("instance %s/%s: another node forwarded the request to node %q, which does not have the instance", c.Named[0], c.Named[1], c.Node.Name())
	}
	other, err := h.Members.Cluster.Ask(owner)
	if err != nil {
		return &membership.UnreachableError{Node: owner, Err: fmt.Errorf("the instance is announced there, but the node is not a member: %v", err)} // %v hides the type of err, which would determine the response's status
	}
	return h.Forward(c, operation.Operation{Body: body}, other)
}

// copyTimeout limits the wait for a node with a hidden copy. A drain continues after it.
const copyTimeout = 5 * time.Second

// atAllCopies executes a request on each node that announces the instance. The client receives the response of the given owner,
// whose copy gateways use. Other failures are only logged, because the second announcer is there for when a node is down.
func (h *Handler) atAllCopies(c *operation.Call, key kv.Key, shown kv.OwnerID, execute func(*operation.Call, kv.OwnerID) error) error {
	all := h.Store.Copies(key)
	if len(all) == 0 {
		return execute(c, shown)
	}
	body, err := c.Read(operation.MaxSmallBody)
	if err != nil {
		return err
	}
	// With a server in its context, a ReverseProxy panics if a response breaks off.
	ctx, cancel := context.WithTimeout(context.WithValue(c.R.Context(), http.ServerContextKey, nil), copyTimeout)
	defer cancel()
	var calls sync.WaitGroup
	defer calls.Wait()
	for _, entry := range all {
		if entry.Owner == shown {
			continue
		}
		call := *c
		call.W = &operation.Recorder{ResponseWriter: discardedResponse{}}
		call.R = c.R.Clone(ctx)
		call.R.Body = io.NopCloser(bytes.NewReader(body))
		calls.Go(func() {
			if err := execute(&call, entry.Owner); err != nil || call.W.Status >= http.StatusBadRequest {
				c.Node.Logger.Warn("a node has not confirmed the change of its copy of an instance",
					"key", string(key), "owner", string(entry.Owner), "status", call.W.Status, "err", err)
			}
		})
	}
	c.R.Body = io.NopCloser(bytes.NewReader(body))
	return execute(c, shown)
}

type discardedResponse http.Header

func (d discardedResponse) Header() http.Header       { return http.Header(d) }
func (discardedResponse) Write(p []byte) (int, error) { return len(p), nil }
func (discardedResponse) WriteHeader(int)             {}

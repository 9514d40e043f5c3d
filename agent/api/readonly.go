package api

import (
	"fmt"
	"strings"

	"grapevine/internal/operation"
)

// ReadOnlyError means that a request was refused because it comes from a read-only edge. Nothing was changed. It wraps a
// *RefusedError.
type ReadOnlyError struct{ Node string }

func (e *ReadOnlyError) Error() string {
	return fmt.Sprintf("node %s is a read-only edge, and other nodes don't accept this from it; run the command on another node", e.Node)
}

func (e *ReadOnlyError) Unwrap() error { return &RefusedError{Reason: e.Error()} }

// checkReadOnly refuses the changes on a read-only edge that concern more than the node itself. It only gives an early and
// clear error: the other nodes enforce the role.
func (a *API) checkReadOnly(c *operation.Call, op operation.Operation) error {
	if !a.ReadOnly || c.Reads() {
		return nil
	}
	switch op.Name {
	case "reload", "leave", "joinMembers", "checkProviders", "testWebhook":
		return nil
	case "announce", "beat", "drainLease", "withdrawLease", "drainInstance", "undrainInstance": // Leases decides
		return nil
	}
	if op.Name == "resetBreaker" && c.Listener == Peers || strings.HasPrefix(op.Path, "/v1/maintenance") && c.Query.On("local") {
		return nil
	}
	return &ReadOnlyError{Node: a.Node().Name}
}

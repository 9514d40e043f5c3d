package membership

import (
	"errors"
	"net"
	"net/http"

	"grapevine/agent/operation"
	"grapevine/kv/consensus"
)

// Failure returns the failure for an error about the cluster of nodes, such as a *NoQuorumError, or nil for any other error.
func Failure(err error) *operation.Failure {
	var upgrade *UpgradeError
	var code operation.Code
	switch {
	case errors.As(err, new(*UnknownOutcomeError)):
		code = operation.CodeUnknownOutcome
	case errors.As(err, new(*NoQuorumError)):
		code = operation.CodeNoQuorum
	case errors.As(err, new(*NotFoundError)):
		code = operation.CodeNotFound
	case errors.As(err, new(*ReadOnlyError)):
		code = operation.CodeDenied
	case errors.As(err, new(*NotReadyError)):
		code = operation.CodeNotReady
	case errors.As(err, new(*RefusedError)), errors.As(err, new(*consensus.RefusedError)):
		code = operation.CodeRefused
	case errors.As(err, new(*UnreachableError)):
		code = operation.CodeUnreachable
	case errors.As(err, &upgrade):
		return operation.InvalidValues(operation.CodeNeedsUpgrade, upgrade.Faults)
	case errors.As(err, new(*StoreFullError)):
		code = operation.CodeStoreFull
	default:
		return nil
	}
	return code.Errorf("%v", err)
}

// RefuseAsked responds to a request that could not be forwarded to another node, or whose response was lost.
// Unless err is one of the errors of Cluster, a change may have been executed there.
func RefuseAsked(w http.ResponseWriter, r *http.Request, err error) {
	f := Failure(err)
	var connection *net.OpError
	switch {
	case f != nil: // an error of Cluster already has its code
	case errors.As(err, &connection) && connection.Op == "dial": // nothing was sent
		f = operation.CodeUnreachable.Errorf("the other node can't be reached: %v", err)
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		f = operation.CodeUnreachable.Errorf("the other node did not answer: %v", err)
	default:
		f = operation.CodeUnknownOutcome.Errorf("the other node did not answer: %v", err)
	}
	p := f.Problem()
	operation.SetProblemHeaders(p, w.Header())
	w.WriteHeader(p.Status)
	// An error means that the connection is broken, so it can't be reported.
	_ = operation.Encode(w, p)
}

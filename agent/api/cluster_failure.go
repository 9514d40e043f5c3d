package api

import (
	"errors"
	"net"
	"net/http"

	"grapevine/internal/operation"
	"grapevine/kv/consensus"
)

func clusterFailure(err error) *operation.Failure {
	var upgrade *UpgradeError
	switch {
	case errors.As(err, new(*UnknownOutcomeError)):
		return operation.CodeUnknownOutcome.Errorf("%v", err)
	case errors.As(err, new(*NoQuorumError)):
		return operation.CodeNoQuorum.Errorf("%v", err)
	case errors.As(err, new(*NotFoundError)):
		return operation.CodeNotFound.Errorf("%v", err)
	case errors.As(err, new(*ReadOnlyError)):
		return operation.CodeDenied.Errorf("%v", err)
	case errors.As(err, new(*NotReadyError)):
		return operation.CodeNotReady.Errorf("%v", err)
	case errors.As(err, new(*RefusedError)), errors.As(err, new(*consensus.RefusedError)):
		return operation.CodeRefused.Errorf("%v", err)
	case errors.As(err, new(*UnreachableError)):
		return operation.CodeUnreachable.Errorf("%v", err)
	case errors.As(err, &upgrade):
		return operation.InvalidValues(operation.CodeNeedsUpgrade, upgrade.Faults)
	case errors.As(err, new(*StoreFullError)):
		return operation.CodeStoreFull.Errorf("%v", err)
	}
	return nil
}

// RefuseAsked responds to a request that could not be forwarded to another node, or whose response was lost.
// Unless err is one of the errors of Cluster, a change may have been executed there.
func RefuseAsked(w http.ResponseWriter, r *http.Request, err error) {
	f := clusterFailure(err)
	var connection *net.OpError
	switch {
	case f != nil:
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

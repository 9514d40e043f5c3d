package api

import (
	"errors"
	"net"
	"net/http"

	"grapevine/kv/consensus"
)

func clusterFailure(err error) *failure {
	var upgrade *UpgradeError
	switch {
	case errors.As(err, new(*UnknownOutcomeError)):
		return codeUnknownOutcome.errorf("%v", err)
	case errors.As(err, new(*NoQuorumError)):
		return codeNoQuorum.errorf("%v", err)
	case errors.As(err, new(*NotFoundError)):
		return codeNotFound.errorf("%v", err)
	case errors.As(err, new(*ReadOnlyError)):
		return codeDenied.errorf("%v", err)
	case errors.As(err, new(*NotReadyError)):
		return codeNotReady.errorf("%v", err)
	case errors.As(err, new(*RefusedError)), errors.As(err, new(*consensus.RefusedError)):
		return codeRefused.errorf("%v", err)
	case errors.As(err, new(*UnreachableError)):
		return codeUnreachable.errorf("%v", err)
	case errors.As(err, &upgrade):
		return invalidValues(codeNeedsUpgrade, upgrade.Faults)
	case errors.As(err, new(*StoreFullError)):
		return codeStoreFull.errorf("%v", err)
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
		f = codeUnreachable.errorf("the other node can't be reached: %v", err)
	case r.Method == http.MethodGet || r.Method == http.MethodHead:
		f = codeUnreachable.errorf("the other node did not answer: %v", err)
	default:
		f = codeUnknownOutcome.errorf("the other node did not answer: %v", err)
	}
	p := f.problem()
	p.describe(w.Header())
	w.WriteHeader(p.Status)
	// An error means that the connection is broken, so it can't be reported.
	_ = encode(w, p)
}

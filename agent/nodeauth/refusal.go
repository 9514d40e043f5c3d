package nodeauth

import (
	"fmt"
	"net/http"
)

// Reason is why a join was refused.
type Reason string

// Reasons of refusals.
const (
	ReasonRequest  Reason = "bad-request"   // the request is invalid
	ReasonCluster  Reason = "wrong-cluster" // the token belongs to another cluster
	ReasonUnknown  Reason = "unknown-token" // revoked, or not replicated to this node yet
	ReasonExpired  Reason = "expired"       // the token has expired
	ReasonUsedUp   Reason = "used-up"       // the token has no uses left
	ReasonRole     Reason = "role"          // the token does not grant the requested role
	ReasonClock    Reason = "clock"         // the clocks differ too much
	ReasonRevoked  Reason = "revoked"       // the node was removed from the cluster
	ReasonTaken    Reason = "taken"         // another key has the node's id
	ReasonLevel    Reason = "level"         // the program is too old for the cluster or its configuration
	ReasonVoter    Reason = "ask-a-voter"   // only a voter can accept the node, and this node reaches none
	ReasonNoQuorum Reason = "no-quorum"     // the voters could not agree in time
	ReasonBusy     Reason = "busy"          // too many concurrent joins
	ReasonFault    Reason = "fault"         // internal error of the voter
)

// Refusal is the error of a join that was refused.
type Refusal struct {
	Reason  Reason `json:"reason"`
	Message string `json:"message"`
}

func (r *Refusal) Error() string { return r.Message }

// Final reports whether a retry is useless.
func (r *Refusal) Final() bool {
	switch r.Reason {
	case ReasonUnknown, ReasonVoter, ReasonNoQuorum, ReasonBusy, ReasonFault:
		return false
	}
	return true
}

func refuse(reason Reason, format string, args ...any) *Refusal {
	return &Refusal{reason, fmt.Sprintf(format, args...)}
}

func (r *Refusal) status() int {
	switch r.Reason {
	case ReasonRequest:
		return http.StatusBadRequest
	case ReasonTaken:
		return http.StatusConflict
	case ReasonVoter, ReasonNoQuorum, ReasonBusy:
		return http.StatusServiceUnavailable
	case ReasonFault:
		return http.StatusInternalServerError
	}
	return http.StatusForbidden
}

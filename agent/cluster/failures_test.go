package cluster

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"grapevine/agent/membership"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
	"grapevine/kv/consensus"
)

func TestErrorsOfCallsKeepTheirTypes(t *testing.T) {
	cause := errors.New("cause")
	for sent, answer := range map[error]bool{
		&errNotLeader{leaderResponse{Node: "a", Term: 2}}:                             false,
		&membership.UnreachableError{Node: "a", Err: cause}:                           false,
		&membership.NotFoundError{What: "node", Name: "a", Among: []string{"b"}}:      true,
		&membership.RefusedError{Reason: "no"}:                                        true,
		&membership.NoQuorumError{Leader: "a", Voters: 3, Unreachable: []string{"b"}}: true,
		&membership.UnknownOutcomeError{Err: cause}:                                   true,
		&callError{"other"}: true,
	} {
		w := httptest.NewRecorder()
		writeFailure(w, sent)
		got := readFailure(w.Code, w.Body.Bytes())
		expect(t, []any{got, isAnswer(got), w.Header().Get("Content-Type")}, []any{sent, answer, "application/json"})
	}
	testutil.ErrorContains(t, readFailure(http.StatusConflict, []byte("text")), "status 409: text")
	testutil.ErrorContains(t, readFailure(http.StatusNotFound, []byte("{}")), "status 404")
}

func TestErrorsOfTheLeadersCheckKeepTheirTypes(t *testing.T) {
	fault := spec.Fault{Key: "k", Problem: "bad"}
	full := &membership.StoreFullError{Size: 2, Limit: 1, Node: "a"}
	for _, tt := range [][2]error{{fault, spec.Faults{fault}}, {spec.Faults{fault, fault}, spec.Faults{fault, fault}}, {full, full}} {
		kind, detail, sent := errorCodec{}.EncodeError(fmt.Errorf("check: %w", tt[0]))
		got, received := errorCodec{}.DecodeError(kind, detail)
		expect(t, []any{got, sent, received}, []any{tt[1], true, true})
	}
	_, _, sent := errorCodec{}.EncodeError(errors.New("other"))
	expect(t, sent, false)
	for _, tt := range [][2]string{{"later", "[{}]"}, {kindFaults, "[]"}, {kindFaults, "[{},1]"}, {kindFull, "1"}} {
		_, received := errorCodec{}.DecodeError(tt[0], []byte(tt[1]))
		expect(t, received, false)
	}
}

func TestErrorsOfRaftBecomeThoseOfTheAPI(t *testing.T) {
	m := &member{roster: newRoster("a", nil, nil), links: new(links), lead: new(leadership)}
	cause := errors.New("cause")
	for err, want := range map[error]error{
		&consensus.UnknownError{Err: cause}:    &membership.UnknownOutcomeError{Err: cause},
		&consensus.RefusedError{Message: "no"}: &membership.RefusedError{Reason: "no"},
		consensus.ErrClosed:                    &membership.NotReadyError{Reason: "this node is stopping"},
		cause:                                  cause,
	} {
		expect(t, m.toAPIError(err), want)
	}
	m.links.found.Store(&linkReport{detour: detour{leader: "b", via: "c"}})
	testutil.ErrorContains(t, m.toAPIError(&consensus.UnknownError{Err: cause}), "can't reach the leader b; node c can")
}

package errcode

import (
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/exchange"
)

// A new code with a status from 500 on needs a decision: is it the result of a rule or a limit?
func TestOutcomeOfEachCode(t *testing.T) {
	failed := strings.Fields(`file_unavailable internal_error bad_response circuit_open forward_auth_failed no_destination
		no_healthy_destination tunnel_disconnected not_ready tenant_quarantined route_quarantined introspection_failed token_key_unknown
		token_keys_unavailable connect_timeout timeout deadline_exceeded loop_detected login_failed login_unavailable session_too_large`)
	served := strings.Fields("no_route no_endpoint file_not_found precondition_failed range_not_satisfiable")
	for _, c := range all {
		want := exchange.OutcomeRefused
		switch {
		case c.section == unlisted:
			continue
		case c.section == ofResponses || slices.Contains(failed, c.Name):
			want = exchange.OutcomeFailed
		case slices.Contains(served, c.Name):
			want = exchange.OutcomeServed
		}
		x := &exchange.Exchange{Reason: c.Name, Response: exchange.Response{Status: c.Status}}
		if got := x.Outcome(nil); got != want {
			t.Errorf("%s: got %s, want %s", c.Name, got, want)
		}
	}
}

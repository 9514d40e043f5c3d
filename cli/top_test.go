package cli

import (
	"testing"

	"grapevine/internal/testing/testutil"
)

const someStats = `{"rev":"1.7","requestsPerSecond":1203,"errorsPerSecond":1,"p50Ms":0.54,"p99Ms":48.2,"connections":12,
"nodes":[
 {"node":"a","status":"alive","leader":true,"failedShare":0.0008,"requestsPerSecond":1203,"errorsPerSecond":1,"p50Ms":0.54,"p99Ms":48.2,"connections":12,"certificateExpires":"2030-01-02T00:00:00Z"},
 {"node":"b","status":"alive"},
 {"node":"c","status":"dead","problem":"the node is dead"}],
"routes":[
 {"id":"shop","requestsPerSecond":1200,"p50Ms":0.5,"p99Ms":9},
 {"id":"","requestsPerSecond":2,"p50Ms":0.5,"p99Ms":1},
 {"id":"pay","requestsPerSecond":1,"errorsPerSecond":1,"failedShare":1,"p50Ms":20,"p99Ms":50}],
"attention":[
 {"severity":"critical","title":"The circuit breaker of pay is open","cause":"on 2 nodes","command":"agent clusters show pay"}]}`

func TestTop(t *testing.T) {
	const want = `2 of 3 nodes reporting, revision 7, led by a
1203 requests/s, <0.1% errors, p50 0.5ms, p99 48ms, 12 connections

PROBLEM   DETAILS
critical  The circuit breaker of pay is open
          on 2 nodes
          next: agent clusters show pay

NODE    STATUS  LAG  REQ/S  ERRORS  UNSERVED  P50    P99   CONNS  CERT EXPIRES
c       dead    0    -      -       -         -      -     -      -
a       alive   0    1203   <0.1%   <0.1%     0.5ms  48ms  12     2030-01-02
1 more

ROUTE (by errors)  REQ/S  ERRORS  UNSERVED  P50    P99
pay                1.0    100%    100%      20ms   50ms
shop               1200   0%      0%        0.5ms  9.0ms
`
	if r := call("", "top", "--rows", "2", "--sort", "errors", "--addr", inTurn(t, someStats)); r.exit != 0 || r.stdout != want {
		t.Errorf("exit %d\n%s%swant\n%s", r.exit, r.stdout, r.stderr, want)
	}
}

func TestTopShowsPendingChanges(t *testing.T) {
	const change = `"keys":["gateway/routes/shop"],"deadline":"2030-01-02T00:01:30Z","nodes":[{"name":"b"}]`
	for pending, want := range map[string]string{
		`"canary":{` + change + `,"manual":true}`: "canary on b: gateway/routes/shop\n  aborted in 1m30s, unless you run agent canary promote\n",
		`"canary":{` + change + `}`:               "canary on b: gateway/routes/shop\n  promoted or aborted within 1m30s; see agent canary status\n",
		`"unconfirmed":{` + change + `}`:          "unconfirmed change: gateway/routes/shop\n  reverted in 1m30s, unless you run agent config confirm\n",
	} {
		testutil.Contains(t, call("", "top", "--addr", inTurn(t, `{"rev":"1.7","at":"2030-01-02T00:00:00Z",`+pending+`}`)).stdout, want)
	}
}

func TestTopLearnsOfAnUnconfirmedChange(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.must("config set gateway/routes/booking " + bookingRoute + " --confirm-within 1h")
	testutil.Contains(t, n.must("top").stdout, "unconfirmed change: gateway/routes/booking\n")
}

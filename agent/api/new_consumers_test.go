package api_test

import (
	"testing"

	"grapevine/agent/api"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

const (
	annPath      = "/v1/kv/gateway/consumers/ann"
	putBareAnn   = `[{"put":{"key":"gateway/consumers/ann","value":{}}}]`
	ifAnnExists  = `"compare":[{"key":"gateway/consumers/ann","target":"absent","value":false}]`
	routesNeeded = "a new consumer needs"
)

func TestNewConsumerNeedsRoutes(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for _, row := range []struct{ method, path, body string }{
		{"PUT", annPath, `{}`},
		{"PUT", annPath, `{"enabled":false}`},
		{"PUT", annPath + "?dryRun=1", `{}`},
		{"PUT", "/v1/kv/gateway/consumers/Ann", `{}`},
		{"POST", "/v1/txn", `{"then":` + putBareAnn + `}`},
		{"POST", "/v1/txn", `{` + ifAnnExists + `,"else":` + putBareAnn + `}`},
		{"POST", "/v1/review", `{"then":` + putBareAnn + `}`},
		{"POST", "/v1/plan", `{"operations":` + putBareAnn + `}`},
		{"POST", "/v1/validate", `{"values":{"gateway/consumers/ann":{}}}`},
	} {
		t.Run(row.method+" "+row.path, func(t *testing.T) {
			testutil.Contains(t, n.socket.do(row.method, row.path, row.body).body, routesNeeded)
		})
	}
	problem(t, n.socket.do("PUT", annPath, `{}`), 422, "invalid")
	problem(t, n.socket.do("PATCH", annPath, `{"enabled":true}`), 404, "not_found")
	want[api.Committed](t, n.socket.do("POST", "/v1/txn", `{`+ifAnnExists+`,"then":`+putBareAnn+`}`), 200)
	want[api.Written](t, n.socket.do("PUT", annPath, `{"routes":["*"]}`), 201)
}

func TestStoredConsumerNeedsNoRoutes(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.put("gateway/consumers/ann", `{"routes":["*"]}`)
	bare := want[api.Written](t, n.socket.do("PUT", annPath, `{}`), 200)
	want[api.Written](t, n.socket.do("PATCH", annPath, `{"description":"edited"}`), 200)
	snapshot := n.socket.do("GET", "/v1/snapshot", "").body

	deleteAnn := func() string { return want[api.Deleted](t, n.socket.do("DELETE", annPath, ""), 200).Rev }
	want[api.Restored](t, n.socket.do("POST", "/v1/rollback?include=consumers&undo="+deleteAnn(), ""), 200)
	deleteAnn()
	want[api.Restored](t, n.socket.do("POST", "/v1/rollback?include=consumers&to="+bare.Rev, ""), 200)
	deleteAnn()
	want[api.Restored](t, n.socket.do("PUT", "/v1/snapshot?include=consumers", snapshot), 200)
	deleteAnn()
}

func TestConsumerThatTheNodeHasNotReceivedIsNotNew(t *testing.T) {
	log := new(racingLog)
	n := startNode(t, behind(log))
	log.other.Store(new(kv.Put("gateway/consumers/ann", []byte(`{}`))))
	want[api.Written](t, n.socket.do("PUT", annPath, `{"description":"edited"}`), 200)
}

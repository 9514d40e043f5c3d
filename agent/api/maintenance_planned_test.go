package api_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"grapevine/agent/service/maintenanceservice"
)

// maintenanceStep is a request below /v1/maintenance, its status, a part of its response, and the windows afterwards.
type maintenanceStep struct {
	request       string
	status        int
	says, windows string
}

// runMaintenanceSteps sends the requests. A window appears as "shop:on", with a * if it is the planned one.
func runMaintenanceSteps(t *testing.T, n *node, steps []maintenanceStep) {
	t.Helper()
	for _, step := range steps {
		method, target, _ := strings.Cut(step.request, " ")
		got := n.socket.do(method, "/v1/maintenance"+target, "")
		var windows []string
		for _, m := range n.gateway.Table().Maintenance() {
			if m.From != nil {
				m.Cluster += "*"
			}
			windows = append(windows, m.Cluster+":"+m.State)
		}
		if got.status != step.status || !strings.Contains(got.body, step.says) || strings.Join(windows, " ") != step.windows {
			t.Fatalf("%s: got %d %s and %q, want %+v", step.request, got.status, got.body, windows, step)
		}
	}
}

func inDays(days int) string { return time.Now().UTC().AddDate(0, 0, days).Format(time.RFC3339) }

func TestDeploysLeaveAPlannedMaintenanceAlone(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	referred(n)
	at := "at=" + inDays(2)
	runMaintenanceSteps(t, n, []maintenanceStep{
		{"PUT /shop?" + at, 422, "until", ""},
		{"PUT /shop?for=1h&at=", 400, "is not a time", ""},
		{"PUT /shop?for=1h&at=" + inDays(-1), 400, "has passed", ""},
		{"PUT /shop?for=1h&at=" + inDays(400), 400, "366 days", ""},
		{"PUT /shop?for=1h&local=1&" + at, 400, "local=1", ""},
		{"PUT /shop?for=1h&merge=1&" + at, 404, "no maintenance is planned", ""},
		{"PUT /shop?for=1h&create=1&" + at, 200, "", "shop*:planned"},
		{"PUT /shop?for=1h&create=1&" + at, 412, "already planned", "shop*:planned"},
		{"PUT /shop?for=1h&" + at, 200, "replaces the planned", "shop*:planned"},
		{"PUT /shop?merge=1", 404, "no maintenance is running", "shop*:planned"},
		{"DELETE /shop", 404, "not under maintenance", "shop*:planned"},
		{"PUT /shop?create=1", 200, `"notices":[]`, "shop:on shop*:planned"},
		{"DELETE /shop", 200, `"notices":[]`, "shop*:planned"},
		{"PUT ?for=1h&" + at, 200, "", "*:planned shop*:planned"},
		{"DELETE ?planned=1", 200, "", "shop*:planned"},
		{"DELETE ?planned=1", 404, "has no planned maintenance", "shop*:planned"},
	})
	start := inDays(1)
	moved := want[maintenanceservice.MaintenanceChange](t, n.socket.do("PUT", "/v1/maintenance/shop?merge=1&at="+start, ""), 200)
	m := maintenanceservice.ReadWindow("gateway/maintenance/shop/planned", moved.Value)
	if m.From.Format(time.RFC3339) != start || m.Until.Sub(m.From.Time) != time.Hour {
		t.Errorf("moved to %s: got %s", start, moved.Value)
	}
	problem(t, n.socket.do("PUT", "/v1/kv/gateway/maintenance/shop", string(moved.Value)), 422, "invalid")
}

func TestPlannedMaintenanceThatHasBegunIsLikeAnyOther(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	referred(n)
	n.put("gateway/maintenance/shop", `{"enabled":true,"until":"2020-01-01T00:00:00Z"}`)
	n.put("gateway/maintenance/shop/planned", `{"enabled":true,"from":"2020-01-01T00:00:00Z","until":"2999-01-01T00:00:00Z"}`)
	runMaintenanceSteps(t, n, []maintenanceStep{
		{"PUT /shop?merge=1&for=1h", 200, `"from":"2020-01-01T00:00:00Z"`, "shop:ended shop*:on"},
		{"PUT /shop?create=1", 412, "is running", "shop:ended shop*:on"},
		{"PUT /shop?for=1h&at=" + inDays(1), 412, "is running", "shop:ended shop*:on"},
		{"PUT /shop", 200, "", "shop:on shop*:on"},
		{"DELETE /shop", 200, "agent maintenance off shop --planned", "shop*:on"},
		{"DELETE /shop", 200, `"planned":true`, ""},
	})
}

func TestMaintenanceOfSeveralClustersChangesAllOrNone(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for _, id := range []string{"api", "web"} {
		n.put("gateway/routes/"+id, `{"path":"/`+id+`","backends":["http://127.0.0.1:5010"]}`)
	}
	for _, scope := range []string{"?local=0", "?local=1"} {
		runMaintenanceSteps(t, n, []maintenanceStep{
			{"PUT /web,none" + scope, 404, "does not exist", ""},
			{"PUT /web," + scope, 400, "", ""},
			{"PUT /web" + strings.Repeat(",web", 32) + scope, 400, "at most 32", ""},
			{"PUT /api" + scope, 200, "", "api:on"},
			{"PUT /web,api" + scope + "&create=1", 412, "is running", "api:on"},
			{"DELETE /api,web" + scope, 404, "web", "api:on"},
			{"PUT /web,API,web" + scope, 200, `"further":[{"cluster":"api"`, "api:on web:on"},
			{"DELETE /web,api" + scope, 200, "", ""},
		})
	}
	if got := want[maintenanceservice.MaintenanceChange](t, n.socket.do("PUT", "/v1/maintenance/web,api?dryRun=1", ""), 200); len(got.Notices) > 0 {
		t.Errorf("got the notices %v", got.Notices)
	}
	runMaintenanceSteps(t, n, []maintenanceStep{{"PUT /web,api?for=1h&at=" + inDays(1), 200, "", "api*:planned web*:planned"}})
	if rows := n.gateway.Table().Maintenance(); rows[0].Rev != rows[1].Rev {
		t.Errorf("written in two revisions: %+v", rows)
	}
	runMaintenanceSteps(t, n, []maintenanceStep{{"DELETE /web,api?planned=1", 200, "", ""}})
}

func TestWhoMayWriteAMaintenanceMayPlanIt(t *testing.T) {
	n := startNode(t)
	referred(n)
	value := fmt.Sprintf(`{"enabled":true,"from":%q,"until":%q}`, inDays(1), inDays(2))
	for i, limits := range []string{
		`["gateway/maintenance"]`, `["gateway/maintenance/"]`, `["gateway/maintenance/shop"]`, `["gateway/maintenance/shop/"]`, `["gateway/maintenance/s*"]`,
		`["gateway/maintenance"],"paths":["/shop"]`, `["gateway/clusters/shop","gateway/routes/shop"],"paths":["/shop"]`, `["gateway/clusters/pay"],"paths":["/pay"]`,
	} {
		token := n.token(fmt.Sprintf(`{"name":"t%d","role":"write","prefixes":%s}`, i, limits))
		for key, planned := range map[string]string{"": "/_gateway/planned", "/shop": "/shop/planned"} {
			usual := n.tcp.do("PUT", "/v1/kv/gateway/maintenance"+key+"?dryRun=1", `{"enabled":true}`, token)
			if got := n.tcp.do("PUT", "/v1/kv/gateway/maintenance"+planned+"?dryRun=1", value, token); got.status != usual.status {
				t.Errorf("%s writes %s: got %d %s, want %d", limits, planned, got.status, got.body, usual.status)
			}
		}
	}
	n.put("gateway/maintenance/_gateway/planned", value)
	token := n.token(`{"name":"clusters","role":"write","prefixes":["gateway/maintenance/"]}`)
	problem(t, n.tcp.do("POST", "/v1/txn", `{"then":[{"deleteRange":{"prefix":"gateway/maintenance/"}}]}`, token), 403, "denied")
}

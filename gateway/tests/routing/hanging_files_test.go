package routing_test

import (
	"net/http"
	"testing"
	"testing/synctest"

	"grapevine/gateway/analysis"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/base/dirgate"
)

func TestHangingDirectory(t *testing.T) {
	t.Parallel()
	f, dir := filesForBackends(t)
	to := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("X-Accel-Redirect", "/in/index.html") })
	gate := dirgate.For(dir)
	// The fake clock starts in the year 2000, so by the real one these operations have been stuck for years.
	synctest.Test(t, func(*testing.T) {
		for range dirgate.Limit {
			gate.Await()
		}
	})
	routes := map[string]string{
		"static": `{"path":"/static/{**rest}","static":{"directory":"` + dir + `"}}`,
		"first":  gatewaytest.Forwarding(`"path":"/first/{**rest}","staticFirst":{"directory":"`+dir+`"}`, to),
		"named":  gatewaytest.Forwarding(`"path":"/named/{**rest}","sendFile":{"directories":{"/in":"`+dir+`"}}`, to),
	}
	f.Routes(routes)
	expect := func(status, alarms int) {
		t.Helper()
		for id := range routes {
			if a := f.Send("GET /" + id + "/index.html"); a.StatusCode != status {
				t.Errorf("%s: got %d, want %d", id, a.StatusCode, status)
			}
		}
		table := f.Gateway.Table()
		if got := analysis.HangingFiles(table.Plan()); len(got) != alarms {
			t.Errorf("got %v, want %d alarms", got, alarms)
		}
	}
	expect(503, len(routes))
	for range dirgate.Limit {
		gate.Leave()
	}
	expect(200, 0)
}

package cli

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"grapevine/internal/testing/testutil"
)

func TestWaitIdleBeginsNoWindowWhileTheRouteUsesAnotherCluster(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for _, id := range []string{"shop", "green", "unused"} {
		backend := httptest.NewServer(http.NotFoundHandler())
		t.Cleanup(backend.Close)
		n.must("config set gateway/clusters/" + id + " destinations.a=" + backend.URL)
	}
	const refusal = "add green to the command, or add --accept maintenance_bypassed:gateway/routes/shop"
	for _, target := range []string{`"cluster":"green"`, `"split":[{"cluster":"shop","weight":1},{"cluster":"green","weight":1},{"cluster":"unused","weight":0}]`} {
		n.must(`config set gateway/routes/shop {"path":"/shop",` + target + `}`)
		n.want("maintenance on shop --wait-idle", 3, refusal)
		n.want("maintenance off shop", 4, "")
		n.want("maintenance on shop --wait-idle --local", 9, refusal)
		n.must("maintenance off shop --local")
		n.must("maintenance on shop --wait-idle --accept maintenance_bypassed:gateway/routes/shop")

		n.must("maintenance on green --allow-reads")
		n.want("maintenance on shop --wait-idle", 3, refusal)
		n.must("maintenance on shop --wait-idle --allow-reads")
		n.must("maintenance on shop --wait-idle --merge")
		n.want("maintenance on shop --wait-idle --merge --allow-reads=false", 3, refusal)
		n.must("maintenance on green")
		n.must("maintenance on shop --wait-idle")
		n.must("maintenance off green")
		n.must("maintenance off shop")
	}
}

func TestMergeKeepsOrRemovesAllowReads(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.must("config set gateway/routes/shop path=/shop,backends=" + refusingBackend)
	for _, scope := range []string{"", " --local"} {
		n.must("maintenance on shop --allow-reads" + scope)
		n.must("maintenance on shop --merge --reason later" + scope)
		testutil.Contains(t, n.must("maintenance status").stdout, "except reads")
		n.must("maintenance on shop --merge --allow-reads=false" + scope)
		if got := n.must("maintenance status").stdout; strings.Contains(got, "except reads") {
			t.Errorf("got %s", got)
		}
		n.must("maintenance off shop" + scope)
	}
}

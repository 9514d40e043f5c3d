package agenttest_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/agent/snapshot"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// largeEntries returns entries of 250 kB each. 17 of them need two transactions.
func largeEntries(format string, count int) (entries []kv.Entry) {
	data := bytes.Repeat([]byte("x"), 250_000)
	for i := range count {
		entries = append(entries, kv.Entry{Key: kv.Key(fmt.Sprintf(format, 100+i)), Value: data})
	}
	return entries
}

func restoreEntries(t *testing.T, n *agenttest.Node, entries ...[]kv.Entry) string {
	t.Helper()
	var file bytes.Buffer
	if err := snapshot.Write(&file, snapshot.Header{Rev: "1.1"}, slices.Concat(entries...)); err != nil {
		t.Fatal(err)
	}
	request, _ := http.NewRequest("PUT", "http://"+n.Addresses()["admin"]+"/v1/snapshot?timeout=5m&include=tokens", &file)
	request.Header.Set("Content-Type", "application/octet-stream")
	response, err := agenttest.Client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return fmt.Sprintf("%d %.600s", response.StatusCode, body)
}

// Most of these snapshots need two transactions, and one of them would be refused.
func TestRefusedRestoreChangesNothing(t *testing.T) {
	testutil.Extended(t)
	config := agenttest.Config(t, 1)
	config.MaxStoreSize = 5_500_000
	leader := agenttest.Run(t, config)
	config = agenttest.Config(t, 2)
	config.Join = []string{leader.Token("edge")}
	edge := agenttest.Run(t, config)
	leader.Await("both members", func() bool { return leader.Alive() == 2 && edge.Alive() == 2 })
	const tenant = `{"hosts":["a.test"]}`
	leader.Set("gateway/tenants/old", tenant, "all")
	leader.Set("gateway/routes/r", `{"path":"/r","respond":{"body":"works"}}`, "all")
	entry := func(key, value string) []kv.Entry { return []kv.Entry{{Key: kv.Key(key), Value: []byte(value)}} }
	toService := entry("gateway/routes/r", `{"path":"/r","cluster":"shop"}`)
	apps := largeEntries("app/%d", 17)
	for _, c := range []struct {
		node    *agenttest.Node
		entries [][]kv.Entry
		want    string
	}{
		{leader, [][]kv.Entry{largeEntries("app/%d", 23)}, "5.5 MB, the limit of node node-1"},
		{edge, [][]kv.Entry{largeEntries("app/%d", 23)}, "5.5 MB, the limit of node node-1"},
		{leader, [][]kv.Entry{apps, entry("app/z", strings.Repeat("x", kv.MaxValueBytes+1))}, "too_large"},
		{edge, [][]kv.Entry{apps, entry("gateway/tenants/new", tenant)}, "one before the last would be refused"},
		{leader, [][]kv.Entry{apps, toService}, "run agent config set gateway/clusters/shop"},
		{edge, [][]kv.Entry{toService}, "run agent config set gateway/clusters/shop"},
		{edge, [][]kv.Entry{apps, entry("cluster/access/tokens/t", "{}")}, "only voters may write"},
	} {
		got := restoreEntries(t, c.node, c.entries...)
		if status, _ := leader.Call("GET", "/v1/kv/app/100", nil, nil); !strings.Contains(got, c.want) || status != 404 {
			t.Errorf("got %s, want %q; the first key has the status %d", got, c.want, status)
		}
	}
}

func TestRestoreBeforeItsServicesAreAnnounced(t *testing.T) {
	n := agenttest.Run(t, agenttest.Config(t, 1))
	n.Await("a leader", func() bool { return n.Leader() != "" })
	saved := []kv.Entry{
		{Key: "gateway/routes/admin", Value: []byte(`{"path":"/admin","cluster":"shop","ipAllowList":["192.0.2.1"]}`)},
		{Key: "gateway/routes/blog", Value: []byte(`{"path":"/blog","split":[{"cluster":"a","weight":1},{"cluster":"b","weight":1}]}`)},
		{Key: "gateway/routes/shop", Value: []byte(`{"path":"/shop","cluster":"shop","mirror":{"cluster":"shadow","percent":1},"forwardAuth":{"cluster":"login"}}`)},
		{Key: "gateway/tenants/acme", Value: []byte(`{"hosts":["acme.test"],"clusters":{"shop":"acme-shop"}}`)},
	}
	// A repetition deletes only the cluster of the mirror, which a route can do without once it exists.
	for _, want := range []string{`"revisions":1`, `"changes":[{"key":"gateway/clusters/shadow"`, `"revisions":0`} {
		if got := restoreEntries(t, n, saved); !strings.Contains(got, want) {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
	wantStatus := func(path string, want int) {
		n.Await(fmt.Sprint(want, " for ", path), func() bool {
			response, err := http.Get("http://" + n.Addresses()["http"] + path)
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
			return response.StatusCode == want
		})
	}
	wantStatus("/admin", 403)
	wantStatus("/blog", 503)
}

func TestRestoreOverridesNoClusterOfAnotherNodesFile(t *testing.T) {
	config := agenttest.Config(t, 1)
	config.ConfigFiles = []string{filepath.Join(t.TempDir(), "gateway.yaml")}
	if err := os.WriteFile(config.ConfigFiles[0], []byte("clusters: {shop: {destinations: {a: 'http://127.0.0.1:1'}}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	leader := agenttest.Run(t, config)
	config = agenttest.Config(t, 2)
	config.Join = []string{leader.Token("edge")}
	edge := agenttest.Run(t, config)
	leader.Await("both members", func() bool { return leader.Alive() == 2 && edge.Alive() == 2 })
	saved := []kv.Entry{{Key: "gateway/routes/r", Value: []byte(`{"path":"/r","cluster":"shop"}`)}}
	edge.Await("a restore without the cluster", func() bool { // the edge must have heard of the file
		restoreEntries(t, edge, saved)
		route, _ := leader.Call("GET", "/v1/kv/gateway/routes/r", nil, nil)
		cluster, _ := leader.Call("GET", "/v1/kv/gateway/clusters/shop", nil, nil)
		return route == 200 && cluster == 404
	})

	saved = []kv.Entry{{Key: "gateway/routes/orders", Value: []byte(`{"path":"/orders","cluster":"orders","ipAllowList":["192.0.2.1"]}`)}}
	testutil.Contains(t, restoreEntries(t, edge, saved), "run agent config set gateway/clusters/orders '{}'")
	leader.Set("gateway/clusters/orders", "{}", "all")
	testutil.Contains(t, restoreEntries(t, edge, saved), `"revisions":1`)
	if status, _ := leader.Call("GET", "/v1/kv/gateway/clusters/orders", nil, nil); status != 200 {
		t.Errorf("the empty cluster has the status %d", status)
	}
}

package api_test

import (
	"strings"
	"testing"

	"grapevine/agent/announcing"
	"grapevine/agent/api"
	"grapevine/internal/testing/testutil"
)

const shopTeam = `{"name":"t","role":"write","prefixes":["gateway/routes/shop*","gateway/clusters/shop*"],"hosts":["shop.test"]}`

func wantValue(t *testing.T, r reply, value string) {
	t.Helper()
	if got := string(want[api.Written](t, r, 200).Value); got != value {
		t.Errorf("got %s, want %s", got, value)
	}
}

func TestMergeStoresOnlyTheGivenFields(t *testing.T) {
	n := startNode(t)
	r := n.socket.do("PATCH", announcedShop, shopTimeout)
	wantValue(t, r, shopTimeout)
	wantText(t, r, "these settings wait")
	wantText(t, n.socket.do("GET", "/v1/routes", ""), `"state":"waiting"`)
	announceShop(t, n)
	r = n.socket.do("PATCH", announcedShop, `{"timeout":null,"hold":"1s"}`)
	wantValue(t, r, `{"hold":"1s"}`)
	wantText(t, r, `"notices":[]`)
	wantText(t, n.socket.do("PATCH", announcedShop, `{"pathRemovePrefix":"/other"}`), "would no longer be served")
	wantText(t, n.socket.do("PATCH", announcedShop, `{"hosts":["a.test"]}`), "is missing")
}

func TestMergeThatSendsRequestsElsewhereOutlivesTheService(t *testing.T) {
	n := startNode(t)
	const elsewhere = `{"backends":["http://127.0.0.1:3"]}`
	wantText(t, n.socket.do("PATCH", announcedShop, elsewhere), "is missing")
	want[api.Written](t, n.socket.do("PUT", "/v1/kv/gateway/config/announce", `{"linger":"1ms"}`), 201)
	withdraw := announceOpenShop(t, n, "shop.test")
	want[api.Written](t, n.socket.do("PATCH", announcedShop, shopTimeout), 200)
	r := n.socket.do("PATCH", announcedShop, elsewhere)
	wantValue(t, r, `{"backends":["http://127.0.0.1:3"],"hosts":["shop.test"],"inheritAccess":true,"path":"/shop/{**rest}","timeout":"2m"}`)
	wantText(t, r, "stores a complete route")
	withdraw()
	testutil.Eventually(t, "the service has no route", func() bool {
		return !strings.Contains(n.socket.do("GET", "/v1/routes", "").body, `"announced"`) && !n.gateway.Table().Plan().Results.Get("gateway/instances/shop").GetService().Lingers()
	})
	wantText(t, n.socket.do("GET", "/v1/routes", ""), `"state":"live"`)
}

func TestMergeCopiesNoServiceWithTwoDefinitions(t *testing.T) {
	n := startNode(t)
	announceOpenShop(t, n, "shop.test")
	trial, err := announcing.Parse([]byte(`{"routeId":"shop","hosts":["trial.test"],"path":"/shop/{**rest}","address":"http://127.0.0.1:4"}`))
	if err == nil {
		_, _, err = n.leases.Announce(t.Context(), trial, "")
	}
	if err != nil {
		t.Fatal(err)
	}
	wantText(t, n.socket.do("PATCH", announcedShop, `{"backends":["http://127.0.0.1:3"]}`), "announce different hosts or paths")
}

func TestSettingsOfATeamKeepToItsHosts(t *testing.T) {
	n := startNode(t)
	token := n.token(shopTeam)
	const stored = `{"timeout":"2m","within":{"hosts":["shop.test"]}}`
	wantValue(t, n.tcp.do("PATCH", announcedShop, `{"timeout":"2m","within":{"hosts":["other.test"]}}`, token), stored)
	wantValue(t, n.tcp.do("PUT", announcedShop, shopTimeout, token), stored)
	want[map[string]any](t, n.tcp.do("POST", "/v1/txn", `{"then":[{"put":{"key":"gateway/routes/shop","value":`+shopTimeout+`}}]}`, token), 200)
	wantText(t, n.socket.do("GET", announcedShop, ""), stored)
	wantText(t, n.tcp.do("PATCH", announcedShop, `{"order":-1}`, token), "sets order")
	want[api.Written](t, n.socket.do("PATCH", announcedShop, `{"order":1}`), 200)
	want[api.Written](t, n.tcp.do("PATCH", announcedShop, `{"timeout":"1m"}`, token), 200)
	announceOpenShop(t, n, "other.test")
	wantText(t, n.tcp.do("PATCH", announcedShop, shopTimeout, token), "outside the token's")
}

func TestRestrictingSettingsAreNotDeletedByMistake(t *testing.T) {
	for _, settings := range []string{`{"ipAllowList":["192.0.2.0/24"]}`, `{"credentials":{"apiKey":{}}}`} {
		n := startNode(t)
		announceOpenShop(t, n, "shop.test")
		want[api.Written](t, n.socket.do("PATCH", announcedShop, settings), 200)
		problem(t, n.socket.do("DELETE", announcedShop, ""), 422, "opens_access")
	}
}

func TestSettingsCanBeDisabled(t *testing.T) {
	n := startNode(t)
	for _, patch := range []string{`{"pathRemovePrefix":"/shop"}`, `{"enabled":false}`, `{"enabled":null}`} {
		want[api.Written](t, n.socket.do("PATCH", announcedShop, patch), 200)
	}
}

package access_test

import (
	"testing"

	"grapevine/gateway/gatewaytest"
)

func TestTokenWithoutASubjectCountsOnce(t *testing.T) {
	f, issuer := gatewaytest.StartIssuer(t, "")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	f.Put("gateway/policies/p", `{"by":"caller","limit":4,"window":"24h"}`)
	f.Put("gateway/config/edge", `{"rate":"p"}`)
	f.Put("gateway/routes/api", `{"path":"/api","respond":{},"auth":{},"limits":{"rate":"p"}}`)
	if got := admitted(f, "/api", gatewaytest.Bearer(issuer, map[string]any{"sub": ""})); got != 4 {
		t.Errorf("%d requests are admitted, want 4", got)
	}
}

func TestAnotherSpellingKeepsTheCounts(t *testing.T) {
	for _, row := range [][2]string{{"", `,"by":"client"`}, {`,"scope":"node"`, ""}, {`,"by":"header:X-Api-Key"`, `,"by":"header:x-api-key"`}} {
		s := startShop(t)
		s.Put("gateway/policies/p", `{"limit":2,"window":"24h"`+row[0]+`}`)
		s.route("api", `,"limits":{"rate":"p"}`)
		s.want(2, "/api", "ann")
		s.Put("gateway/policies/p", `{"limit":3,"window":"24h"`+row[1]+`}`)
		s.want(1, "/api", "ann")
	}
}

func TestAnnouncedRouteSharesAnInheritedWindow(t *testing.T) {
	for _, scope := range []string{"node", "cluster"} {
		s := startShop(t)
		s.Put("gateway/policies/p", `{"by":"route","scope":"`+scope+`","limit":3,"window":"24h","quota":{"limit":99}}`)
		s.Put("gateway/routes/api", `{"path":"/api/{**rest}","respond":{},"limits":{"rate":"p"}}`)
		gatewaytest.AnnounceTo(t, s.Fixture).Announce("service/a", "/api/v2/{**rest}", gatewaytest.Backend(t, "b"))
		s.want(3, "/api/v2/x", "ann")
		s.want(0, "/api/x", "ann")
	}
}

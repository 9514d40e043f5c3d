package routing_test

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
)

func TestRateLimitingSectionLimitsRequests(t *testing.T) {
	f := gatewaytest.Start(t, `{"Gateway": {"Routes": [{"RouteId": "b", "Path": "/{**rest}", "Backends": ["`+gatewaytest.Backend(t, "a")+`"]}]},
		"GatewayRateLimiting": {"PermitLimit": 2, "WindowSeconds": 86400, "BypassPathPrefixes": ["/Payments"]}}`)
	var got []int
	for _, path := range []string{"/b", "/b", "/b", "/payments/1"} {
		got = append(got, f.Get(path).StatusCode)
	}
	if fmt.Sprint(got) != "[200 200 429 200]" {
		t.Errorf("got %v", got)
	}
}

func TestSectionsOfAppSettings(t *testing.T) {
	const route = `"Gateway": {"Routes": [{"RouteId": "b", "Backends": ["http://127.0.0.1:1"], `
	for sections, want := range map[string]string{
		`"GatewayRateLimiting": {}`:                                             `{"profile":"gateway"}`,
		`"Gateway": {"GatewayRateLimiting": {"GlobalConcurrencyLimit": 5}}`:     `{"globalConcurrencyLimit":5,"profile":"gateway"}`,
		`"GatewayRateLimiting": {"WindowSeconds": "30"}`:                        `"window":"30s"`,
		`"GatewayRateLimiting": {"WindowSeconds": 0}`:                           "WindowSeconds: must be a whole number of seconds",
		`"GatewayRateLimiting": {"PermitLimit": 0}`:                             "permitLimit",
		`"GatewayRateLimiting": {"PermitLimt": 2}`:                              `unknown field "PermitLimt"`,
		`"GatewayRateLimiting": {}, "config": {"edge": "off"}`:                  "can't be combined",
		`"GatewayRateLimit": {"PermitLimit": 2}`:                                "GatewayRateLimit: is ignored, so it limits nothing",
		`"UiRateLimiting": {"PermitLimit": 2}`:                                  `{"permitLimit":2,"profile":"ui"}`,
		`"UiRateLimiting": {}, "BlazorCircuitLimits": {"MaxActiveCircuits": 3}`: `{"maxLongLived":3,"profile":"ui"}`,
		`"UiRateLimiting": {"Enabled": false}, "BlazorCircuitLimits": {}`:       `{"maxLongLived":200}`,
		`"UiRateLimiting": {}, "GatewayRateLimiting": {}`:                       `{"profile":"gateway"}appsettings.json:1:2: UiRateLimiting: is ignored, because`,
		`"BlazorCircuitLimits": {}, "config": {"edge": "off"}`:                  "BlazorCircuitLimits: is ignored, because",
		`"BlazorCircuitLimits": {"MaxActiveCircuits": 0}`:                       "must be a whole number above zero",
		`"BlazorCircuitLimits": {"MaxCircuits": 1}`:                             "the limit is MaxActiveCircuits",
		`"GatewayCaching": {}`:                                                  "GatewayCaching: is ignored, because the gateway has no such section",
		`"Gateway": {}, "ReverseProxy": {}`:                                     "agent config import --from yarp",
		`"BlazorCircuitLimits": {"DisconnectedCircuitMaxRetained": 25}`:         "DisconnectedCircuitMaxRetained: ignored",
		route + `"Path": "/booking/{**rest}"}]}`:                                "b: paths are case-sensitive here, but ASP.NET ignored case; set CaseInsensitive",
		route + `"Path": "/booking", "CaseInsensitive": false}]}`:               "",
		route + `"Path": "/{**rest}"}]}`:                                        "",
	} {
		file, err := spec.ParseFiles(spec.Input{Name: "appsettings.json", Data: []byte("{" + sections + "}")})
		got := fmt.Sprint(err)
		if err == nil {
			got = string(file.Config["edge"].JSON)
			for _, notice := range file.Notices {
				got += notice.Error()
			}
		}
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s:\n got %s\nwant %s", sections, got, want)
		}
	}
}

// Release 1518b88f ignored the sections for Blazor, so it started with any of these files.
func TestBlazorSectionsNeverRefuseFiles(t *testing.T) {
	const ui, circuits = `"UiRateLimiting": {"PermitLimit": 7}`, `"BlazorCircuitLimits": {"MaxActiveCircuits": 3}`
	for _, tt := range []struct{ first, second, edge, notice string }{
		{ui, `"config": {"edge": {"maxBodyBytes": "1MB"}}`, `{"maxBodyBytes":"1MB"}`, "UiRateLimiting: is ignored"},
		{`"config": {"edge": "off"}`, circuits, `{"enabled":false}`, "BlazorCircuitLimits: is ignored"},
		{ui, `"GatewayRateLimiting": {}`, `{"profile":"gateway"}`, "UiRateLimiting: is ignored"},
		{ui, `"UiRateLimiting": {"PermitLimit": 9}`, `{"permitLimit":7,"profile":"ui"}`, "1.json:1:2: UiRateLimiting: is ignored"},
		{ui, `"UiRateLimiting": {"Enabled": false}`, `{"permitLimit":7,"profile":"ui"}`, "1.json:1:2: UiRateLimiting: doesn't disable"},
		{circuits, ui, `{"maxLongLived":3,"permitLimit":7,"profile":"ui"}`, ""},
		{circuits, `"GatewayRateLimiting": {}`, `{"maxLongLived":3,"profile":"gateway"}`, ""},
		{`"UiRateLimiting": {"QueueLimit": 0}`, circuits, `{"maxLongLived":3}`, `"QueueLimit"`},
		{`"UiRateLimiting": {"PermitLimit": 0}`, ``, ``, "so it limits nothing"},
		{`"UiRateLimiting": true`, `"BlazorCircuitLimits": {"MaxActiveCircuits": 0}`, ``, "so it limits nothing"},
	} {
		var inputs []spec.Input
		for i, sections := range []string{tt.first, tt.second} {
			inputs = append(inputs, spec.Input{Name: fmt.Sprintf("appsettings.%d.json", i), Data: []byte("{" + sections + "}")})
		}
		file, err := spec.ParseFiles(inputs...)
		if err != nil {
			t.Errorf("%s and %s: %v", tt.first, tt.second, err)
			continue
		}
		edge, notices := string(file.Config["edge"].JSON), fmt.Sprint(file.Notices)
		if edge != tt.edge || !strings.Contains(notices, tt.notice) {
			t.Errorf("%s and %s: got %s with %s, want %s with %q", tt.first, tt.second, edge, notices, tt.edge, tt.notice)
		}
	}
}

func TestConvertedLimitsNameTrustedProxies(t *testing.T) {
	for sections, want := range map[string]bool{
		`"UiRateLimiting": {}`:                      true,
		`"GatewayRateLimiting": {}`:                 true,
		`"GatewayRateLimiting": {"Enabled": false}`: false,
		`"BlazorCircuitLimits": {}`:                 false,
		`"UiRateLimiting": {}, "config": {"headers": {"trustedProxies": ["private"]}}`:  false,
		`"UiRateLimiting": {}, "config": {"headers": {"trustedProxies": []}}`:           false,
		`"UiRateLimiting": {}, "listeners": {"http": {"trustedProxies": ["loopback"]}}`: false,

		`"UiRateLimiting": {}, "listeners": {"other": {"address": "http://127.0.0.1:1", "trustedProxies": []}}`: true,
	} {
		file, err := spec.ParseFiles(spec.Input{Name: "appsettings.json", Data: []byte("{" + sections + "}")})
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(fmt.Sprint(file.Notices), "share one limit"); got != want {
			t.Errorf("%s: got the notices %v", sections, file.Notices)
		}
	}
}

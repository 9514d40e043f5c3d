package cli

import (
	"testing"

	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

func TestImportKeepsChecksOfManagementPorts(t *testing.T) {
	for _, tt := range []struct {
		product, name, text string
		want                []string
	}{{
		"traefik", "a.yaml", `http:
  routers: {r: {rule: 'Host("a.test")', service: s}}
  services: {s: {loadBalancer: {servers: [{url: "http://10.0.0.1"}],
    healthCheck: {path: /up, port: 9000, scheme: https, headers: {X-Check: a, X-Key: "secret:stored"}}}}}`,
		[]string{`"port":9000`, `"scheme":"https"`, `"headers":{"X-Check":"a"}`},
	}, {
		"yarp", "a.json", `{"ReverseProxy": {"Routes": {"r": {"ClusterId": "s", "Match": {"Path": "/a"}}}, "Clusters": {"s": {
  "HealthCheck": {"Active": {"Enabled": true, "Path": "/up"}},
  "Destinations": {"a": {"Address": "https://10.0.0.1", "Health": "http://10.0.0.1:9000/manage"}}}}}}`,
		[]string{`"port":9000`, `"scheme":"http"`, `"path":"/manage/up"`},
	}} {
		result, err := convertAs(tt.product, spec.Input{Name: tt.name, Data: []byte(tt.text)})
		if err != nil {
			t.Fatal(err)
		}
		validImport(t, result)
		testutil.Contains(t, string(result.Values["gateway/clusters/s"]), tt.want...)
	}
}

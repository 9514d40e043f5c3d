//go:build linux

package main

import (
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"grapevine/internal/testing/testutil"
)

func TestReport(t *testing.T) {
	const passing = `profiles:
- {name: GATEWAY-GRPC, core: {statistics: {Passed: 12}}}
- name: GATEWAY-HTTP
  core: {statistics: {Passed: 36}}
  extended: {statistics: {Passed: 40, Failed: 1}, failedTests: [HTTPRouteCORS], supportedFeatures: [B, A]}
`
	for _, c := range []struct{ old, new, want string }{
		{"", "", ""},
		{"Passed: 36", "Passed: 35, Failed: 1", "GATEWAY-HTTP: 35 of 36 core tests"},
		{"Passed: 12", "Passed: 11, Skipped: 1", "GATEWAY-GRPC: 11 of 12 core tests"},
		{"GATEWAY-GRPC", "GATEWAY-TLS", "GATEWAY-GRPC: 0 of 0 core tests"},
		{"Passed: 40", "Passed: 39", "39 extended tests"},
	} {
		var r report
		must(t, yaml.Unmarshal([]byte(strings.Replace(passing, c.old, c.new, 1)), &r))
		switch err := r.check(); {
		case c.want == "":
			must(t, err)
			testutil.Contains(t, r.markdown(), "| GATEWAY-HTTP | 36 of 36 | 40 of 41 |")
			testutil.Contains(t, r.markdown(), "features: `A`, `B`.\n\nFailed or skipped tests: `HTTPRouteCORS`.")
		case err == nil || !strings.Contains(err.Error(), c.want):
			t.Errorf("with %s: got %v, want %s", c.new, err, c.want)
		}
	}
}

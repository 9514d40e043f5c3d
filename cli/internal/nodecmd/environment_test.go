package nodecmd

import (
	"slices"
	"testing"
)

func TestStrayVariables(t *testing.T) {
	got := strayVariables([]string{
		"AGENT_CA_FILE=ca.pem",
		"AGENT_REGON=eu", "AGENT_NODE_NAME=a", "AGENT_REGION=eu", "AGENT_ADDR=x", "AGENT_COLOUR=red", "AGENT_EMPTY=", "HOME=/", "XAGENT_NODE=a",
		"AGENT_PORT=tcp://10.0.0.1:80", "AGENT_PORT_80_TCP=x", "AGENT_SERVICE_HOST=x", "AGENT_SERVICE_PORT_HTTP=80",
	})
	want := []string{
		"AGENT_COLOUR is not a setting",
		`AGENT_NODE_NAME is not a setting (did you mean "AGENT_NODE"?)`,
		`AGENT_REGON is not a setting (did you mean "AGENT_REGION"?)`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

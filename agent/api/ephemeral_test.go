package api_test

import (
	"testing"

	"grapevine/gateway/spec"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// Packages kv and spec agree on which keys are ephemeral.
func TestEphemeralPrefixes(t *testing.T) {
	for _, kind := range []string{"routes", "clusters", "maintenance", "instances", "tenants", "config", "policies", "certs", "secrets", "acme", "jwks", "nodes", "health", "breakers", "shares", "tunnels", "other"} {
		for _, key := range []string{"gateway/" + kind, "gateway/" + kind + "/a", "gateway/" + kind + "/a/b", "gateway/" + kind + "x/a", kind + "/a", "Gateway/" + kind + "/a"} {
			if got, want := ephemeral.Is(kv.Key(key)), spec.Ephemeral(key); got != want {
				t.Errorf("%s: ephemeral according to kv: %v, according to spec: %v", key, got, want)
			}
		}
	}
}

package followers

import (
	"testing"

	"grapevine/kv"
)

func TestMaintenanceFor(t *testing.T) {
	const whole = `{"enabled":true,"hold":"5s","endStreams":true,"maxHeld":9}`
	for level, want := range map[int]string{5: `{"enabled":true}`, 6: `{"enabled":true,"hold":"5s"}`, 7: `{"enabled":true,"endStreams":true,"hold":"5s"}`, 8: whole} {
		got := MaintenanceFor(level, kv.Entry{Key: "gateway/maintenance/shop", Value: []byte(whole)})
		if string(got.Value) != want {
			t.Errorf("level %d: got %s, want %s", level, got.Value, want)
		}
	}
}

func TestOlderCluster(t *testing.T) {
	for value, want := range map[string]string{
		`{"loadBalancing":"auto","http2":"auto"}`:      `{"http2":"auto"}`,
		`{"loadBalancing":"hash","useDefaults":false}`: `{"loadBalancing":"hash"}`,

		`{"resilience":{"circuitBreaker":{"nextTrialAfter":"1s"},"timeout":"2s"}}`: `{"resilience":{"circuitBreaker":{},"timeout":"2s"}}`,
	} {
		got := OlderCluster(kv.Entry{Key: "gateway/clusters/shop", Value: []byte(value)})
		if string(got.Value) != want {
			t.Errorf("%s: got %s, want %s", value, got.Value, want)
		}
	}
}

package spec

import (
	"strings"
	"testing"
)

func TestBreakerSwitch(t *testing.T) {
	const (
		key   = "gateway/clusters/c"
		on    = `{"resilience":{"circuitBreaker":{"failureThreshold":0.5}}}`
		off   = `{"resilience":{}}`
		tuned = `{"resilience":{"circuitBreaker":{"failureThreshold":3,"sampling":"5s"}}}`
	)
	for _, row := range []struct{ stored, data, want string }{
		{"", "resilience.circuitBreaker=on", on},
		{"", "resilience:\n  circuitBreaker: on", on},
		{"", `{"Resilience":{"CircuitBreaker":"On"}}`, on},
		{"", `{"resilience":{"circuitBreaker":true}}`, on},
		{"", "resilience.circuitBreaker=off", off},
		{"", tuned, tuned},
		{"{}", "resilience.circuitBreaker=on", on},
		{tuned, "resilience.circuitBreaker=on", strings.Replace(tuned, "3", "0.5", 1)},
		{tuned, `{"resilience":{"circuitBreaker":false}}`, off},
	} {
		got, err := Decode(key, []byte(row.data), FormAuto)
		if row.stored != "" {
			got, err = Merge(key, []byte(row.stored), []byte(row.data), FormAuto)
		}
		if err != nil || string(got.JSON) != row.want || len(got.Notices) > 0 {
			t.Errorf("%s onto %q: got %s, %v, %v; want %s", row.data, row.stored, got.JSON, got.Notices, err, row.want)
		}
	}
	for _, word := range []string{"", "0.5", "enabled"} {
		_, err := Decode(key, []byte("resilience.circuitBreaker="+word), FormAuto)
		if err == nil || !strings.Contains(err.Error(), "must be on or off") {
			t.Errorf("%q: got %v", word, err)
		}
	}
}

func TestBreakerWithoutThreshold(t *testing.T) {
	for _, fields := range []string{`{}`, `{"sampling":"5s"}`} {
		value := `{"resilience":{"circuitBreaker":` + fields + `}}`
		written, err := Decode("gateway/clusters/c", []byte(value), FormJSON)
		advises := len(written.Notices) == 1 && strings.Contains(written.Notices[0].Problem, "failureThreshold: 0.9")
		if err != nil || string(written.JSON) != value || !advises {
			t.Errorf("writing %s: got %s, %v, %v", fields, written.JSON, written.Notices, err)
		}
		stored, err := DecodeStored("gateway/clusters/c", []byte(value))
		if err != nil || len(stored.Notices) > 0 {
			t.Errorf("reading %s: got %v, %v", fields, stored.Notices, err)
		}
	}
}

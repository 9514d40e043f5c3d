package clustercmd

import (
	"testing"

	"grapevine/agent/membership"
)

func TestLag(t *testing.T) {
	for want, m := range map[string]membership.Member{
		"-": {Applied: "0.0"}, "0": {LagMs: 3}, "1/9ms": {Lag: 1, LagMs: 9}, "2/1.0s": {Lag: 2, LagMs: 999 + 1}, "3/59.9s": {Lag: 3, LagMs: 59_900}, "4/1h00m": {Lag: 4, LagMs: 3_600_000},
	} {
		if got := Lag(m); got != want {
			t.Errorf("%+v: %s, want %s", m, got, want)
		}
	}
}

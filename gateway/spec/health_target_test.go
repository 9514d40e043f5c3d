package spec

import "testing"

func TestTargetOfACheck(t *testing.T) {
	for _, tt := range []struct {
		check             ActiveHealth
		destination, want Address
	}{
		{ActiveHealth{Port: 9000}, "http://[::1]:8080", "http://[::1]:9000"},
		{ActiveHealth{Port: 80}, "http://a", "http://a"},
		{ActiveHealth{Scheme: "https"}, "http://a", "https://a:443"},
		{ActiveHealth{Scheme: "https"}, "http://a:8080", "https://a:8080"},
		{ActiveHealth{Port: 9000}, "unix:///run/a.sock", "unix:///run/a.sock"},
	} {
		if got := tt.check.Target(tt.destination); got != tt.want {
			t.Errorf("%+v of %s: got %s, want %s", tt.check, tt.destination, got, tt.want)
		}
	}
}

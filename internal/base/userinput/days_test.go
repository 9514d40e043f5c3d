package userinput

import (
	"strings"
	"testing"
)

func TestHint(t *testing.T) {
	for text, want := range map[string]string{"7d": "168h", "7 Days": "168h", "0.1d": "2.4h", "1d12h30m": "36.5h", "2w": "336h", "1y": "8760h"} {
		if got := DaysHint(text); !strings.HasSuffix(got, " "+want+")") {
			t.Errorf("%s: got %q, want %s", text, got, want)
		}
	}
	for _, text := range []string{"", "d", "7h", "-7d", "7dogs", "7d5"} {
		if got := DaysHint(text); got != "" {
			t.Errorf("%q: got %q", text, got)
		}
	}
}

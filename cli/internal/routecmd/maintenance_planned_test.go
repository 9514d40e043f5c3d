package routecmd

import (
	"testing"
	"time"
)

func TestTimeWithoutAZoneIsLocal(t *testing.T) {
	zone := time.FixedZone("CET", 3600)
	for text, want := range map[string]string{
		"2027-02-01 02:00":     "2027-02-01T02:00:00+01:00",
		"2027-02-01T02:00:30":  "2027-02-01T02:00:30+01:00",
		"2027-02-01T02:00:00Z": "2027-02-01T02:00:00Z",
		"tomorrow":             "tomorrow",
	} {
		if got := withZone(text, zone); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
	const want = "Mon 2027-02-01 02:00:00 CET (2027-02-01T01:00:00Z)"
	if got := bothZones(time.Date(2027, 2, 1, 1, 0, 0, 0, time.UTC), zone); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

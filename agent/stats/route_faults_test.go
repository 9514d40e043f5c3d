package stats

import "testing"

func TestRouteWorksSomewhereOnlyIfThatWasMeasured(t *testing.T) {
	node := func(requests, failed uint64) Report {
		r := Report{Routes: map[string]Rates{"r": {failed, requests}}, Outcomes: map[string]Outcomes{"r": {Count: requests, Requests: requests, Failed: failed}}}
		r.markSound()
		return r
	}
	for _, c := range []struct {
		name  string
		other Report
		want  bool
	}{
		{"idle", Report{}, false},
		{"just below the threshold", node(100, 4), false},
		{"too few requests", node(5, 0), false},
		{"older", Report{Routes: map[string]Rates{"r": {0, 100_000}}}, false},
		{"serving", node(100, 0), true},
	} {
		if got := merge(node(100, 10), c.other).WorksSomewhere("r"); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
	}
}

package maintenanceservice

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

func TestCheck(t *testing.T) {
	routed := load{Routes: map[string]float64{"r": 15}}
	for _, test := range []struct {
		window, route, edge string
		load                load
		want                string
	}{
		{load: load{Rate: 50}},
		{load: load{Rate: 135}, want: "after 7.4s, and further ones are refused; use --max-held 4100"},
		{window: `"maxHeld":4100`, load: load{Rate: 135}},
		{window: `"until":"1970-01-01T00:00:05Z"`, load: load{Rate: 135}},
		{load: load{Rate: 6000}, want: "add nodes"},
		{load: load{HasLong: true}, want: "--grace 5s"},
		{window: `"grace":"20s"`, load: load{Streams: 1}, want: "--end-streams"},
		{window: `"grace":"5s"`, load: load{Streams: 100}},
		{window: `"grace":"5s","drainPerSecond":5`, load: load{Streams: 100}, want: "--end-streams"},
		{window: `"endStreams":true,"drainPerSecond":5`, load: load{Streams: 100}},
		{window: `"endStreams":true,"drainPerSecond":5`, load: load{Streams: 101}, want: "drainPerSecond"},
		{route: `"limits":{"maxConcurrent":300}`, load: routed},
		{route: `"limits":{"maxConcurrent":50}`, load: routed, want: "raise it to 500"},
		{route: `"limits":{"maxConcurrentPerClient":50}`, load: routed, want: "one address"},
		{edge: `"maxConnections":500`, load: load{Rate: 50}, want: "maxConnections"},
		{edge: `"enabled":false,"maxConnections":500`, load: load{Rate: 50}},
		{edge: `"globalConcurrencyLimit":200`, load: load{Rate: 50}},
		{window: `"maxHeld":20000`, edge: `"globalConcurrencyLimit":200`, load: load{Rate: 600}},
	} {
		m := spec.Maintenance{Hold: spec.Duration(20 * time.Second)}
		route := &plan.Route{ID: "r", Spec: new(spec.Route)}
		var edge spec.Edge
		for value, fields := range map[any]string{&m: test.window, route.Spec: test.route, &edge: test.edge} {
			if err := json.Unmarshal([]byte("{"+fields+"}"), value); err != nil {
				t.Fatal(err)
			}
		}
		c := newCheck("shop", m, time.Unix(0, 0))
		c.load = highest([]load{test.load, test.load, {}})
		c.checkRoom()
		c.checkInFlight()
		c.checkEdge(edge)
		c.checkLimits(route)
		if len(c.notices) != min(1, len(test.want)) || !strings.Contains(fmt.Sprint(c.notices), test.want) {
			t.Errorf("%+v: got %v", test, c.notices)
		}
	}
}

func TestOpenPartsOfASplit(t *testing.T) {
	closed := map[string]bool{"shop": true, "old": true}
	for split, want := range map[string]string{
		`[{"cluster":"shop","weight":1},{"cluster":"next","weight":1}]`: "next",
		`[{"cluster":"shop","weight":1},{"cluster":"next","weight":0}]`: "",
		`[{"cluster":"shop","weight":1},{"cluster":"old","weight":1}]`:  "",
		`[{"cluster":"a","weight":1},{"cluster":"b","weight":1}]`:       "",
	} {
		route := &plan.Route{Spec: new(spec.Route)}
		if err := json.Unmarshal([]byte(split), &route.Spec.Split); err != nil {
			t.Fatal(err)
		}
		for _, share := range route.Spec.Split {
			route.Split = append(route.Split, &plan.ClusterRef{ID: string(share.Cluster)})
		}
		if got := strings.Join(openParts(route, "shop", closed), " "); got != want {
			t.Errorf("%s: got %q, want %q", split, got, want)
		}
	}
}

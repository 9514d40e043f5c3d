package upstream

import (
	"testing"
	"time"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

func TestLimitsOfACallWithADeadline(t *testing.T) {
	const s, m, h = time.Second, time.Minute, time.Hour
	const second, hour = spec.Duration(s), spec.Duration(h)
	for name, test := range map[string]struct {
		all     spec.Timeouts
		route   spec.Route
		cluster spec.Cluster
		left    time.Duration
		want    bounds
	}{
		"short":                     {left: s, want: bounds{Timeout: s, Idle: s, Connect: s}},
		"long":                      {left: 100 * s, want: bounds{Timeout: 100 * s, Idle: 100 * s, Connect: 5 * s}},
		"above cap":                 {left: h, want: bounds{Timeout: 2 * m, Idle: 5 * m, Connect: 5 * s}},
		"higher cap":                {all: spec.Timeouts{Cap: hour}, left: 2 * h, want: bounds{Timeout: h, Idle: h, Connect: 5 * s}},
		"idle timeout":              {all: spec.Timeouts{Cap: hour}, route: spec.Route{IdleTimeout: second}, left: h, want: bounds{Timeout: h, Idle: s, Connect: 5 * s}},
		"route":                     {route: spec.Route{Timeout: second}, left: m, want: bounds{Timeout: s, Idle: m, Connect: 5 * s}},
		"longer route":              {route: spec.Route{Timeout: hour}, left: m, want: bounds{Timeout: m, Idle: m, Connect: 5 * s}},
		"cluster":                   {cluster: spec.Cluster{Resilience: &spec.Resilience{Timeout: second}}, left: m, want: bounds{Timeout: s, Idle: m, Connect: 5 * s}},
		"all routes":                {all: spec.Timeouts{Timeout: second}, left: m, want: bounds{Timeout: s, Idle: m, Connect: 5 * s}},
		"route above default cap":   {route: spec.Route{Timeout: hour}, left: 2 * h, want: bounds{Timeout: h, Idle: 5 * m, Connect: 5 * s}},
		"cluster above default cap": {cluster: spec.Cluster{Resilience: &spec.Resilience{Timeout: hour}}, left: 2 * h, want: bounds{Timeout: h, Idle: 5 * m, Connect: 5 * s}},
		"all above default cap":     {all: spec.Timeouts{Timeout: hour}, left: 2 * h, want: bounds{Timeout: h, Idle: 5 * m, Connect: 5 * s}},
		"route above own cap":       {all: spec.Timeouts{Cap: second}, route: spec.Route{Timeout: hour}, left: h, want: bounds{Timeout: s, Idle: 5 * m, Connect: 5 * s}},
		"per try":                   {route: spec.Route{Retry: &spec.Retry{Attempts: 1, PerTryTimeout: second}}, left: m, want: bounds{Timeout: s, Idle: m, Connect: 5 * s}},
	} {
		w := NewPolicy(&plan.Settings{Timeouts: test.all}, &plan.Route{Spec: &test.route}, &test.cluster)
		if w.setDeadline(test.left); w.bounds != test.want {
			t.Errorf("%s: got %+v, want %+v", name, w.bounds, test.want)
		}
	}
}

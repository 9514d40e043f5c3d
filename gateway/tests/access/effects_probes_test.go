package access_test

import (
	"slices"
	"testing"

	"grapevine/gateway/analysis"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/internal/base/finding"
)

func TestNoticeOfRemovedProbes(t *testing.T) {
	const (
		internal = "listeners/internal address: 'http://127.0.0.1:9000'"
		imported = "config/ready paths: {ready: [/health/ready]}"
		own      = "listeners/http probes: {ready: [/up]}"
		onHTTP   = "the listener http no longer reports readiness at "
		onOther  = "the listener internal no longer reports readiness at "
	)
	for name, c := range map[string]struct {
		before, write string
		want          []string
	}{
		"imported site":        {"", imported, []string{"ready: " + onHTTP + "/ready"}},
		"all listeners":        {internal, imported, []string{"ready: " + onHTTP + "/ready", "ready: " + onOther + "/ready"}},
		"one listener":         {internal, "listeners/http probes: {ready: []}", []string{"http: " + onHTTP + "/health/ready, /ready"}},
		"named listener":       {internal, internal + ", probes: {startup: []}", []string{"internal: " + onOther + "/health/startup"}},
		"of another node":      {"", "listeners/internal probes: {startup: []}", []string{"internal: " + onOther + "/health/startup"}},
		"becomes liveness":     {"", "config/ready paths: {live: [/ready], ready: [/health/ready]}", []string{"ready: " + onHTTP + "/ready"}},
		"deleted settings":     {own, "listeners/http", []string{"http: " + onHTTP + "/up"}},
		"deleted section":      {"config/ready paths: {ready: [/up]}", "config/ready", []string{"ready: " + onHTTP + "/up"}},
		"listener has its own": {own, imported, nil},
		"added path":           {imported, "config/ready", nil},
		"other case":           {own, "listeners/http probes: {ready: [/UP]}", nil},
		"only liveness":        {"", "config/ready paths: {live: []}", nil},
		"new listener":         {"", internal + ", probes: {ready: []}", nil},
		"closed listener":      {internal + ", probes: {ready: [/up]}", "listeners/internal", nil},
		"later write":          {imported, imported + ", policy: any", nil},
	} {
		t.Run(name, func(t *testing.T) {
			f := gatewaytest.Start(t, "")
			if c.before != "" {
				f.Txn(writesOf(t, c.before)...)
			}
			var got []string
			for _, each := range reviewedWrite(f, writesOf(t, c.write)...) {
				if each.Code != "probe_removed" {
					continue
				}
				got = append(got, plan.IDOf(each.Keys[0])+": "+each.Text)
				if each.Severity != finding.Info || analysis.IsStrict(each.Code) {
					t.Errorf("%+v fails --strict", each)
				}
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

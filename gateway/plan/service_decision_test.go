package plan

import (
	"testing"
	"time"

	"grapevine/gateway/spec"
)

func TestServiceDecision(t *testing.T) {
	const (
		serving = ServiceServing
		stopped = ServiceStopped
		down    = ServiceDown
		hidden  = ServiceHidden
	)
	type facts = serviceFacts
	var never time.Time
	soon, late := time.Unix(1, 0), time.Unix(2, 0)
	for _, row := range []struct {
		name   string
		facts  facts
		state  ServiceState
		keeps  retention
		due    time.Time
		yields bool
	}{
		{"serving", facts{announced: serving, hasDestinations: true, hasUnready: true}, serving, keepElectedRoute, never, false},
		{"draining", facts{announced: stopped, hasDestinations: true}, stopped, keepElectedRoute, never, true},
		{"draining in maintenance", facts{announced: stopped, hasDestinations: true, maintained: true, endOfOwn: late}, stopped, keepElectedRoute, late, false},
		{"gone in maintenance", facts{announced: stopped, maintained: true, lingerUntil: soon}, stopped, keepPausedRoute, never, false},
		{"two maintenances", facts{announced: down, maintained: true, endOfOwn: late, endOfAll: soon}, down, keepPausedRoute, soon, false},
		{"gateway's maintenance", facts{announced: down, allMaintained: true, endOfAll: late}, down, keepPausedRoute, late, true},
		{"lingering", facts{announced: down, lingerUntil: soon, downUntil: late, hasUnready: true}, down, keepLingeringRoute, soon, true},
		{"unready", facts{announced: down, hasMembers: true, hasUnready: true}, down, keepUnreadyRoute, never, true},
		{"invalid", facts{announced: down, hasMembers: true, downUntil: late}, down, keepState, never, true},
		{"displaced", facts{announced: hidden, hasMembers: true}, hidden, keepState, never, true},
		{"crashed", facts{announced: down, downUntil: late, referenced: true}, down, keepState, late, true},
		{"referenced", facts{announced: down, referenced: true}, stopped, keepState, never, true},
		{"crashed long ago", facts{announced: down}, stopped, keepNothing, never, true},
		{"stopped lately", facts{announced: stopped, rememberUntil: soon, downUntil: late}, stopped, keepDefinition, soon, true},
		{"stopped and referenced", facts{announced: stopped, rememberUntil: soon, referenced: true}, stopped, keepState, never, true},
		{"stopped", facts{announced: stopped, downUntil: late}, stopped, keepNothing, never, true},
	} {
		got := row.facts.decide()
		if want := (serviceDecision{state: row.state, keeps: row.keeps, due: row.due}); got != want {
			t.Errorf("%s: got %+v, want %+v", row.name, got, want)
		}
		f := &Service{life: life{facts: &row.facts, state: got.state}}
		if f.yields() != row.yields {
			t.Errorf("%s: yields is %t", row.name, f.yields())
		}
	}
}

func TestObservedServiceState(t *testing.T) {
	active := serviceFacts{announced: ServiceServing, hasDestinations: true}
	all := Observation{Maintenance: true, Hidden: "preceded", Unusable: "refused"}
	route := new(spec.Route)
	for _, row := range []struct {
		facts    serviceFacts
		route    *spec.Route
		observed Observation
		want     string
	}{
		{active, route, Observation{}, "serving: "},
		{active, route, all, "hidden: preceded"},
		{active, route, Observation{Maintenance: true, Unusable: "refused"}, "maintenance: a maintenance is switched on"},
		{active, route, Observation{Unusable: "refused"}, "down: refused"},
		{serviceFacts{announced: ServiceStopped, maintained: true}, route, all, "hidden: preceded"},
		{serviceFacts{announced: ServiceStopped, referenced: true}, nil, all, "maintenance: a maintenance is switched on"},
		{serviceFacts{announced: ServiceStopped}, nil, all, "stopped: its last instance has drained"},
		{serviceFacts{announced: ServiceDown, downUntil: time.Unix(1, 0)}, nil, all, "down: its last instance is gone"},
	} {
		f := &Service{route: row.route, life: life{facts: &row.facts}}
		if state, why := f.State(row.observed); string(state)+": "+why != row.want {
			t.Errorf("%+v with %+v: got %s: %s, want %s", row.facts, row.observed, state, why, row.want)
		}
	}
}

package replay

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Report describes what a change of the configuration would do to the sampled requests.
type Report struct {
	Rev      string    `json:"rev" doc:"revision that the change was compared with"`
	Replayed int       `json:"replayed" doc:"number of sampled requests that were replayed"`
	Since    time.Time `json:"since,omitzero" doc:"when the oldest of them arrived"`
	Affected int       `json:"affected" doc:"how many of them are in effects"`
	Effects  []Effect  `json:"effects" doc:"groups of requests that the change affects in the same way, the most serious first"`
	Untested []string  `json:"untested" doc:"changed keys that no sampled request has tested"`
}

// Effect is a group of requests that a change affects in the same way.
type Effect struct {
	Kind     string   `json:"kind" doc:"no-route, response (another status, or credentials are needed or no longer needed), rerouted (another route, destination or forwarded path), settings (only other fields differ) or unknown (a condition needs a value that is not sampled)"`
	Requests int      `json:"requests" doc:"number of sampled requests; it is not proportional to the traffic"`
	Examples []string `json:"examples" doc:"method and URL of up to three of them, without the query"`
	Before   Outcome  `json:"before" doc:"what happens to the first example now"`
	After    Outcome  `json:"after" doc:"what would happen to it"`
	Fields   []string `json:"fields,omitempty" doc:"changed fields of the route and its clusters, as KEY: FIELD"`
}

// Values of Effect.Kind.
const (
	NoRoute  = "no-route"
	Response = "response"
	Rerouted = "rerouted"
	Unknown  = "unknown"
	Settings = "settings"
)

var bySeverity = []string{NoRoute, Response, Rerouted, Unknown, Settings}

// Outcome is what a configuration does with a request.
type Outcome struct {
	Route       string `json:"route" doc:"id of the route; empty if there is none"`
	Target      string `json:"target,omitempty" doc:"cluster and addresses that the route forwards to, or its own response"`
	Path        string `json:"path,omitempty" doc:"path as forwarded"`
	Status      int    `json:"status,omitempty" doc:"status of the gateway's own response"`
	Code        string `json:"code,omitempty" doc:"error code, if the gateway refuses the request"`
	Credentials bool   `json:"credentials,omitempty" doc:"the route needs credentials; they are not sampled, and not checked"`
}

const maxExamples = 3

// groups collects effects that differ only in their requests.
type groups map[string]*Effect

func (g groups) add(e Effect, example string) {
	before, after := e.Before, e.After
	before.Path, after.Path = "", ""
	key := fmt.Sprint(e.Kind, before, after, e.Fields)
	if g[key] == nil {
		g[key] = &e
	}
	group := g[key]
	group.Requests++
	if len(group.Examples) < maxExamples && !slices.Contains(group.Examples, example) {
		group.Examples = append(group.Examples, example)
	}
}

func (g groups) sorted() []Effect {
	list := []Effect{}
	for _, e := range g {
		list = append(list, *e)
	}
	slices.SortFunc(list, func(a, b Effect) int {
		return cmp.Or(slices.Index(bySeverity, a.Kind)-slices.Index(bySeverity, b.Kind), b.Requests-a.Requests, slices.Compare(a.Examples, b.Examples))
	})
	return list
}

package routecmd

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"sync"

	"grapevine/agent/api"
	"grapevine/agent/operation/endpoint"
	"grapevine/cli/internal/command"
	"grapevine/gateway"
	"grapevine/gateway/analysis"
	"grapevine/gateway/errcode"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
)

// RoutesCompare is the command "agent routes compare".
var RoutesCompare = command.Command{
	Name: "compare", Usage: "list the requests that this node and another one treat differently", ArgsUsage: "NODE",
	Description: "Run it on a trial node with a new release, and name a gateway with the present one. Both nodes explain sample requests\n" +
		"for all routes; nothing is sent to a backend. It lists those whose route, protecting route, access steps, or status 401, 403\n" +
		"or 404 differ, each with a remedy. Exits with 1 if there are any.",
	Run: runRoutesCompare,
}

// comparedAtOnce is how many samples are explained at a time, which limits the load on a gateway that serves clients.
const comparedAtOnce = 4

// accessSteps are the names of the built-in steps that decide who may send a request. answer is for a fixed 401 or 403.
var accessSteps = []string{"client addresses", "client certificate", "credentials", "token", "login", "forward authentication", "authorization", "answer"}

// treatment is what a node does with a request, as far as it concerns access.
type treatment struct {
	Route        string   `json:"route"`
	RestrictedBy string   `json:"restrictedBy,omitempty"`
	Steps        []string `json:"steps,omitempty"`
	Status       int      `json:"status,omitempty"`
}

func treatmentOf(e gateway.Explanation) treatment {
	t := treatment{Route: e.Route, RestrictedBy: e.RestrictedBy}
	if slices.Contains([]int{http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound}, e.Status) && e.Code != errcode.FileNotFound.Name {
		t.Status = e.Status
	}
	for _, step := range e.Steps {
		if step.Custom || slices.Contains(accessSteps, step.Name) {
			t.Steps = append(t.Steps, step.Name)
		}
	}
	return t
}

func (t treatment) String() string {
	parts := []string{command.When(t.Status != 0, fmt.Sprint(t.Status)), strings.Join(t.Steps, " and "), command.When(t.RestrictedBy != "", "by "+t.RestrictedBy)}
	return cmp.Or(strings.Join(xslices.Except(parts, ""), ", "), "no check")
}

// isStricter reports whether t refuses a request, or has an access step, and other doesn't.
func (t treatment) isStricter(other treatment) bool {
	isNew := func(step string) bool { return !slices.Contains(other.Steps, step) }
	return t.Status > other.Status || slices.ContainsFunc(t.Steps, isNew) || (t.RestrictedBy != "" && other.RestrictedBy == "")
}

// difference is a sample that two nodes treat differently.
type difference struct {
	analysis.Sample
	Here  treatment `json:"here"`
	There treatment `json:"there"`
}

// below ends the path of a sample that stands for the paths below another one.
const below = "/{**rest}"

// remedy returns the advice with which both nodes treat the sample as the other one does now.
func (d difference) remedy() string {
	switch {
	case d.Remedy == "" || !d.Here.isStricter(d.There):
		return fmt.Sprintf("if that admits too many, write a copy of route %q with path=%s and inheritAccess", d.Here.Route, d.Path)
	case d.There.RestrictedBy != "":
		return fmt.Sprintf("%s, beside the checks of route %q", d.Remedy, d.There.RestrictedBy)
	}
	return d.Remedy
}

func runRoutesCompare(s *command.Session) error {
	node := s.Args().First()
	if err := checkSameRoutes(s, node); err != nil {
		return err
	}
	var list api.Samples
	if err := s.Get(endpoint.SampleRoutes, &list); err != nil {
		return err
	}
	found, err := differences(s, node, list.Samples)
	if err != nil {
		return err
	}
	same := fmt.Sprintf("this node and %s treat %s alike", node, command.Plural(len(list.Samples), "sample request"))
	if err := command.PrintTable(s, found, differenceTable(found, node), same); err != nil {
		return err
	}
	switch {
	case !list.Complete:
		return command.Failed("the comparison is unfinished, because there are too many routes")
	case len(found) > 0:
		return command.Failed("this node and %s treat %s differently", node, command.Plural(len(found), "path"))
	}
	return nil
}

// checkSameRoutes returns an error if the other node has routes that this one lacks, because these would have no samples.
func checkSameRoutes(s *command.Session, node string) error {
	var here, there api.RouteList
	if err := s.Get(endpoint.ListRoutes, &here); err != nil {
		return err
	}
	if err := s.Fetch(command.Request{Endpoint: endpoint.ListRoutes, Query: url.Values{"node": {node}}}, &there); err != nil {
		return err
	}
	known := map[string]bool{}
	for _, r := range here.Routes {
		known[r.ID] = true
	}
	missing := xslices.Without(there.Routes, func(r gateway.RouteStatus) bool { return known[r.ID] })
	if len(missing) == 0 {
		return nil
	}
	ids := xslices.Map(missing, func(r gateway.RouteStatus) string { return r.ID })
	return command.Failed("%s has routes that this node lacks: %s; start this node with the same --config files", node, escape.CutList(ids, 5))
}

// differences returns the samples that the nodes treat differently: the first one for each route, host and path.
func differences(s *command.Session, node string, samples []analysis.Sample) ([]difference, error) {
	all := make([]difference, len(samples))
	var failures [comparedAtOnce]error
	var workers sync.WaitGroup
	for n := range comparedAtOnce {
		workers.Go(func() {
			for i := n; i < len(samples) && failures[n] == nil; i += comparedAtOnce {
				all[i], failures[n] = explainOnBoth(s, node, samples[i])
			}
		})
	}
	workers.Wait()
	if err := cmp.Or(failures[:]...); err != nil {
		return nil, err
	}
	found, seen := []difference{}, map[[3]string]bool{}
	for _, d := range all {
		place := [3]string{d.Here.Route, d.Host, strings.TrimSuffix(strings.TrimSuffix(d.Path, below), "/")}
		if seen[place] || reflect.DeepEqual(d.Here, d.There) {
			continue
		}
		d.Remedy = d.remedy()
		seen[place], found = true, append(found, d)
	}
	return found, nil
}

// explainOnBoth asks both nodes about a sample. They treat it alike if both reject the question, as for a listener that neither has.
func explainOnBoth(s *command.Session, node string, sample analysis.Sample) (difference, error) {
	query := url.Values{"url": {sample.URL}, "method": {sample.Method}, "header": sample.Headers, "listener": {sample.Listener}, "client": {sample.Client}}
	var here, there gateway.Explanation
	own := s.Fetch(command.Request{Endpoint: endpoint.ExplainRoutes, Query: query, Next: "start this node with the --listener flags of " + node}, &here)
	query.Set("node", node)
	other := s.Fetch(command.Request{Endpoint: endpoint.ExplainRoutes, Query: query}, &there)
	if command.ExitCode(own) == command.ExitUsage && command.ExitCode(other) == command.ExitUsage {
		return difference{}, nil
	}
	return difference{sample, treatmentOf(here), treatmentOf(there)}, cmp.Or(own, other)
}

func differenceTable(found []difference, node string) command.Table {
	t := command.NewTable("ROUTE", "HOST", "PATH", "ON "+strings.ToUpper(node), "HERE", "REMEDY")
	for _, d := range found {
		there := d.There.String() + command.When(d.There.Route != d.Here.Route, ", route "+cmp.Or(d.There.Route, "-"))
		t.Add(cmp.Or(d.Here.Route, "-"), cmp.Or(d.Host, "-"), d.Path, there, d.Here.String(), d.Remedy)
	}
	return t
}

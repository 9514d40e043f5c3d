// Package routecmd has the commands that show and change how requests are routed: routes, clusters, instances,
// maintenance and cache.
package routecmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"grapevine/agent/api"
	"grapevine/agent/operation/endpoint"
	"grapevine/cli/internal/command"
	"grapevine/gateway"
)

// RoutesList is the command "agent routes list".
var RoutesList = command.Command{
	Name: "list", Usage: "list the live routes with their source and problems",
	Description: "The state of a route with a fault is INVALID, followed by the fault. Its last valid version is served. If there is\n" +
		"none, requests receive a 503.",
	Flags: []command.Flag{
		{Name: "all", Usage: "include hidden routes"},
	},
	Run: runRoutesList,
}

func runRoutesList(s *command.Session) error {
	var list api.RouteList
	if err := s.Get(endpoint.ListRoutes, &list); err != nil {
		return err
	}
	routes := list.Routes
	if !s.Bool("all") {
		routes = slices.DeleteFunc(routes, func(r gateway.RouteStatus) bool { return r.Hidden })
	}
	return command.PrintTable(s, routes, routeTable(routes), "no routes at revision "+command.ShortRev(list.Rev))
}

func routeTable(routes []gateway.RouteStatus) command.Table {
	t := command.Table{
		Head: []string{"ID", "ORDER", "HOST", "PATH", "TARGET", "SOURCE", "REV", "STATE"},
		Bad:  []string{invalidState + "*", "*, under maintenance"}, Faint: []string{"shadowed*", "inactive*", "waiting*", "disabled*"},
	}
	for _, r := range routes {
		t.Add(
			r.ID, fmt.Sprint(r.Order), cmp.Or(strings.Join(r.Hosts, ","), "-"), cmp.Or(r.Path, "-"), cmp.Or(r.Target, "-"),
			cmp.Or(r.ManagedBy, r.Source), cmp.Or(command.ShortRev(r.Rev), "-"), routeState(r),
		)
	}
	if slices.ContainsFunc(routes, func(r gateway.RouteStatus) bool { return r.Listeners != nil }) {
		t.Head = slices.Insert(t.Head, 2, "LISTENERS")
		for i, r := range routes {
			t.Rows[i] = slices.Insert(t.Rows[i], 2, cmp.Or(strings.Join(r.Listeners, ","), "http,https"))
		}
	}
	return t
}

const invalidState = "INVALID"

// routeState returns the cell of the column STATE: the route's state and problem, and for an invalid route what is served instead. It
// is the last column, so the text may be of any length.
func routeState(r gateway.RouteStatus) string {
	state := r.State
	if state == "invalid" {
		state = invalidState
	}
	if r.Problem != "" {
		state += ": " + r.Problem
	}
	if len(r.ProtectedBy) > 0 {
		state += ", protected by " + strings.Join(r.ProtectedBy, ",")
	}
	if r.Maintenance {
		state += ", under maintenance"
	}
	switch {
	case r.State != "invalid":
	case r.ServingRev != "":
		state += " (revision " + command.ShortRev(r.ServingRev) + " is served)"
	default:
		state += " (answers 503)"
	}
	return state
}

// RoutesLint is the command "agent routes lint".
var RoutesLint = command.Command{
	Name: "lint", Usage: "list routes and clusters that work but are probably a mistake",
	Description: "For example, a route that never matches because of another one, or a cluster that no route uses. Exits with 0 even\n" +
		"if it finds some.",
	Run: runRoutesLint,
}

func runRoutesLint(s *command.Session) error {
	var lint api.Lint
	if err := s.Get(endpoint.LintRoutes, &lint); err != nil {
		return err
	}
	if len(lint.Notices) == 0 && s.Out.Format == command.FormatTable {
		s.Say("no notices at revision %s", command.ShortRev(lint.Rev))
	}
	return command.PrintFaults(s.Out, lint.Notices)
}

package routecmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"grapevine/agent/operation/endpoint"
	"grapevine/agent/service/maintenanceservice"
	"grapevine/cli/internal/command"
	"grapevine/gateway/plan"
	"grapevine/internal/base/xslices"
)

// This file finds one kind of gap: the route with the id of a maintenance sends requests to another cluster. For example, after a
// switch from the service shop to shop-green, the maintenance of shop closes only the stopped service.

// dryRunOf returns a dry run of begin, the request that begins a maintenance, with only the fields that decide on its gaps.
func dryRunOf(s *command.Session, begin command.Request) command.Request {
	fields := `"enabled":true`
	if s.Bool("merge") {
		fields += `,"hold":null` // the check of a hold would take a second
	}
	if s.IsSet("allow-reads") {
		fields += fmt.Sprintf(`,"allowReads":%t`, s.Bool("allow-reads"))
	}
	begin.Body = []byte("{" + fields + "}")
	begin.Query = maps.Clone(begin.Query)
	begin.Query.Del("create")
	begin.Query.Set("dryRun", "1")
	return begin
}

// openRoutes describes the unaccepted gaps of the routes with these ids, which are all that the command names. begin is the
// request that begins their maintenances.
func openRoutes(s *command.Session, begin command.Request, ids []string) (gaps []string, err error) {
	try := dryRunOf(s, begin)
	for _, id := range xslices.Except(ids, "") {
		try.Endpoint = endpoint.BeginClusterMaintenance.For(id)
		var tried maintenanceservice.MaintenanceChange
		if err := s.Fetch(try, &tried); err != nil {
			return nil, err
		}
		gaps = append(gaps, openRoute(s, tried, ids)...)
	}
	return gaps, nil
}

// openRoute describes the gap of the route with the id of a maintenance, unless there is none, or --accept names it. ids are all that
// the command names.
func openRoute(s *command.Session, change maintenanceservice.MaintenanceChange, ids []string) []string {
	open := xslices.Without(change.OpenClusters, func(cluster string) bool {
		return slices.ContainsFunc(ids, func(id string) bool { return strings.EqualFold(id, cluster) })
	})
	gap := routeGap + plan.RoutePrefix + change.Cluster
	if len(open) == 0 || accepts(s, gap) {
		return nil
	}
	const text = "route %s sends requests to other clusters: add %s to the command, or add --accept %s"
	return []string{fmt.Sprintf(text, change.Cluster, strings.Join(open, " "), gap)}
}

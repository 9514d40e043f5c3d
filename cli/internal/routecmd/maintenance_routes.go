package routecmd

import (
	"fmt"
	"maps"
	"strings"

	"grapevine/agent/service/maintenanceservice"
	"grapevine/cli/internal/command"
	"grapevine/gateway/plan"
)

// This file finds one kind of gap: the route with the id of a maintenance sends requests to another cluster. For example, after a
// switch from the service shop to shop-green, the maintenance of shop closes only the stopped service.

// dryRunOf returns a dry run of the request that begins a maintenance, with only the fields that decide on its gaps.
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

// openRoutes describes the gaps of the routes with the ids of a change, except those that --accept names.
func openRoutes(s *command.Session, change maintenanceservice.MaintenanceChange) (gaps []string) {
	const text = "route %s sends requests to other clusters: add %s to the command, or add --accept %s"
	for _, one := range change.PerCluster() {
		if gap := routeGap + plan.RoutePrefix + one.Cluster; len(one.OpenClusters) > 0 && !accepts(s, gap) {
			gaps = append(gaps, fmt.Sprintf(text, one.Cluster, strings.Join(one.OpenClusters, " "), gap))
		}
	}
	return gaps
}

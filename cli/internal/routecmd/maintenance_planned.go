package routecmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/agent/operation/endpoint"
	"grapevine/agent/service/maintenanceservice"
	"grapevine/cli/internal/command"
	"grapevine/gateway/maintenance"
	"grapevine/gateway/spec"
)

// This file implements "agent maintenance on --at".

// planMaintenance turns the request that begins a maintenance into one that plans it. It asks before it replaces a planned one.
func planMaintenance(s *command.Session, r command.Request) error {
	for _, flag := range []string{"wait-idle", "local"} {
		if s.Bool(flag) {
			return command.UsageError("maintenance on: --at and --%s can't be used together", flag)
		}
	}
	if s.String("for") == "" && s.String("until") == "" && !s.Bool("merge") {
		return command.UsageError("maintenance on: --at needs an end; add --for or --until")
	}
	start := withZone(s.String("at"), time.Local)
	if err := new(spec.Time).UnmarshalText([]byte(start)); err != nil {
		return command.UsageError("maintenance on: --at %q %v", start, err)
	}
	r.Query.Set("at", start)
	if s.Bool("merge") || s.Bool("create") || s.Bool("dry-run") || s.Bool("yes") {
		return nil
	}
	var list maintenanceservice.MaintenanceList
	if err := s.Get(endpoint.ListMaintenance, &list); err != nil {
		return err
	}
	var replaced []string
	for _, m := range list.Maintenance {
		isNamed := m.Cluster == s.Arg() || slices.ContainsFunc(s.Args().Slice(), func(id string) bool { return strings.EqualFold(id, m.Cluster) })
		if isNamed && m.State == maintenance.Planned {
			const text = "the maintenance of %s that %s has planned for %s"
			replaced = append(replaced, fmt.Sprintf(text, cmp.Or(m.Cluster, "the whole gateway"), cmp.Or(m.By, "an unknown user"), bothZones(*m.From, time.Local)))
		}
	}
	if replaced == nil {
		r.Query.Set("create", "1") // somebody may plan one meanwhile
		return nil
	}
	return s.Confirm("replace " + strings.Join(replaced, ", and "))
}

// withZone adds the offset of a zone to a time that has none. It returns other texts unchanged.
func withZone(text string, zone *time.Location) string {
	var t spec.Time
	if t.UnmarshalText([]byte(text)) == nil || t.UnmarshalText([]byte(text+"Z")) != nil {
		return text
	}
	return time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), 0, zone).Format(time.RFC3339)
}

// bothZones formats a time for a zone and for UTC.
func bothZones(t time.Time, zone *time.Location) string {
	return fmt.Sprintf("%s (%s)", t.In(zone).Format("Mon 2006-01-02 15:04:05 MST"), t.UTC().Format(time.RFC3339))
}

// describePlan formats the stored value of a planned maintenance for the terminal.
func describePlan(value json.RawMessage) string {
	var m spec.Maintenance
	if json.Unmarshal(value, &m) != nil {
		return describeWindow(value)
	}
	return fmt.Sprintf("from %s until %s: %s", bothZones(m.From.Time, time.Local), bothZones(m.Until.Time, time.Local), describeWindow(value))
}

// startOf describes when a planned maintenance begins, and how long that is from now.
func startOf(m maintenance.MaintenanceStatus, now time.Time) string {
	return m.From.Format(time.RFC3339) + ", in " + command.FormatDuration(max(m.From.Sub(now), 0))
}

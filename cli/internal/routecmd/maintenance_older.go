package routecmd

import (
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"grapevine/agent/api"
	"grapevine/cli/internal/command"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/maintenanceservice"
	"grapevine/internal/operation/endpoint"
)

// omittable has the notices for the fields that a window can do without.
var omittable = map[string]string{
	"endStreams": "--end-streams was omitted, so streams stay open for the grace period",
	"maxHeld":    "--max-held was omitted, so each node holds up to 1,000 requests",
}

// refusedField returns an omittable field that the agent doesn't know, or for which it has learned of an older node too late
// to omit it. It returns "" if there is none.
func refusedField(err error) string {
	faults, _ := errors.AsType[spec.Faults](err)
	for _, f := range faults {
		for field := range omittable {
			if f.Field == field || strings.HasPrefix(f.Problem, "unknown field "+strconv.Quote(field)) {
				return field
			}
		}
	}
	return ""
}

// createAtOlderAgent begins a window at an agent that lacks the parameter create. A dry run yields the value, which is then
// written to the key with a condition.
func createAtOlderAgent(s *command.Session, r command.Request, done *api.MaintenanceChange) error {
	if s.Bool("local") {
		return command.Failed("%s is too old for --create with --local: upgrade it, or omit --create", s.Place()).Try(r.Next)
	}
	r.Query = maps.Clone(r.Query)
	r.Query.Del("create")
	trial := r
	trial.Query = maps.Clone(r.Query)
	trial.Query.Set("dryRun", "1")
	if err := s.Write(trial, done); err != nil {
		return err
	}
	rev, err := replaceableRev(s, done.Cluster)
	if err != nil {
		return err
	}
	r.Query.Del("for")
	r.Endpoint, r.Body = endpoint.PutKey.For(maintenanceKey(done.Cluster)), done.Value
	r.Header = http.Header{"Content-Type": {"application/json"}}
	if err := command.Compare(r.Header, rev); err != nil {
		return err
	}
	var written api.Written
	err = s.Fetch(r, &written)
	if command.ExitCode(err) == command.ExitConflict {
		if _, running := replaceableRev(s, done.Cluster); running != nil { // it names the author who was faster
			return running
		}
	}
	done.Rev, done.Applied = written.Rev, written.Applied
	done.DryRun = written.DryRun
	return err
}

// replaceableRev returns the revision of a window that has expired or is disabled, and otherwise "0", which matches no stored
// window. It fails if a window is running.
func replaceableRev(s *command.Session, cluster string) (string, error) {
	var list api.MaintenanceList
	if err := s.Get(endpoint.ListMaintenance, &list); err != nil {
		return "", err
	}
	key := maintenanceKey(cluster)
	i := slices.IndexFunc(list.Maintenance, func(m gateway.MaintenanceStatus) bool { return m.Cluster == cluster && m.Scope == gateway.ScopeAll })
	if i >= 0 && list.Maintenance[i].State == gateway.MaintenanceOn {
		return "", command.Fail(command.ExitConflict, "%s: %s", key, maintenanceservice.Conflict(list.Maintenance[i]))
	}
	var stored api.Envelope
	if err := s.Fetch(command.DetailRequest(key), &stored); err != nil && !command.IsNotFound(err) {
		return "", err
	}
	var m struct{ Enabled bool }
	isDisabled := json.Unmarshal(stored.Value, &m) == nil && !m.Enabled
	hasExpired := i >= 0 && list.Maintenance[i].Rev == stored.ModRev
	if isDisabled || hasExpired {
		return stored.ModRev, nil
	}
	return "0", nil
}

package statuscmd

import (
	"bytes"
	"encoding/json"
	"fmt"

	"grapevine/agent/api"
	"grapevine/agent/bundle"
	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/upgrade"
	"grapevine/internal/operation/endpoint"
)

func (e *examination) checkUpgrade() {
	for _, notice := range e.exposure.Upgrade {
		e.add(levelAdvice, "read the upgrade page of the manual", "%v", notice)
	}
}

// findUpgradeRows finds the rows of the upgrade page in place of a node that is too old to know them.
func findUpgradeRows(s *command.Session, e *examination) error {
	if e.exposure.Upgrade != nil { // it knows the rows up to its own release
		var build api.BuildInfo
		err := s.Get(endpoint.BuildInfo, &build)
		if err != nil || build.Level >= spec.FeatureLevel {
			return err
		}
	}
	var listing api.Listing
	if err := s.Fetch(command.ListRequest("gateway/", false), &listing); err != nil {
		return err
	}
	stored := upgrade.Values{}
	for _, entry := range listing.Entries {
		stored[entry.Key] = entry.Value
	}
	values, err := valuesOfFiles(s)
	if s.Context.Err() != nil {
		return err
	}
	if err != nil {
		why := err.Error()
		if command.ExitCode(err) == command.ExitDenied {
			why = "that needs the role admin"
		}
		e.add(levelAdvice, "if it has any, check them with agent config validate", "the node's files were not checked for the upgrade: %s", firstLine(why))
		values = upgrade.Values{}
	}
	e.exposure.Upgrade = upgrade.Advice(upgrade.Notices(values.With(stored)), 0)
	return nil
}

// valuesOfFiles returns the redacted values of the node's files. Older nodes show them only in a debug bundle.
func valuesOfFiles(s *command.Session) (upgrade.Values, error) {
	archive, err := s.Agent.Do(s.Context, command.Request{Endpoint: endpoint.DebugBundle})
	if err != nil {
		return nil, err
	}
	files, err := bundle.Read(bytes.NewReader(archive))
	if err != nil {
		return nil, fmt.Errorf("debug bundle: %w", err)
	}
	var sections map[string]upgrade.Values
	if err := json.Unmarshal(files["config/files.json"], &sections); err != nil {
		return nil, fmt.Errorf("debug bundle: %w", err)
	}
	values := upgrade.Values{}
	for section, entries := range sections {
		for id, value := range entries {
			values["gateway/"+section+"/"+id] = value
		}
	}
	return values, nil
}

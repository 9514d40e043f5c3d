package configcmd

import (
	"grapevine/agent/api"
	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
)

// sayOverriddenBreakers prints a notice for each circuitBreaker: off in the files that the stored defaults override.
// The agent can't do that, because it receives the values without the word.
func sayOverriddenBreakers(s *command.Session, file *spec.File) error {
	if _, replaced := file.Config["defaults"]; replaced || len(file.BreakersOff) == 0 {
		return nil
	}
	var sections api.Listing
	err := s.Fetch(command.ListRequest("gateway/config/", false), &sections)
	if command.ExitCode(err) == command.ExitDenied { // a team's token may still apply its own keys
		return nil
	}
	for _, e := range sections.Entries {
		decoded, _ := spec.DecodeStored(e.Key, e.Value) // the agent reports invalid values
		if defaults, _ := decoded.Value.(*spec.Defaults); defaults.HasBreaker() {
			s.SayNotices(file.BreakersOff)
		}
	}
	return err
}

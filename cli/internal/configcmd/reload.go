package configcmd

import (
	"strings"
	"time"

	"grapevine/agent/api"
	"grapevine/agent/operation/endpoint"
	"grapevine/cli/internal/command"
)

var Reload = command.Command{
	Name: "reload", OnNode: true, Usage: "read the configuration files of the node again",
	Description: "It reads the files of agent run --config and --config-dir. If they have faults, or a change that needs a restart, the\n" +
		"command fails, and the previous configuration stays in use. SIGHUP has the same effect, but reports only to the log.",
	Changes: true,
	Run:     runReload,
}

func runReload(s *command.Session) error {
	var done api.Reload
	r := command.Request{Endpoint: endpoint.Reload, Body: []byte("{}"), Check: "agent status"}
	if err := s.Fetch(r, &done); err != nil {
		return err
	}
	for line := range strings.Lines(done.Notice) {
		s.Say("notice: %s", strings.TrimSpace(line))
	}
	if done.Files == 0 {
		s.Say("this node has no configuration files: agent run --config FILE sets one")
	} else {
		s.Say("the configuration files are in use")
	}
	return s.PrintResult(done, done.At.Format(time.RFC3339))
}

package configcmd

import (
	"net/http"
	"net/url"

	urfave "github.com/urfave/cli/v2"

	"grapevine/cli/internal/command"
	"grapevine/internal/operation/endpoint"
	"grapevine/kv"
)

func ConfigRollback(p *command.Program) *urfave.Command {
	return &urfave.Command{
		Name: "rollback", Usage: "write the values of an earlier revision again", ArgsUsage: "REV",
		Description: "Undoes all changes after REV with one new revision, so a rollback can be undone too. Prints the difference and asks\n" +
			"first. Credentials stay as they are unless --include names them, because earlier ones may have been revoked.",
		Flags: restoreFlags(), Action: p.InSession(runConfigRollback),
	}
}

func runConfigRollback(s *command.Session, c *urfave.Context) error {
	rev := c.Args().First()
	if _, err := kv.ParseRev(rev, 0); err != nil {
		return command.UsageError("config rollback: %v", err)
	}
	r := command.Request{
		Endpoint: endpoint.Rollback, Query: url.Values{"to": {rev}},
		Header: http.Header{"Content-Type": {"application/json"}}, Next: "agent config history",
	}
	return runRestoration(s, c, r, "roll back to", "revision "+command.ShortRev(rev))
}

package statuscmd

import (
	"net/url"

	"grapevine/agent/service/tokenservice"
	"grapevine/cli/internal/command"
)

const maxSpentTokens = 100

func (e *examination) checkTokens(s *command.Session) {
	if e.status.Keys-len(e.keys) <= maxSpentTokens {
		return
	}
	var spent tokenservice.Pruned
	r := command.Request{Endpoint: tokenservice.PruneTokens, Query: url.Values{"dryRun": {"1"}}, ReadOnly: true}
	// After an error, the advice could not be followed: it needs the role admin, a leader and an agent of this release.
	if s.Change(r, struct{}{}, &spent) == nil && len(spent.Tokens) > maxSpentTokens {
		e.add(levelAdvice, "run agent token prune", "%d tokens are expired or used up", len(spent.Tokens))
	}
}

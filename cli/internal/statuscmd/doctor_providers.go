package statuscmd

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"grapevine/agent/api"
	"grapevine/cli/internal/command"
	"grapevine/gateway"
	"grapevine/internal/operation/endpoint"
)

// tryProviders lets the node try the providers of tokens. A failure is a finding, so that the others are still listed.
func tryProviders(ctx context.Context, s *command.Session, e *examination) error {
	var answer api.ProviderChecks
	err := s.Agent.Fetch(ctx, command.Request{Endpoint: endpoint.CheckProviders, ReadOnly: true, Waits: true}, &answer)
	e.providers = answer.Checks
	f, failed := errors.AsType[*command.Failure](err)
	const what = "the providers of tokens were not tried: %s"
	switch {
	case !failed || ctx.Err() != nil:
		return err
	case f.Code == command.ExitDenied:
		e.add(levelAdvice, "if there are any, run agent doctor on the node, or with a token of the role write", what, "this token may only read")
	case f.Code != command.ExitNotFound:
		e.add(levelAdvice, cmp.Or(f.Next, "run agent doctor again"), what, f.Problem)
	case slices.Contains(e.keys, "gateway/config/auth"):
		e.add(levelAdvice, "upgrade the agent", what, "version "+e.status.Version+" can't do that")
	}
	return nil
}

func (e *examination) checkProviders() {
	for _, c := range e.providers {
		if c.Result == gateway.CheckOK {
			continue
		}
		level := levelProblem
		if c.Result != gateway.CheckFailed {
			level = levelAdvice
		}
		e.add(level, c.Fix, "provider %s: %s: %s", c.Provider, c.Part, c.Problem)
	}
	for _, alarm := range e.status.ProviderAlarms {
		if !slices.ContainsFunc(e.providers, func(c gateway.ProviderCheck) bool { // which says the same, with a better fix
			return c.Result == gateway.CheckFailed && (c.Part == "metadata" || c.Part == "keys") && strings.HasPrefix(alarm, "provider "+c.Provider+":")
		}) {
			e.add(levelProblem, "correct authority and ca in gateway/config/auth, or make the provider reachable", "%s", alarm)
		}
	}
}

package routecmd

import (
	"cmp"
	"strings"

	"grapevine/agent/operation"
	"grapevine/agent/service/purgeservice"
	"grapevine/cli/internal/command"
	"grapevine/gateway/httpcache/purge"
)

var Cache = command.Command{Name: "cache", Usage: "remove responses from the cache of routes", Subcommands: []command.Command{
	{
		Name: "purge", OnNode: true, Usage: "remove stored responses on all nodes", ArgsUsage: "[URL]",
		Description: "Give a URL as clients request it, or one of --prefix, --route and --tag. A path in place of a URL selects all hosts.\n" +
			"Responses that are being fetched are not stored. Nodes that are cut off apply the purge when they reconnect.",
		Flags: []command.Flag{
			{Name: "prefix", Usage: "remove the responses for all URLs that begin with `URL`; / selects everything"},
			{Name: "route", Usage: "remove the responses of the route `ID`"},
			{Name: "tag", Usage: "remove the responses with `TAG` in Cache-Tag or Surrogate-Key"},
			command.WaitFlag,
		},
		Changes: true,
		Run:     runCachePurge,
	},
}}

func runCachePurge(s *command.Session) error {
	wanted := purge.Purge{URL: s.Arg(), Prefix: s.String("prefix"), Route: s.String("route"), Tag: s.String("tag")}
	if value := cmp.Or(wanted.URL, wanted.Prefix, wanted.Route, wanted.Tag); value == "" || value != wanted.URL+wanted.Prefix+wanted.Route+wanted.Tag {
		return command.UsageError("cache purge: needs exactly one of a URL, --prefix, --route and --tag")
	}
	if err := wanted.Check(); err != nil {
		return command.UsageError("cache purge: %v", err)
	}
	var done purgeservice.Purged
	r := s.WriteRequest(purgeservice.PurgeCache, "agent routes explain URL", "agent cache purge --help")
	if err := s.Change(r, wanted, &done); err != nil {
		return err
	}
	if err := s.PrintResult(done, wanted.String()); err != nil {
		return err
	}
	a, took := done.Applied, command.FormatMillis(done.Applied.Ms)
	defer s.SayUnreachable(a.Unreachable)
	switch {
	case a.Nodes < s.Share.Of(a.Of):
		return command.NotYet(a.Missing, "%s purged on %d/%d nodes after %s; not yet: %s", wanted, a.Nodes, a.Of, took, cmp.Or(strings.Join(a.Missing, ", "), "unknown"))
	case a.Of == 1 && !a.NoGateway:
		s.Say("%s purged on %s in %s", wanted, s.AgentAddress(), took)
	case s.Share == operation.Local || s.Share == operation.Nobody:
		s.Say("%s purged on %s in %s; the other nodes follow", wanted, s.AgentAddress(), took)
	default:
		s.Say("%s purged on %d/%d nodes in %s (slowest: %s)", wanted, a.Nodes, a.Of, took, cmp.Or(a.Slowest, "unknown"))
	}
	return nil
}

package accesscmd

import (
	"cmp"
	"time"

	"grapevine/agent/service/revocationservice"
	"grapevine/cli/internal/command"
)

var Sessions = command.Command{Name: "sessions", OnNode: true, Usage: "end the sessions and bearer tokens of the users of routes", Subcommands: []command.Command{
	{
		Name: "revoke", Usage: "end sessions and tokens on all nodes",
		Description: "Give one of --subject, --session-id and --token-id. Later logins and tokens are not affected, so lock the user at the\n" +
			"provider first. Open WebSockets and streams continue. A revocation can't be undone.",
		Flags: []command.Flag{
			{Name: "subject", Usage: "end all sessions and tokens of the user with the claim sub `SUBJECT`"},
			{Name: "session-id", Usage: "end the sessions and tokens with the claim sid `ID`"},
			{Name: "token-id", Usage: "end the token with the claim jti `ID`"},
			{Name: "provider", Usage: "only for the provider `NAME` (default: all providers)"},
			{Name: "ttl", Usage: "keep the revocation for `DURATION`, which must be as long as the sessions and tokens are valid (default 720h)"},
			command.WaitFlag,
		},
		Changes: true,
		Run:     runSessionsRevoke,
	},
	{
		Name: "revoked", Usage: "list the revocations that have not expired",
		Run: runSessionsRevoked,
	},
}}

func runSessionsRevoke(s *command.Session) error {
	wanted := revocationservice.RevocationRequest{
		Subject: s.String("subject"), SessionID: s.String("session-id"), TokenID: s.String("token-id"), Provider: s.String("provider"), TTL: s.String("ttl"),
	}
	if name := cmp.Or(wanted.Subject, wanted.SessionID, wanted.TokenID); name == "" || name != wanted.Subject+wanted.SessionID+wanted.TokenID {
		return command.UsageError("sessions revoke: needs exactly one of --subject, --session-id and --token-id")
	}
	var made revocationservice.NewRevocation
	r := s.WriteRequest(revocationservice.RevokeSessions, "agent sessions revoked", "agent sessions revoke --help")
	if err := s.Change(r, wanted, &made); err != nil {
		return err
	}
	for _, notice := range made.Notices {
		s.Say("notice: %s", notice.Problem)
	}
	s.Say("revoked %s until %s", revokedName(made.Revocation), made.Expires.Format(time.RFC3339))
	if err := s.PrintResult(made, made.Rev); err != nil {
		return err
	}
	return s.Receipt(made.Rev, made.Applied)
}

func revokedName(r revocationservice.Revocation) string {
	switch {
	case r.TokenID != "":
		return "the token " + r.TokenID
	case r.SessionID != "":
		return "the session " + r.SessionID
	}
	return "the present sessions and tokens of " + r.Subject
}

func runSessionsRevoked(s *command.Session) error {
	var list revocationservice.RevocationList
	if err := s.Get(revocationservice.ListRevocations, &list); err != nil {
		return err
	}
	t, now := command.NewTable("SUBJECT", "SESSION", "TOKEN", "PROVIDER", "AGE", "EXPIRES", "BY"), time.Now()
	for _, r := range list.Revocations {
		t.Add(
			cmp.Or(r.Subject, "-"), cmp.Or(r.SessionID, "-"), cmp.Or(r.TokenID, "-"), cmp.Or(r.Provider, "all"), command.Age(r.At, now), r.Expires.Format(time.RFC3339), r.By,
		)
	}
	name := func(r revocationservice.Revocation) string { return cmp.Or(r.TokenID, r.SessionID, r.Subject) }
	return command.PrintNamedTable(s, list.Revocations, name, t, "no revocations")
}

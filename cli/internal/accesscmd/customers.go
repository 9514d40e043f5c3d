package accesscmd

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"grapevine/agent/service/consumerservice"
	"grapevine/cli/internal/command"
	"grapevine/internal/base/xslices"
)

// customerCommands are the subcommands of Consumers that show and manage existing consumers.
var customerCommands = []command.Command{
	{
		Name: "list", Usage: "list the consumers with their plans and states",
		Flags: []command.Flag{searchFlag},
		Run:   runConsumerList,
	},
	{
		Name: "show", Usage: "show a consumer, and how much of its quotas it has used", ArgsUsage: "NAME",
		Run: runConsumerShow,
	},
	{
		Name: "usage", Usage: "print the requests of each consumer in the current and the previous period",
		Description: "Only quotas count requests, and a consumer has a row for each. This command also accepts --output csv. There, a name\n" +
			"that a spreadsheet would take for a formula, a number or a date begins with an apostrophe.",
		Flags: []command.Flag{searchFlag, {Name: "all", Usage: "also list users, tenants, routes and quotas with by=all"}},
		Run:   runConsumerUsage, Formats: []string{formatCSV},
	},
	{
		Name: "revoke", Usage: "remove the API keys and the password of a consumer", ArgsUsage: "NAME",
		Description: "Its plan, routes and usage stay, and agent consumers key gives it a new key. Open WebSockets and streams continue.\n" +
			"A consumer of a configuration file is copied to the store first, and no longer read from the file.",
		Flags:   []command.Flag{command.WaitFlag},
		Changes: true,
		Run:     runConsumerRevoke,
	},
	{
		Name: "reset", Usage: "give a consumer its whole quotas again for the current period", ArgsUsage: "NAME",
		Description: "The command waits for all living nodes. Limits with a window are not reset.",
		Changes:     true,
		Run:         runConsumerReset,
	},
}

const formatCSV = "csv"

var searchFlag = command.Flag{Name: "search", Usage: "only names that contain `TEXT`"}

func searchQuery(s *command.Session) url.Values {
	query := url.Values{}
	s.AddFlags(query, "search")
	return query
}

var refusedStates = []string{"invalid", "revoked", "disabled", "expired"}

func runConsumerList(s *command.Session) error {
	var list consumerservice.ConsumerList
	if err := s.Fetch(command.Request{Endpoint: consumerservice.ListConsumers, Query: searchQuery(s)}, &list); err != nil {
		return err
	}
	t := command.Table{Head: []string{"NAME", "STATE", "PLAN", "KEYS", "PASSWORD", "EXPIRES", "ROUTES", "TENANT"}, Bad: refusedStates}
	for _, one := range list.Consumers {
		t.Add(consumerCells(one)...)
	}
	none := "no consumers" + command.When(s.IsSet("search"), " match")
	return command.PrintTable(s, list.Consumers, t, none)
}

func consumerCells(c consumerservice.ConsumerStatus) []string {
	return []string{
		c.Name, c.State, cmp.Or(c.Plan, "-") + command.When(c.PlanMissing, " (missing)"), strconv.Itoa(c.Keys), cmp.Or(command.When(c.Password, "yes"), "no"),
		cmp.Or(command.When(!c.Expires.IsZero(), c.Expires.Format(time.RFC3339)), "never"), cmp.Or(strings.Join(xslices.Strings(c.Routes), ","), "all"),
		cmp.Or(c.Tenant, "-"),
	}
}

func runConsumerShow(s *command.Session) error {
	var found consumerservice.ConsumerDetails
	if err := s.Get(consumerservice.GetConsumer.For(s.Arg()), &found); err != nil {
		return err
	}
	return command.PrintOne(s.Out, found, found.Name, func(w io.Writer) error {
		t, cells := command.Table{Bad: refusedStates}, consumerCells(found.ConsumerStatus)
		for i, label := range []string{"name", "state", "plan", "keys", "password", "expires", "routes", "tenant"} {
			t.Add(label, cells[i])
		}
		for _, u := range found.Usage {
			text := fmt.Sprintf("%s: %d%s in %s", u.Policy, u.Current, command.When(u.Limit > 0, fmt.Sprint(" of ", u.Limit)), u.Period)
			text += command.When(u.Forgiven > 0, fmt.Sprintf(", and %d before a reset", u.Forgiven))
			t.Add("requests", fmt.Sprintf("%s; %d in %s", text, u.Previous, u.PreviousPeriod))
		}
		if len(found.Usage) == 0 {
			t.Add("requests", "no quota has counted any")
		}
		return t.Write(w, s.Out.Style)
	})
}

func runConsumerUsage(s *command.Session) error {
	r := command.Request{Endpoint: consumerservice.ListUsage, Query: searchQuery(s)}
	if s.Bool("all") {
		r.Query.Set("all", "1")
	}
	r.OnHeader = func(h http.Header) {
		if nodes := h.Get(consumerservice.IncompleteHeader); nodes != "" {
			s.Say("notice: this may be incomplete: the node may lack requests that were served by %s; try again when agent members shows them as alive", nodes)
		}
	}
	if s.Out.Format == formatCSV {
		r.Query.Set("format", formatCSV)
		return s.Out.Write(s.Agent.Do(s.Context, r))
	}
	var list consumerservice.UsageList
	if err := s.Fetch(r, &list); err != nil {
		return err
	}
	t := command.Table{Head: []string{"NAME", "POLICY", "PERIOD", "CURRENT", "QUOTA", "USED", "PREVIOUS"}, Bad: []string{"100%"}}
	for i := 0; s.Out.Format == command.FormatTable && i < len(list.Usage); i++ {
		t.Add(usageCells(list.Usage[i])...)
	}
	none := "no consumers" + command.When(s.IsSet("search"), " match")
	return command.PrintNamedTable(s, list.Usage, func(u consumerservice.CallerUsage) string { return u.Name }, t, none)
}

func usageCells(u consumerservice.CallerUsage) []string {
	name := u.Name + command.When(u.State == "deleted", " (deleted)")
	if u.Kind != "consumer" {
		name = strings.TrimSpace(u.Kind+" "+u.Name) + command.When(u.Source != "", " of "+u.Source)
	}
	if u.Policy == "" {
		return []string{name, "-", "-", "-", "-", "-", "-"}
	}
	limit, used := "-", "-"
	if u.Limit > 0 {
		limit, used = fmt.Sprint(u.Limit), fmt.Sprintf("%d%%", min(100*u.Current/u.Limit, 100))
	}
	return []string{name, u.Policy, u.Period, fmt.Sprint(u.Current), limit, used, fmt.Sprint(u.Previous)}
}

func runConsumerRevoke(s *command.Session) error {
	var done consumerservice.RevokedConsumer
	r := s.WriteRequest(consumerservice.RevokeConsumer.For(s.Arg()), "agent consumers list", "")
	if err := s.Change(r, struct{}{}, &done); err != nil {
		return err
	}
	s.SayNotices(done.Notices)
	s.Say("the credentials were revoked: %s has no API key and no password now", done.Name)
	if err := s.PrintResult(done, done.Name); err != nil {
		return err
	}
	return s.Receipt(done.Rev, done.Applied)
}

func runConsumerReset(s *command.Session) error {
	var done consumerservice.QuotaReset
	r := command.Request{Endpoint: consumerservice.ResetConsumer.For(s.Arg()), Waits: true, Check: "agent consumers usage"}
	if err := s.Change(r, struct{}{}, &done); err != nil {
		return err
	}
	if err := s.PrintResult(done, done.Name); err != nil {
		return err
	}
	a := done.Applied
	defer s.SayUnreachable(a.Unreachable)
	if a.Nodes < a.Of {
		return command.NotYet(a.Missing, "the quotas of %s are reset on %d/%d nodes; not yet: %s", done.Name, a.Nodes, a.Of, strings.Join(a.Missing, ", "))
	}
	s.Say("the quotas of %s are reset on %d/%d nodes, which forgives %s", done.Name, a.Nodes, a.Of, command.Plural(int(done.Forgiven), "request"))
	return nil
}

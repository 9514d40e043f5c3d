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

	urfave "github.com/urfave/cli/v2"

	"grapevine/agent/api"
	"grapevine/cli/internal/command"
	"grapevine/internal/feature/consumerservice"
)

// customerCommands returns the subcommands of Consumers that show and manage existing consumers.
func customerCommands(p *command.Program) []*urfave.Command {
	search := func() urfave.Flag { return &urfave.StringFlag{Name: "search", Usage: "only names that contain `TEXT`"} }
	return []*urfave.Command{
		command.WithNode(&urfave.Command{
			Name: "list", Usage: "list the consumers with their plans and states",
			Flags:  []urfave.Flag{search()},
			Action: p.InSession(runConsumerList),
		}),
		command.WithNode(&urfave.Command{
			Name: "show", Usage: "show a consumer, and how much of its quotas it has used", ArgsUsage: "NAME",
			Action: p.InSession(runConsumerShow),
		}),
		command.WithNode(&urfave.Command{
			Name: "usage", Usage: "print the requests of each consumer in the current and the previous period",
			Description: "Only quotas count requests, and a consumer has a row for each. This command also accepts --output csv. There, a name\n" +
				"that a spreadsheet would take for a formula, a number or a date begins with an apostrophe.",
			Flags:  []urfave.Flag{search(), &urfave.BoolFlag{Name: "all", Usage: "also list users, tenants, routes and quotas with by=all"}},
			Action: p.InSession(runConsumerUsage, formatCSV),
		}),
		command.WithNode(&urfave.Command{
			Name: "revoke", Usage: "remove the API keys and the password of a consumer", ArgsUsage: "NAME",
			Description: "Its plan, routes and usage stay, and agent consumers key gives it a new key. Open WebSockets and streams continue.\n" +
				"A consumer of a configuration file is copied to the store first, and no longer read from the file.",
			Flags:    []urfave.Flag{command.WaitFlag()},
			Category: command.ChangeCategory,
			Action:   p.InSession(runConsumerRevoke),
		}),
		command.WithNode(&urfave.Command{
			Name: "reset", Usage: "give a consumer its whole quotas again for the current period", ArgsUsage: "NAME",
			Description: "The command waits for all living nodes. Limits with a window are not reset.",
			Category:    command.ChangeCategory,
			Action:      p.InSession(runConsumerReset),
		}),
	}
}

const formatCSV = "csv"

func searchQuery(c *urfave.Context) url.Values {
	query := url.Values{}
	if text := c.String("search"); text != "" {
		query.Set("search", text)
	}
	return query
}

var refusedStates = []string{"invalid", "revoked", "disabled", "expired"}

func runConsumerList(s *command.Session, c *urfave.Context) error {
	var list consumerservice.ConsumerList
	if err := s.Agent.Fetch(c.Context, command.Request{Endpoint: consumerservice.ListConsumers, Query: searchQuery(c)}, &list); err != nil {
		return err
	}
	t := command.Table{Head: []string{"NAME", "STATE", "PLAN", "KEYS", "PASSWORD", "EXPIRES", "ROUTES"}, Bad: refusedStates}
	for _, one := range list.Consumers {
		t.Rows = append(t.Rows, consumerCells(one))
	}
	none := "no consumers" + command.When(c.IsSet("search"), " match")
	return command.PrintTable(s, list.Consumers, func(one consumerservice.ConsumerStatus) string { return one.Name }, t, none)
}

func consumerCells(c consumerservice.ConsumerStatus) []string {
	var routes []string
	for _, route := range c.Routes {
		routes = append(routes, string(route))
	}
	return []string{
		c.Name, c.State, cmp.Or(c.Plan, "-") + command.When(c.PlanMissing, " (missing)"), strconv.Itoa(c.Keys), cmp.Or(command.When(c.Password, "yes"), "no"),
		cmp.Or(command.When(!c.Expires.IsZero(), c.Expires.Format(time.RFC3339)), "never"), cmp.Or(strings.Join(routes, ","), "all"),
	}
}

func runConsumerShow(s *command.Session, c *urfave.Context) error {
	var found consumerservice.ConsumerDetails
	if err := s.Agent.Fetch(c.Context, command.Request{Endpoint: consumerservice.GetConsumer.For(c.Args().First())}, &found); err != nil {
		return err
	}
	return command.PrintOne(s.Out, found, found.Name, func(w io.Writer) error {
		t, cells := command.Table{Bad: refusedStates}, consumerCells(found.ConsumerStatus)
		for i, label := range []string{"name", "state", "plan", "keys", "password", "expires", "routes"} {
			t.Rows = append(t.Rows, []string{label, cells[i]})
		}
		for _, u := range found.Usage {
			text := fmt.Sprintf("%s: %d%s in %s", u.Policy, u.Current, command.When(u.Limit > 0, fmt.Sprint(" of ", u.Limit)), u.Period)
			text += command.When(u.Forgiven > 0, fmt.Sprintf(", and %d before a reset", u.Forgiven))
			t.Rows = append(t.Rows, []string{"requests", fmt.Sprintf("%s; %d in %s", text, u.Previous, u.PreviousPeriod)})
		}
		if len(found.Usage) == 0 {
			t.Rows = append(t.Rows, []string{"requests", "no quota has counted any"})
		}
		return t.Write(w, s.Out.Style)
	})
}

func runConsumerUsage(s *command.Session, c *urfave.Context) error {
	r := command.Request{Endpoint: consumerservice.ListUsage, Query: searchQuery(c)}
	if c.Bool("all") {
		r.Query.Set("all", "1")
	}
	r.OnHeader = func(h http.Header) {
		if nodes := h.Get(consumerservice.IncompleteHeader); nodes != "" {
			s.Say("notice: this may be incomplete: the node may lack requests that were served by %s; try again when agent members shows them as alive", nodes)
		}
	}
	if s.Out.Format == formatCSV {
		r.Query.Set("format", formatCSV)
		return s.Out.Write(s.Agent.Do(c.Context, r))
	}
	var list consumerservice.UsageList
	if err := s.Agent.Fetch(c.Context, r, &list); err != nil {
		return err
	}
	t := command.Table{Head: []string{"NAME", "POLICY", "PERIOD", "CURRENT", "QUOTA", "USED", "PREVIOUS"}, Bad: []string{"100%"}}
	for i := 0; s.Out.Format == command.FormatTable && i < len(list.Usage); i++ {
		t.Rows = append(t.Rows, usageCells(list.Usage[i]))
	}
	none := "no consumers" + command.When(c.IsSet("search"), " match")
	return command.PrintTable(s, list.Usage, func(u consumerservice.CallerUsage) string { return u.Name }, t, none)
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

func runConsumerRevoke(s *command.Session, c *urfave.Context) error {
	share, err := api.ParseShare(c.String("wait"))
	if err != nil {
		return command.UsageError("--wait %v", err)
	}
	var done consumerservice.RevokedConsumer
	r := command.Request{
		Endpoint: consumerservice.RevokeConsumer.For(c.Args().First()), Query: url.Values{"wait": {share.String()}}, Waits: share != api.Nobody,
		Check: "agent consumers list",
	}
	if err := s.Change(c.Context, r, struct{}{}, &done); err != nil {
		return err
	}
	s.SayFaults("notice", done.Notices)
	s.Say("%s has no API key and no password", done.Name)
	if err := command.PrintOne(s.Out, done, done.Name, command.PrintNothing); err != nil {
		return err
	}
	return s.Receipt(done.Rev, done.Applied, share)
}

func runConsumerReset(s *command.Session, c *urfave.Context) error {
	var done consumerservice.QuotaReset
	r := command.Request{Endpoint: consumerservice.ResetConsumer.For(c.Args().First()), Waits: true, Check: "agent consumers usage"}
	if err := s.Change(c.Context, r, struct{}{}, &done); err != nil {
		return err
	}
	if err := command.PrintOne(s.Out, done, done.Name, command.PrintNothing); err != nil {
		return err
	}
	a := done.Applied
	defer s.SayUnreachable(a.Unreachable)
	if a.Nodes < a.Of {
		return &command.Failure{
			Code: command.ExitWait, Outcome: command.Written, Next: "agent members", Awaited: a.Missing,
			Problem: fmt.Sprintf("the quotas of %s are reset on %d/%d nodes; not yet: %s", done.Name, a.Nodes, a.Of, strings.Join(a.Missing, ", ")),
		}
	}
	s.Say("the quotas of %s are reset on %d/%d nodes, which forgives %s", done.Name, a.Nodes, a.Of, command.Plural(int(done.Forgiven), "request"))
	return nil
}

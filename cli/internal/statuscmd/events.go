package statuscmd

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"grapevine/agent/api"
	"grapevine/agent/events"
	"grapevine/agent/operation/endpoint"
	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/userinput"
	"grapevine/internal/base/xslices"
)

var Events = command.Command{
	Name: "events", OnNode: true, Usage: "list failures and recoveries of destinations, nodes and certificates",
	Description: "A problem causes one event when it begins and one when it ends, however many nodes see it. The oldest event is first.\n" +
		"The kinds begin with destination, route, breaker, discovery, controller, node, quorum, certificate, maintenance,\n" +
		"canary, change or quota.\n" +
		"The key gateway/config/events defines webhooks that receive the events.",
	Flags: []command.Flag{
		{Name: "watch", Aliases: []string{"w"}, Usage: "also print new events, until you interrupt it"},
		{Name: "open", Usage: "list only the problems that still last"},
		{Name: "kind", Repeated: true, Usage: "list only events of `KIND`, such as node or node.failed; may be repeated"},
		{Name: "since", Usage: "list only the events of the last `DURATION`, such as 2h"},
		{Name: "test", Usage: "list nothing, but send a test event to `WEBHOOK`"},
	},
	Run: runEvents,
}

func runEvents(s *command.Session) error {
	if s.IsSet("test") {
		return testWebhook(s)
	}
	filter, err := readEventFilter(s)
	if err != nil {
		return err
	}
	list, err := fetchEvents(s, "")
	if err != nil {
		return err
	}
	if s.Bool("watch") {
		return watchEvents(s, filter, list)
	}
	selected, none := filter.apply(list), "no events"
	if filter.open {
		none = "no open problems"
	}
	defer sayUndelivered(s, selected)
	return command.PrintNamedTable(s, selected, func(e events.Event) string { return e.ID }, eventTable(selected), none)
}

// fetchEvents gets the events. If known is the current version, it waits for a change or for the timeout.
func fetchEvents(s *command.Session, known string) (list events.EventList, err error) {
	r := command.Request{Endpoint: endpoint.ListEvents, Bounded: true, Next: "agent members"}
	if known != "" {
		r.Query, r.Waits = url.Values{"version": {known}}, true
	}
	err = s.Fetch(r, &list)
	return list, err
}

// eventFilter selects events by the flags of the command.
type eventFilter struct {
	kinds []string
	since time.Time
	open  bool
}

func readEventFilter(s *command.Session) (eventFilter, error) {
	f := eventFilter{open: s.Bool("open")}
	for _, list := range s.StringSlice("kind") {
		f.kinds = append(f.kinds, strings.Split(list, ",")...)
	}
	for _, kind := range f.kinds {
		if known := events.Selectors(); !slices.Contains(known, kind) {
			return f, command.UsageError("--kind %q: unknown%s; there are %s", kind, spec.DidYouMean(kind, slices.Values(known)), strings.Join(known, ", "))
		}
	}
	if s.IsSet("since") {
		ago, err := time.ParseDuration(s.String("since"))
		if err != nil || ago < 0 {
			return f, command.UsageError("--since %q: not a duration, like 30m or 2h%s", s.String("since"), userinput.DaysHint(s.String("since")))
		}
		f.since = time.Now().Add(-ago)
	}
	return f, nil
}

func (f eventFilter) apply(list events.EventList) []events.Event {
	return xslices.Without(list.Events, func(e events.Event) bool {
		return !e.Kind.Matches(f.kinds) || e.Time.Before(f.since) || f.open && !slices.Contains(list.Open, e.ID)
	})
}

func eventTable(list []events.Event) command.Table {
	t := command.NewTable("TIME", "KIND", "MESSAGE")
	for _, e := range list {
		kind := fmt.Sprintf("%-*s", len(events.MaintenanceForgotten), e.Kind) // the longest kind, so that later rows of --watch are aligned
		t.Add(e.Time.Local().Format(time.DateTime), kind, e.Text)
		if e.IsBad() {
			t.Bad = append(t.Bad, kind)
		} else {
			t.Good = append(t.Good, kind)
		}
	}
	return t
}

// sayUndelivered prints a notice for each webhook that has not accepted some of the events.
func sayUndelivered(s *command.Session, list []events.Event) {
	counts, reasons := map[string]int{}, map[string]string{}
	for _, e := range list {
		for name, d := range e.Deliveries {
			if d.State != events.Sent {
				counts[name]++
			}
			if d.Error != "" {
				reasons[name] = d.Error
			}
		}
	}
	for name, reason := range xslices.ByKey(reasons) {
		s.Say("notice: webhook %s has not received %s: %s", name, command.Plural(counts[name], "event"), reason)
	}
}

// watchEvents prints the events in list, and then new ones until ctx is done.
func watchEvents(s *command.Session, filter eventFilter, list events.EventList) (err error) {
	// Ids are compared instead of times, because older events can appear at the end of a partition.
	for seen := map[string]bool{}; err == nil; list, err = nextEvents(s, list.Version) {
		for _, e := range filter.apply(list) {
			if seen[e.ID] {
				continue
			}
			if err := printEvent(s, e); err != nil {
				return err
			}
		}
		for _, e := range list.Events {
			seen[e.ID] = true
		}
		filter = eventFilter{kinds: filter.kinds} // --since and --open apply to past events
	}
	return err
}

// nextEvents waits for the next version of the list. It tries again while the agent can't be reached.
func nextEvents(s *command.Session, known string) (events.EventList, error) {
	backoff := sleep.Backoff{Least: command.FirstPause, Most: command.LongestPause}
	for first := true; ; first = false {
		list, err := fetchEvents(s, known)
		if !command.IsTemporary(err) {
			return list, err
		}
		if first {
			s.Say("%v; reconnecting", err)
		}
		if backoff.Wait(s.Context) != nil {
			return list, context.Cause(s.Context)
		}
	}
}

func printEvent(s *command.Session, e events.Event) error {
	if s.Out.Format != command.FormatTable {
		return s.Out.Next(e, e.ID)
	}
	t := eventTable([]events.Event{e})
	t.Head = nil
	return t.Write(s.Out.Writer, s.Out.Style)
}

func testWebhook(s *command.Session) error {
	for _, flag := range []string{"watch", "open", "kind", "since"} {
		if s.IsSet(flag) {
			return command.UsageError("--test and --%s can't be used together", flag)
		}
	}
	const next = "agent config get gateway/config/events"
	name := s.String("test")
	var result api.WebhookTestResult
	if err := s.Change(command.Request{Endpoint: endpoint.TestWebhook, Next: next, Check: next}, api.WebhookTest{Webhook: name}, &result); err != nil {
		return err
	}
	if result.Error != "" {
		return command.Failed("webhook %s: node %s can't send to it: %s", name, result.Node, result.Error).Try(next)
	}
	s.Say("webhook %s has accepted a test event", name)
	return s.PrintResult(result, result.ID)
}

package configcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"grapevine/agent/api"
	"grapevine/agent/operation/endpoint"
	"grapevine/cli/internal/command"
	"grapevine/gateway/analysis/replay"
	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
)

var Plan = command.Command{
	Name: "plan", OnNode: true, Usage: "show what configuration files would do to recent requests",
	Description: "Checks the files like agent config apply, and replays the node's sample of recent requests against them. Prints the\n" +
		"requests that would find no route, receive another response, or go elsewhere. Nothing is written, and no backend receives a\n" +
		"request. Exits with 0 if no sampled request is affected, with 1 if some are, and with 2 or more after an error.",
	Flags: filesFlags, Run: runConfigPlan,
}

func runConfigPlan(s *command.Session) error {
	report, err := planFiles(s)
	if err != nil {
		return comparisonFailure(err)
	}
	var examples []string
	for _, e := range report.Effects {
		examples = append(examples, e.Examples...)
	}
	if err := command.PrintSummary(s.Out, report, examples, func(w io.Writer) error { return writeEffects(w, report.Effects, s.Out.Style) }); err != nil {
		return err
	}
	sayCoverage(s, report)
	if report.Affected > 0 {
		return command.SilentExit(command.ExitFailure)
	}
	return nil
}

// planFiles asks the agent what the files from the flag --file would do.
func planFiles(s *command.Session) (report replay.Report, err error) {
	file, found, err := diffFiles(s)
	if err != nil {
		return report, err
	}
	s.Say("%s", cmp.Or(summary(found), "no differences"))
	t, err := transaction(found)
	if err != nil {
		return report, err
	}
	err = s.Change(command.Request{Endpoint: endpoint.Plan, ReadOnly: true}, api.PlanRequest{Operations: t.Then}, &report)
	if faults, is := errors.AsType[spec.Faults](err); is {
		f := *command.AsFailure(err)
		f.Problem, f.Details = command.FaultLines("", located(file, faults))
		return report, &f
	}
	hideVariables(report.Effects, s.Variables)
	return report, err
}

// hideVariables replaces the values of the files' variables, which may be secret, in the texts of effects.
func hideVariables(effects []replay.Effect, hide *strings.Replacer) {
	for i := range effects {
		e := &effects[i]
		for _, text := range []*string{&e.Before.Target, &e.Before.Path, &e.After.Target, &e.After.Path} {
			*text = hide.Replace(*text)
		}
		for j, example := range e.Examples {
			e.Examples[j] = hide.Replace(example)
		}
	}
}

// sayCoverage prints how many sampled requests were replayed and affected, and what none of them has tested.
func sayCoverage(s *command.Session, report replay.Report) {
	if len(report.Untested) > 0 {
		s.Say("notice: not tested by any sampled request: %s", escape.CutList(report.Untested, 10))
	}
	if report.Replayed == 0 {
		s.Say("notice: this node has no recent requests; choose a node with traffic with --node")
		return
	}
	s.Say("%d of %s affected; the oldest arrived %s ago", report.Affected, command.Plural(report.Replayed, "sampled request"), command.Age(report.Since, time.Now()))
}

// effectHeadings has the words for each kind of effect. They follow a count, as in "3 requests would find no route".
var effectHeadings = map[string]string{
	replay.NoRoute:  "would find no route",
	replay.Response: "would get another response",
	replay.Rerouted: "would go elsewhere",
	replay.Settings: "would be served with other settings",
	replay.Unknown:  "can't be decided: a condition needs a value that is not sampled; try agent routes explain on a test node",
}

func writeEffects(w io.Writer, effects []replay.Effect, s command.Style) error {
	var b strings.Builder
	for i, e := range effects {
		heading := command.Plural(e.Requests, "request") + " " + effectHeadings[e.Kind]
		if e.Kind == replay.NoRoute {
			heading = s.Bad(heading)
		}
		fmt.Fprintf(&b, "%s%s\n", command.When(i > 0, "\n"), heading)
		row := func(name string, texts ...string) {
			for _, text := range texts {
				fmt.Fprintf(&b, "  %-8s %s\n", name, command.Printable(text))
			}
		}
		row("example", e.Examples...)
		if e.Kind != replay.Unknown && e.Before != e.After {
			withPath := e.Before.Path != e.After.Path && e.Before.Path != "" && e.After.Path != ""
			row("before", describeOutcome(e.Before, withPath))
			row("after", describeOutcome(e.After, withPath))
		}
		row("changed", e.Fields...)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// describeOutcome returns one line about what happens to a request: its route, and its target or response. withPath adds the path
// that is forwarded.
func describeOutcome(o replay.Outcome, withPath bool) string {
	text := o.Target + command.When(withPath, ", path "+o.Path)
	if status := fmt.Sprint(o.Status); o.Code != "" {
		text = status + " " + o.Code
	} else if o.Status != 0 && !strings.HasSuffix(text, " "+status) {
		text += ", status " + status
	}
	return command.When(o.Route != "", "route "+o.Route+": ") + text + command.When(o.Credentials, ", needs credentials")
}

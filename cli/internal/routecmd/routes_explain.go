package routecmd

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"grapevine/agent/api"
	"grapevine/agent/operation/endpoint"
	"grapevine/agent/service/tailservice"
	"grapevine/agent/stats"
	"grapevine/cli/internal/command"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/gateway/telemetry/tail"
	"grapevine/gateway/upstream"
)

// RoutesExplain is the command "agent routes explain".
var RoutesExplain = command.Command{
	Name: "explain", Usage: "explain which route receives a request, and why", ArgsUsage: "[METHOD] URL",
	Description: "Nothing is sent to a backend. URL is absolute, or a path for any host, and METHOD is GET unless it is given.\n" +
		"As with curl, a URL without a scheme is http, and ws:// or wss:// asks for a WebSocket.\n" +
		"Prints the status that a client would receive now, the reason and the setting that governs an error. Then follow\n" +
		"the routes in the order in which they are tried, and what a backend would receive. For a 404, it names the nearest routes.\n" +
		"Exits with 4 if no route matches, unless the gateway responds itself, such as to health probes.",
	Flags: []command.Flag{
		{Name: "header", Repeated: true, Aliases: []string{"H"}, Usage: "a header `LINE` of the request, as 'Name: value'; may be repeated"},
		{Name: "listener", Usage: "`NAME` of the listener that receives the request (default: http or https, as in the URL)"},
		{Name: "client", Usage: "IP `ADDRESS` of the client; without it, conditions on clients don't hold, and limits for each client are not included"},
	},
	Run: runRoutesExplain,
}

func runRoutesExplain(s *command.Session) error {
	var e gateway.Explanation
	if err := s.Fetch(explainRequest(s), &e); err != nil {
		return err
	}
	if s.Out.Format != command.FormatName || e.Route != "" {
		err := command.PrintOne(s.Out, e, e.Route, func(w io.Writer) error { return writeExplanation(w, e, s.Out.Style) })
		if err != nil {
			return err
		}
	}
	if s.Out.Format == command.FormatTable && e.Forward != nil && e.Status == 0 && e.Recent == nil {
		sayLastFailure(s, e.Route)
	}
	if s.Out.Format == command.FormatTable && !s.IsSet("listener") {
		sayListener(s, s.Args().Get(s.NArg()-1))
	}
	if e.Route == "" && e.AnsweredBy == "" {
		problem := "no route matches"
		if e.Status == http.StatusBadRequest {
			problem = "it is rejected before it reaches a route"
		} else if id := e.DisabledRoute(); id != "" {
			problem = "route " + id + " is disabled"
		}
		return command.Fail(command.ExitNotFound, "%s %s: %s", e.Method, e.Host+e.Path, problem)
	}
	return nil
}

// sayListener prints a notice if the port of the URL target belongs to a listener other than the default ones. The command doesn't
// choose that listener by itself, because clients may reach the node through another port.
func sayListener(s *command.Session, target string) {
	var status api.Status
	if !strings.HasPrefix(target, "/") && !strings.Contains(target, "://") {
		target = "http://" + target
	}
	u, err := url.Parse(target)
	if err != nil || u.Port() == "" || s.Get(endpoint.Status, &status) != nil {
		return
	}
	for text, address := range status.Listeners {
		var name spec.ListenerName
		if name.UnmarshalText([]byte(text)) == nil && !name.IsDefault() && strings.HasSuffix(address, ":"+u.Port()) {
			s.Say("notice: this is for the default listeners, but port %s belongs to the listener %s; add --listener %[2]s", u.Port(), name)
		}
	}
}

// sayLastFailure prints a notice if a request of the route has failed with a 5xx status on any node in the last minute. The
// explanation may lack that failure, because it has only what one node has seen.
func sayLastFailure(s *command.Session, route string) {
	var report tail.Report
	r := command.Request{Endpoint: tailservice.Failures, Query: url.Values{"route": {route}, "status": {"5xx"}, "limit": {"1"}}}
	if s.Fetch(r, &report) != nil || len(report.Requests) == 0 {
		return
	}
	if last := report.Requests[0]; time.Since(last.At) < time.Minute {
		s.Say("notice: a request of this route failed on node %s %s ago with %d: %s; see agent tail --recent --route %s",
			last.Node, command.Age(last.At, time.Now()), last.Status, command.RecordProblem(last), route)
	}
}

func explainRequest(s *command.Session) command.Request {
	words := s.Args().Slice()
	query := url.Values{"url": words[len(words)-1:]}
	if len(words) == 2 {
		query.Set("method", words[0])
	}
	query["header"] = s.StringSlice("header")
	if s.IsSet("listener") {
		query.Set("listener", s.String("listener"))
	}
	if s.IsSet("client") {
		query.Set("client", s.String("client"))
	}
	return command.Request{Endpoint: endpoint.ExplainRoutes, Query: query, Next: "agent routes explain --help"}
}

// writeExplanation prints which route matches, the routes that were tried, and the forwarded request.
func writeExplanation(w io.Writer, e gateway.Explanation, style command.Style) error {
	b := command.Text{Style: style}
	writeDecision(&b, e)
	writeState(&b, e)
	writeCustomSteps(&b, e)
	b.Table(candidateTable(e.Candidates))
	b.Table(nearTable(e.Near))
	if e.Forward != nil {
		b.WriteByte('\n')
		writeForward(&b, *e.Forward, e.Status != 0)
	}
	_, err := b.WriteTo(w)
	return err
}

// writeDecision prints the first lines of an explanation: what a client would receive and why, and which route gets the request.
func writeDecision(b *command.Text, e gateway.Explanation) {
	host := "any host"
	if e.Host != "" {
		host = "host " + e.Host
	}
	b.Line("%s: %s", outcome(e), e.Detail)
	if e.Setting != "" {
		b.Line("setting: %s", e.Setting)
	}
	b.Line("%s %s, %s: %s", e.Method, e.Path, host, taker(e))
	if e.Closed != "" {
		b.Line("closed: %s", e.Closed)
	}
	if e.Canary != "" {
		b.Line("canary: %s", e.Canary)
	}
	if r := e.Recent; r != nil {
		b.Line("such a request failed %s ago with %d: %s", command.Age(r.At, time.Now()), r.Status, command.RecordProblem(r))
		if r.Setting != "" {
			b.Line("setting: %s", r.Setting)
		}
	}
	if e.Match != "" && e.Match != e.Path {
		b.Line("matched as %s", e.Match)
	}
}

// writeCustomSteps prints for each custom step whether the request reaches it, and whether the step refuses the request.
func writeCustomSteps(b *command.Text, e gateway.Explanation) {
	for _, s := range e.Steps {
		result := "reached"
		if s.Refuses {
			result = "refused"
		}
		if s.Custom {
			b.Line("%s", strings.TrimSuffix("step "+s.Name+": "+result+"; "+s.Note, "; "))
		}
	}
	for _, name := range e.UnreachedSteps {
		b.Line("step %s: not reached", name)
	}
}

// outcome returns what a client would receive.
func outcome(e gateway.Explanation) string {
	switch {
	case e.Status != 0:
		return strings.TrimSpace(fmt.Sprint(e.Status, " ", e.Code))
	case e.Forward != nil:
		return "forwarded"
	}
	return "answered"
}

// taker describes who handles the request: the gateway itself, a route, or no route.
func taker(e gateway.Explanation) string {
	switch {
	case e.AnsweredBy != "":
		return "answered by the gateway (" + e.AnsweredBy + ")"
	case e.Route == "":
		return "taken by no route"
	}
	return "taken by route " + e.Route + command.When(e.ManagedBy != "", fmt.Sprintf(" of %q", e.ManagedBy))
}

func candidateTable(candidates []gateway.Candidate) command.Table {
	t := command.Table{
		Head: []string{"#", "ID", "ORDER", "HOST", "PATH", "SOURCE", "STATE", "WHY"},
		Good: []string{"taken"}, Bad: []string{"failed"}, Faint: []string{"later", gateway.StateDisabled},
	}
	for i, c := range candidates {
		t.Add(
			fmt.Sprint(i+1), c.ID, fmt.Sprint(c.Order), cmp.Or(c.Host, "-"), c.Path, cmp.Or(c.ManagedBy, c.Source), c.State, c.Why,
		)
	}
	return t
}

// nearTable returns the table of the routes that almost match the request.
func nearTable(routes []gateway.NearRoute) command.Table {
	t := command.NewTable("NEAREST ROUTE", "WHY IT DOES NOT MATCH")
	for _, r := range routes {
		t.Add(r.Route, r.Reason)
	}
	return t
}

// writeForward prints the request as a backend would receive it, the settings of its cluster, and the destinations.
func writeForward(b *command.Text, f upstream.Forward, isRefused bool) {
	var facts command.Table
	facts.Add(cmp.Or(command.When(isRefused, "if accepted"), "forwarded"), f.Method+" "+f.Target)
	facts.Add("host", cmp.Or(f.Host, "-"))
	for i, field := range f.Fields {
		facts.Add(command.When(i == 0, "fields"), field)
	}
	cluster := f.Cluster + ", " + f.Balancing
	if f.Panic {
		cluster += ", in panic: all destinations get requests"
	}
	facts.Add("cluster", cluster)
	facts.AddFacts("version", f.Version)
	if f.Endpoint != nil {
		facts.Add("endpoint", endpointLine(*f.Endpoint))
	}
	if f.Adaptive != nil {
		facts.Add("concurrency", adaptiveLine(*f.Adaptive))
	}
	if f.Breaker != nil {
		facts.Add("breaker", breakerLine(*f.Breaker))
	}
	if f.Retry != nil {
		facts.Add("retry", retryLine(*f.Retry))
	}
	_ = facts.Write(b, command.Style{})
	t := command.NewTable("DESTINATION", "WEIGHT", "IN FLIGHT", "HEALTH", "USE")
	for _, d := range f.Destinations {
		use := d.Use
		if d.Address == f.Chosen {
			use = "next"
		}
		t.Add(d.Address, fmt.Sprint(d.Weight), fmt.Sprint(d.InFlight), healthOf(d), use)
	}
	b.Table(t)
}

func endpointLine(e upstream.ForwardEndpoint) string {
	parts := []string{e.Name}
	if e.TimeoutMs > 0 {
		parts = append(parts, fmt.Sprint("timeout ", time.Duration(e.TimeoutMs)*time.Millisecond))
	}
	if e.RequireAuth {
		parts = append(parts, "needs a token")
	}
	for _, claim := range e.Claims {
		parts = append(parts, strings.TrimSuffix("claim "+claim.Type+"="+claim.Value+strings.Join(claim.AllowedValues, " or "), "="))
	}
	return strings.Join(parts, ", ")
}

func retryLine(r upstream.ForwardRetry) string {
	if r.Attempts == 0 {
		return "none, from " + r.Origin
	}
	const format = "up to %s of %s, after %s; from %s"
	return fmt.Sprintf(format, command.Plural(r.Attempts, "more attempt"), strings.Join(r.Methods, ", "), strings.Join(r.On, ", "), r.Origin)
}

func breakerLine(k upstream.ForwardBreaker) string {
	line := fmt.Sprintf("%s, %d of %s failed", k.State, k.Failures, command.Plural(k.Successes+k.Failures, "call"))
	if k.OpenForMs > 0 {
		line += ", open for another " + command.FormatMillis(k.OpenForMs)
	}
	if hint := breakerHint(&k); hint != "" {
		line += "; " + hint
	}
	return line
}

// healthOf describes the health of a destination, with its version, its region and the reason for its state.
func healthOf(d upstream.ForwardDestination) string {
	text := stats.ConditionOf(d, nil)
	if d.Version != "" {
		text += ", version " + d.Version
	}
	if d.Region != "" {
		text += ", in " + d.Region
	}
	if why := whyOf(d); why != "" {
		text += ": " + why
	}
	return text
}

// writeState prints how the current state of the node affects the request: maintenance, limits and splits.
func writeState(b *command.Text, e gateway.Explanation) {
	for _, row := range MaintenanceRows(e.Maintenance, time.Now()) {
		b.Line("%s of %s", row[0], row[1])
	}
	for _, step := range e.Steps {
		if step.Note != "" && (step.Name != "cache" || step.Custom) { // the detail has the note of the cache
			b.Line("%s: %s", step.Name, step.Note)
		}
	}
	t := command.NewTable("SPLIT", "WEIGHT", "CHOICE")
	for _, part := range e.Split {
		var notes []string
		if part.Chosen {
			notes = append(notes, "chosen")
		}
		if part.Conditional {
			notes = append(notes, "by header or cookie")
		}
		if part.Code != "" {
			notes = append(notes, "fails with "+part.Code)
		}
		if part.Maintenance {
			notes = append(notes, "under maintenance")
		}
		t.Add(part.Cluster, fmt.Sprint(part.Weight), cmp.Or(strings.Join(notes, ", "), "-"))
	}
	b.Table(t)
}

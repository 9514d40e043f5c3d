package command

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"grapevine/agent/operation"
	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/kv"
)

// WriteFlags are the flags of all commands that write. A command with --dry-run is treated as one that
// writes.
var WriteFlags = []Flag{
	{Name: "dry-run", Usage: "validate only, including --cas; write nothing"},
	{Name: "cas", Usage: "only if the key still has revision `REV`; 0: only if it doesn't exist"},
	WaitFlag,
}

var DryRunFlag = Flag{Name: "dry-run", Usage: "validate only; write nothing"}

var MessageFlag = Flag{Name: "message", Aliases: []string{"m"}, Usage: "reason of the change, a `TEXT` for the history"}

// AcceptFlag is for the commands that can write routes. They pass it on with Session.AddAccepted.
var AcceptFlag = Flag{Name: "accept", Repeated: true, Usage: "write despite the finding `CODE:KEY`, which opens protected requests"}

var WaitFlag = waitFlag("local")

// WaitForAllFlag is WaitFlag for commands that wait for all nodes by default.
var WaitForAllFlag = waitFlag("all")

func waitFlag(byDefault string) Flag {
	return Flag{
		Name: "wait", Value: byDefault,
		Usage: "wait until `WHERE` serves the change: none, local (this node), 50% or all of the live nodes",
	}
}

// WriteRequest returns the request for a write to an endpoint, with the parameters for the flags --wait, --dry-run and --message.
// check and next become Request.Check and Request.Next.
func (s *Session) WriteRequest(e operation.Endpoint, check, next string) Request {
	r := Request{
		Endpoint: e, Query: url.Values{"wait": {s.Share.String()}}, Header: http.Header{},
		Check: check, Next: next, Bounded: true, Waits: s.Share != operation.Nobody,
	}
	if s.Bool("dry-run") {
		r.Query.Set("dryRun", "1")
	}
	s.AddFlags(r.Query, "message")
	return r
}

// AddFlags copies flags to the parameters of the same names, unless they are empty.
func (s *Session) AddFlags(query url.Values, names ...string) {
	for _, name := range names {
		if value := s.String(name); value != "" {
			query.Set(name, value)
		}
	}
}

// AddAccepted copies the findings of AcceptFlag to the query of a write.
func (s *Session) AddAccepted(query url.Values) {
	if s.IsSet(AcceptFlag.Name) {
		query.Set(operation.AcceptParam.Name, strings.Join(s.StringSlice(AcceptFlag.Name), ","))
	}
}

// WriteTo returns the request for a write of one key. It applies the same flags as WriteRequest, and also --cas.
func (s *Session) WriteTo(e operation.Endpoint, key string) (Request, error) {
	r := s.WriteRequest(e.For(key), "", "agent config list --long "+key)
	r.Key = key
	err := CheckKey(key)
	if cas := s.String("cas"); err == nil && cas != "" {
		err = Compare(r.Header, cas)
	}
	return r, err
}

// Compare adds the condition of --cas to a write.
func Compare(h http.Header, cas string) error {
	if cas == "0" {
		h.Set("If-None-Match", "*")
		return nil
	}
	if _, err := kv.ParseRev(cas, 0); err != nil {
		return UsageError("--cas: %v", err)
	}
	h.Set("If-Match", strconv.Quote(cas))
	return nil
}

// Receipt prints the revision of a write, and which nodes serve it. It returns an error if fewer nodes have applied the write than
// --wait asks for. The write is committed even then.
func (s *Session) Receipt(rev string, applied operation.Applied) error {
	defer s.SayUnreachable(applied.Unreachable)
	share := s.Share
	number, nodes := ShortRev(rev), fmt.Sprintf("%d/%d nodes", applied.Nodes, applied.Of)
	switch {
	case share == operation.Nobody:
		s.Say("revision %s, committed", number)
	case share == operation.Local && applied.Nodes == 0:
		return &Failure{
			Code: ExitWait, Outcome: Written, Next: "agent status",
			Problem: fmt.Sprintf("revision %s: not %s %s in time", number, appliedVerb(applied), s.AgentAddress()),
		}
	case applied.Nodes < share.Of(applied.Of):
		return NotYet(applied.Missing, "revision %s, applied by %s after %s; not yet: %s",
			number, nodes, FormatMillis(applied.Ms), cmp.Or(strings.Join(applied.Missing, ", "), "unknown"))
	case share == operation.Local && applied.NoGateway:
		s.Say("revision %s, stored by %s in %s; it runs no gateway, and other nodes serve the change", number, s.AgentAddress(), FormatMillis(applied.Ms))
	case share == operation.Local || applied.Of == 1 && !applied.NoGateway:
		s.Say("revision %s, live on %s in %s", number, s.AgentAddress(), FormatMillis(applied.Ms))
	default:
		s.Say("revision %s, applied by %s in %s (slowest: %s)", number, nodes, FormatMillis(applied.Ms), cmp.Or(applied.Slowest, "unknown"))
	}
	return nil
}

// SayUnreachable names the nodes that a command has not waited for, if there are any.
func (s *Session) SayUnreachable(names []string) {
	if len(names) > 0 {
		s.Say("not confirmed by nodes that can't be reached: %s", someNames(names))
	}
}

func someNames(names []string) string { return escape.CutList(names, 10) }

// appliedVerb returns the verb for a change on the node that responds: a node without a gateway only stores it.
func appliedVerb(applied operation.Applied) string {
	if applied.NoGateway {
		return "stored by"
	}
	return "live on"
}

// AgentAddress returns how messages refer to the node that the command talks to: its name, or "this node".
func (s *Session) AgentAddress() string { return cmp.Or(s.Agent.node, s.Agent.passedTo(), "this node") }

// SayNotices prints the notices of a write, except for the notices that a preview has already shown.
func (s *Session) SayNotices(faults []spec.Fault) {
	for _, fault := range faults {
		if !slices.Contains(s.Previewed, fault) {
			s.Say("notice: %s", s.Masked(fault).Error())
		}
	}
}

// Package configcmd has the commands that read and change the store: config, canary, snapshot and reload.
package configcmd

import (
	"encoding/json"
	"fmt"
	"io"

	"grapevine/agent/api"
	"grapevine/cli/internal/command"
)

var Get = command.Command{
	Name: "get", OnNode: true, Usage: "print one value", ArgsUsage: "KEY",
	Description: "JSON is indented. Other values are printed unchanged.",
	Flags: []command.Flag{
		{Name: "at", Usage: "the value at revision `REV`"},
		command.ConsistencyFlag,
		{Name: "detail", Usage: "also print revisions, author, time and reason"},
	},
	Run: runConfigGet,
}

func runConfigGet(s *command.Session) error {
	key := s.Arg()
	if err := command.CheckKey(key); err != nil {
		return err
	}
	r := command.DetailRequest(key)
	r.Next = "agent config list"
	if err := r.SetConsistency(s); err != nil {
		return err
	}
	s.AddFlags(r.Query, "at")
	var e api.Envelope
	if err := s.Fetch(r, &e); err != nil {
		return err
	}
	if s.Bool("detail") {
		return command.PrintOne(s.Out, e, e.Key, func(w io.Writer) error { return writeDetail(w, e) })
	}
	return command.PrintOne(s.Out, e.Value, e.Key, func(w io.Writer) error { return writeValue(w, e) })
}

// writeValue indents JSON and prints other values unchanged.
func writeValue(w io.Writer, e api.Envelope) error {
	value, err := command.StoredBytes(e.Value, e.Encoding)
	if e.Encoding == "" {
		value, err = command.EncodeJSON(json.RawMessage(value), "  ")
	}
	return command.Output{Writer: w}.Write(value, err)
}

func writeDetail(w io.Writer, e api.Envelope) error {
	facts := command.Table{Rows: [][]string{
		{"key", e.Key},
		{"class", e.Class},
		{"revision", command.ShortRev(e.ModRev)},
		{"created", "at revision " + command.ShortRev(e.CreateRev)},
		{"version", fmt.Sprint(e.Version)},
		{"by", e.By},
	}}
	facts.AddFacts("node", e.Node)
	facts.Add("at", command.Clock(e.At))
	if o := e.Owner; o != nil {
		facts.Add("owner", fmt.Sprintf("node %s, incarnation %d, change %d%s%s",
			o.Node, o.Incarnation, o.Seq, command.When(o.Draining, ", draining"), command.When(o.Orphaned, ", not reachable from here")))
	}
	facts.AddFacts("message", e.Reason)
	if err := facts.Write(w, command.Style{}); err != nil {
		return err
	}
	fmt.Fprintln(w)
	return writeValue(w, e)
}

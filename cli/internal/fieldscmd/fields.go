// Package fieldscmd has the command agent config fields, and completes fields for shells.
package fieldscmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
	"grapevine/gateway/spec/fieldguide"
)

var Fields = command.Command{
	Name: "fields", Usage: "describe the fields of values, or search them, everyday tasks and commands", ArgsUsage: "[WORD...]",
	Description: "Without a word, it lists the kinds of keys. A kind, such as routes, lists its fields. A field, such as routes.retry,\n" +
		"is described with the fields in it and an example. The word tasks lists everyday tasks with their commands. Other\n" +
		"words are searched for, and may come from nginx, Traefik, Caddy or HAProxy. It needs no node.",
	Flags: []command.Flag{{Name: "schema", Usage: "print the JSON Schema of configuration files, for editors"}},
	Run:   run,
}

// assumptions is printed below examples.
const assumptions = "The examples change a route shop with path=/shop/{**rest}. Its cluster is gateway/clusters/shop if it has\n" +
	"backends, and otherwise the one in its field cluster."

// answer is the output of the command. The names of its fields begin with their kind.
type answer struct {
	Kinds    []fieldguide.Kind  `json:"kinds,omitempty"`
	Fields   []fieldguide.Field `json:"fields,omitempty"`
	Examples []example          `json:"examples,omitempty"`
}

type example struct {
	Task     string   `json:"task,omitzero"`
	Commands []string `json:"commands"`
	Note     string   `json:"note,omitzero"`
}

func exampleOf(t fieldguide.Task) example { return example{t.Title, t.Commands(), t.Note} }

func run(s *command.Session) error {
	query := strings.TrimSpace(strings.Join(s.Args().Slice(), " "))
	if s.Bool("schema") {
		if query != "" {
			return command.UsageError("config fields: --schema prints all fields, and takes no words")
		}
		return s.Out.Write(spec.Schema(), nil)
	}
	const maxQuery = 200
	if len(query) > maxQuery {
		return command.UsageError("config fields: the words have more than %d bytes", maxQuery)
	}
	a, found := lookUp(query)
	if !found {
		a = search(query, s.Commands)
	}
	names := a.names()
	if len(names) == 0 {
		return command.Fail(command.ExitNotFound, "no field, task or command matches %q%s", query, similarWords(query)).Try("agent config fields tasks")
	}
	return command.PrintSummary(s.Out, a, names, func(w io.Writer) error {
		var text command.Text
		switch {
		case len(a.Kinds) > 0:
			a.writeOverview(&text)
		case found:
			a.writeFields(&text)
			a.writeExamples(&text)
		default:
			a.writeExamples(&text)
			a.writeFields(&text)
		}
		_, err := io.WriteString(w, strings.TrimSpace(text.String())+"\n")
		return err
	})
}

func (a answer) names() (names []string) {
	for _, k := range a.Kinds {
		names = append(names, k.Name)
	}
	for _, f := range a.Fields {
		names = append(names, f.Name)
	}
	if names == nil {
		for _, e := range a.Examples {
			names = append(names, e.Task)
		}
	}
	return names
}

// writeOverview writes the kinds, and one row for each field.
func (a answer) writeOverview(text *command.Text) {
	kinds := command.NewTable("KIND", "KEY", "MEANING")
	for _, k := range a.Kinds {
		kinds.Add(k.Name, strings.Join(k.Keys, ", "), k.Meaning)
	}
	text.Table(kinds)
	topic := "-"
	for _, f := range a.Fields {
		if f.Topic != topic {
			topic = f.Topic
			text.Line("\n%s:", cmp.Or(topic, "Fields"))
		}
		summary, _, _ := strings.Cut(f.Meaning, ";")
		text.Wrap(fmt.Sprintf("  %-22s", strings.TrimPrefix(f.Name, a.Kinds[0].Name+".")), summary)
	}
	a.writeExamples(text)
	text.Line("\nFor details, name a kind or a field: agent config fields routes.retry\n" +
		"To search, use any other words:      agent config fields strip prefix\n" +
		"To list everyday tasks:              agent config fields tasks")
}

func (a answer) writeFields(text *command.Text) {
	for _, f := range a.Fields {
		text.Line("")
		text.Wrap(f.Name+" ", "("+f.Form+command.When(f.Default != "", "; default: "+f.Default)+")")
		text.Wrap(" ", f.Meaning)
	}
}

func (a answer) writeExamples(text *command.Text) {
	usesShop := false
	for _, e := range a.Examples {
		text.Line("\nExample%s:", command.When(e.Task != "", " to "+e.Task))
		for _, line := range e.Commands {
			text.Line("  %s", line)
			usesShop = usesShop || strings.Contains(line, "s/shop")
		}
		if e.Note != "" {
			text.Line("%s", e.Note)
		}
	}
	if usesShop {
		text.Line("\n" + assumptions)
	}
}

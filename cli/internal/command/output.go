package command

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
)

const (
	FormatTable = "table" // for people; the other formats are for programs, and stable
	FormatJSON  = "json"
	FormatYAML  = "yaml"
	formatJSONL = "jsonl" // one compact JSON value per line
	FormatName  = "name"  // only the names, one per line
)

var Formats = []string{FormatTable, FormatJSON, FormatYAML, formatJSONL, FormatName}

// Output is the destination and format of a command's data.
type Output struct {
	Writer io.Writer
	Format string
	Style  Style
}

// PrintList prints items in the selected format: as one JSON or YAML array, or one by one. name returns the text
// of an item for the format name, and people prints the table.
func PrintList[T any](o Output, items []T, name func(T) string, people func(io.Writer) error) error {
	switch o.Format {
	case FormatTable:
		return people(o.Writer)
	case FormatJSON, FormatYAML:
		return o.Document(append([]T{}, items...)) // never null
	}
	for _, item := range items {
		if err := o.line(item, name(item)); err != nil {
			return err
		}
	}
	return nil
}

// PrintTable is PrintNamedTable for a table with one row for each item, which begins with its name.
func PrintTable[T any](s *Session, items []T, t Table, none string) error {
	if s.Out.Format == FormatName {
		return PrintList(s.Out, t.Rows, func(row []string) string { return row[0] }, nil)
	}
	return PrintNamedTable(s, items, func(T) string { return "" }, t, none)
}

// PrintNamedTable is like PrintList, for items that are the rows of a table. If there are none, it says so instead.
func PrintNamedTable[T any](s *Session, items []T, name func(T) string, t Table, none string) error {
	return PrintList(s.Out, items, name, func(w io.Writer) error {
		if len(t.Rows) == 0 && none != "" {
			s.Say("%s", none)
			return nil
		}
		return t.Write(w, s.Out.Style)
	})
}

// PrintOne is like PrintList, for a single item.
func PrintOne(o Output, item any, name string, people func(io.Writer) error) error {
	return PrintSummary(o, item, []string{name}, people)
}

// PrintSummary is like PrintOne, for an item that is about several things. The format name has a line for each.
func PrintSummary(o Output, item any, names []string, people func(io.Writer) error) error {
	switch o.Format {
	case FormatTable:
		return people(o.Writer)
	case FormatJSON, FormatYAML:
		return o.Document(item)
	}
	return o.line(item, names...)
}

func PrintFaults(o Output, faults []spec.Fault) error {
	name := func(f spec.Fault) string { return f.Key }
	return PrintList(o, faults, name, func(w io.Writer) error {
		for _, fault := range faults {
			if _, err := fmt.Fprintln(w, Printable(fault.Error())); err != nil {
				return err
			}
		}
		return nil
	})
}

// Next prints one item of an endless stream: as one line of JSON, or as a YAML document.
func (o Output) Next(item any, name string) error {
	if o.Format != FormatYAML {
		return o.line(item, name)
	}
	if _, err := io.WriteString(o.Writer, "---\n"); err != nil {
		return err
	}
	return o.Document(item)
}

// Document prints v as one indented JSON or YAML document.
func (o Output) Document(v any) error {
	text, err := EncodeJSON(v, "  ")
	if err == nil && o.Format == FormatYAML {
		text, err = toYAML(text)
	}
	return o.Write(text, err)
}

// line prints an item as one line of a list.
func (o Output) line(item any, names ...string) error {
	if o.Format == FormatName {
		lines := xslices.Map(names, Printable)
		_, err := fmt.Fprintln(o.Writer, strings.Join(lines, "\n"))
		return err
	}
	return o.Write(EncodeJSON(item, ""))
}

func (o Output) Write(text []byte, err error) error {
	if err != nil {
		return err
	}
	_, err = o.Writer.Write(text)
	return err
}

// EncodeJSON returns v as JSON, without escaping < and &, but with all control characters escaped.
func EncodeJSON(v any, indent string) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", indent)
	err := e.Encode(v)
	return escape.JSON(b.Bytes()), err
}

// PrintNothing prints no data, for commands that print only messages.
func PrintNothing(io.Writer) error { return nil }

// Text collects lines and tables for people.
type Text struct {
	bytes.Buffer
	Style Style
}

// Line adds a line, in which only format can contain control characters.
func (t *Text) Line(format string, values ...any) {
	fmt.Fprintf(t, format+"\n", printableValues(values)...)
}

// Wrap adds a label and a text, in lines as wide as the lines of the help.
func (t *Text) Wrap(label, text string) { writeWrapped(t, Printable(label), Printable(text)) }

// Table adds an empty line and the table, unless that has no rows.
func (t *Text) Table(table Table) {
	if len(table.Rows) > 0 {
		t.Line("")
		_ = table.Write(t, t.Style) // a buffer doesn't fail
	}
}

// PrintResult prints the result of a change for programs. People have the messages instead.
func (s *Session) PrintResult(item any, names ...string) error {
	return PrintSummary(s.Out, item, names, PrintNothing)
}

// PrintLine prints an item of which people need only one line, such as a new token.
func (s *Session) PrintLine(item any, line string) error {
	return PrintOne(s.Out, item, line, func(w io.Writer) error {
		_, err := fmt.Fprintln(w, line)
		return err
	})
}

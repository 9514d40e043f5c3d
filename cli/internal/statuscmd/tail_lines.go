package statuscmd

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"

	"grapevine/cli/internal/command"
	"grapevine/gateway/telemetry/tail"
)

const (
	lineWidth = 100
	gap       = "  " // between columns, and before a line that continues a request
	// widestColumn is the most that a cell can widen its column to. A longer cell shifts only the rest of its own line.
	widestColumn = 24
	// shortestRequest is the least that a request is shortened to. With less room, it moves to the next line.
	shortestRequest = 24
)

var requestHead = []string{"TIME", "NODE", "CLIENT", "STATUS", "DURATION", "CACHE", "ROUTE", "REQUEST"}

const statusColumn = 3

// requestLines prints requests within lineWidth. Columns only grow, so that the columns of successive batches line up.
type requestLines struct {
	timeLayout string
	head       bool // print requestHead before each batch
	widths     [7]int
}

func (l *requestLines) write(w io.Writer, records []*tail.Record, style command.Style) error {
	rows := make([][]string, len(records))
	for i, r := range records {
		rows[i] = l.cells(r)
		l.widen(rows[i])
	}
	var text strings.Builder
	if l.head {
		l.widen(requestHead)
		text.WriteString(l.row(requestHead, false, command.Style{}))
	}
	for i, r := range records {
		failed := r.Code != "" || r.Status >= 500 || r.IsGRPCError() || r.Observed != ""
		text.WriteString(l.row(rows[i], !failed, command.Style{Colour: style.Colour && r.Status >= 500}))
		if failed {
			text.WriteString(failureLines(r))
		}
	}
	_, err := io.WriteString(w, text.String())
	return err
}

func (l *requestLines) cells(r *tail.Record) []string {
	client := "-"
	if r.Client.IsValid() {
		client = r.Client.String()
	}
	if r.Consumer != "" {
		client = r.Consumer + "@" + client
	}
	cells := []string{
		r.At.Local().Format(l.timeLayout), r.Node, client, strconv.Itoa(r.Status), fmt.Sprintf("%.1fms", r.DurationMs),
		r.Cache, r.Route, strings.TrimSpace(r.Method + " " + r.Host + r.Path),
	}
	for i, cell := range cells {
		cells[i] = cmp.Or(command.Printable(cell), "-")
	}
	return cells
}

func (l *requestLines) widen(cells []string) {
	for i := range l.widths {
		if n := utf8.RuneCountInString(cells[i]); n <= widestColumn {
			l.widths[i] = max(l.widths[i], n)
		}
	}
}

// row returns the line of a request, or several if it doesn't fit. style is for the status.
func (l *requestLines) row(cells []string, mayShorten bool, style command.Style) string {
	var f flow
	separator := ""
	for i, width := range l.widths {
		if i == statusColumn {
			f.add(separator, cells[i], style)
		} else {
			f.add(separator, cells[i], command.Style{})
		}
		separator = gap + strings.Repeat(" ", max(0, width-utf8.RuneCountInString(cells[i])))
	}
	request, room := cells[len(l.widths)], lineWidth-f.column-len(separator)
	if room < shortestRequest {
		room = lineWidth - len(gap)
	}
	if letters := []rune(request); mayShorten && len(letters) > room { // the method and the end of the path say most
		start := room / 3
		request = string(letters[:start]) + "…" + string(letters[len(letters)-(room-start-1):])
	}
	f.add(separator, request, command.Style{})
	return f.String() + "\n"
}

// failureLines returns the indented lines that follow a failed request: its id and destination, and then the cause.
func failureLines(r *tail.Record) (text string) {
	where := command.When(r.CorrelationID != "", "id "+r.CorrelationID) + command.When(r.Destination != "", " to "+r.Destination)
	where += command.When(r.RestrictedBy != "", " protected by route "+r.RestrictedBy)
	for _, line := range []string{where, command.RecordProblem(r)} {
		var f flow
		separator := gap
		for word := range strings.FieldsSeq(command.Printable(line)) {
			f.add(separator, word, command.Style{})
			separator = " "
		}
		if f.Len() > 0 {
			text += f.String() + "\n"
		}
	}
	return text
}

// flow is text that continues on an indented line where it would exceed lineWidth.
type flow struct {
	strings.Builder
	column int
}

// add appends a word, in the style of errors. It splits only a word that is longer than a line.
func (f *flow) add(separator, word string, style command.Style) {
	for letters := []rune(word); len(letters) > 0; {
		if f.column > 0 && f.column+len(separator)+len(letters) > lineWidth {
			f.WriteByte('\n')
			f.column, separator = 0, gap
		}
		n := min(len(letters), lineWidth-f.column-len(separator))
		f.WriteString(separator + style.Bad(string(letters[:n])))
		f.column, letters = f.column+len(separator)+n, letters[n:]
	}
}

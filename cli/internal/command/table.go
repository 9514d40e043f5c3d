package command

import (
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"grapevine/internal/base/escape"
)

// Table is aligned text. Cells are never wrapped or truncated.
type Table struct {
	Head []string
	Rows [][]string
	// These cells are coloured. A * stands for any text.
	Bad, Good, Faint []string
}

func NewTable(head ...string) Table { return Table{Head: head} }

// Add appends a row.
func (t *Table) Add(cells ...string) { t.Rows = append(t.Rows, cells) }

// AddFacts appends a row with the name for each value that is not empty.
func (t *Table) AddFacts(name string, values ...string) {
	for _, value := range values {
		if value != "" {
			t.Add(name, value)
		}
	}
}

const (
	columnGap = 2 // the space between two columns
	// columnMost is the maximum width of a column. A longer cell shifts only the rest of its own row.
	columnMost = 48
)

func (t Table) Write(w io.Writer, s Style) error {
	rows := t.Rows
	if t.Head != nil {
		rows = append([][]string{t.Head}, rows...)
	}
	widths := t.widths(rows)
	var b strings.Builder
	for _, row := range rows {
		t.writeRow(&b, row, widths, s)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func (t Table) widths(rows [][]string) []int {
	var widths []int
	for _, row := range rows {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			if width := utf8.RuneCountInString(Printable(cell)); width <= columnMost {
				widths[i] = max(widths[i], width)
			}
		}
	}
	return widths
}

// writeRow writes a row without trailing spaces.
func (t Table) writeRow(b *strings.Builder, row []string, widths []int, s Style) {
	padding := 0
	for i, cell := range row {
		cell = Printable(cell)
		if cell == "" {
			padding += widths[i] + columnGap
			continue
		}
		b.WriteString(strings.Repeat(" ", padding))
		padding = max(0, widths[i]-utf8.RuneCountInString(cell)) + columnGap
		b.WriteString(t.paint(cell, s))
	}
	b.WriteByte('\n')
}

func (t Table) paint(cell string, s Style) string {
	is := func(pattern string) bool {
		before, after, open := strings.Cut(pattern, "*")
		return cell == pattern || open && strings.HasPrefix(cell, before) && strings.HasSuffix(cell, after)
	}
	switch {
	case slices.ContainsFunc(t.Bad, is):
		return s.Bad(cell)
	case slices.ContainsFunc(t.Good, is):
		return s.Good(cell)
	case slices.ContainsFunc(t.Faint, is):
		return s.Faint(cell)
	}
	return cell
}

// Printable escapes control characters, which could break a line or control the terminal. Anyone with write access
// can store them in a value.
func Printable(s string) string { return escape.Line(s) }

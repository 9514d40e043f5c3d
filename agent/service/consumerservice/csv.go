package consumerservice

import (
	"encoding/csv"
	"io"
	"regexp"
	"strconv"
	"strings"

	"grapevine/internal/base/escape"
)

// writeCSV writes rows with a header line.
func writeCSV(w io.Writer, rows []CallerUsage) error {
	out := csv.NewWriter(w)
	// Write keeps its errors for Error.
	_ = out.Write([]string{"name", "kind", "source", "state", "policy", "limit", "period", "current", "previousPeriod", "previous", "forgiven", "previousForgiven"})
	number := func(n int64) string { return strconv.FormatInt(n, 10) }
	for _, r := range rows {
		limit := ""
		if r.Limit > 0 {
			limit = number(r.Limit)
		}
		_ = out.Write([]string{
			asText(r.Name), r.Kind, asText(r.Source), r.State, asText(r.Policy), limit,
			r.Period, number(r.Current), r.PreviousPeriod, number(r.Previous), number(r.Forgiven), number(r.PreviousForgiven),
		})
	}
	out.Flush()
	return out.Error()
}

// convertible matches what a spreadsheet may take for a formula, a number, a truth value or a date, such as =A1, 007, true and mar-1.
var convertible = regexp.MustCompile(`(?i)^([^\pL]|(true|false)$|` +
	`(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(uary|ruary|ch|il|e|y|ust|t|tember|ober|ember)?[-./ ]?[0-9][-./ 0-9]*$)`)

// cellStart matches the beginning of a formula after a semicolon, at which the spreadsheets of some countries begin a new cell.
var cellStart = regexp.MustCompile(`;[ "]*[-=+@]`)

// asText returns a cell that spreadsheets keep as text. The name of a user can be anything that its provider allows.
func asText(name string) string {
	name = escape.Line(name)
	if strings.Contains(name, ";") {
		name = cellStart.ReplaceAllStringFunc(name, func(found string) string { return ";'" + found[1:] })
	}
	if convertible.MatchString(name) {
		return "'" + name
	}
	return name
}

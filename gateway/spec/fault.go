package spec

import (
	"fmt"
	"strings"

	"grapevine/gateway/spec/syntax"
	"grapevine/internal/base/xslices"
)

// Fault is a problem in an input, described so that the user can fix it.
type Fault struct {
	Key     string `json:"key,omitempty"`   // gateway/routes/booking; for a file also listeners or node
	Field   string `json:"field,omitempty"` // resilience.timeout, backends[1]; "" means the whole value
	Value   string `json:"value,omitempty"` // as written, shortened
	Problem string `json:"problem"`
	File    string `json:"file,omitempty"`
	Line    int    `json:"line,omitempty"`   // from 1; 0 means unknown
	Column  int    `json:"column,omitempty"` // in characters, from 1
	// Brief is Problem without the names of other keys, for a reader who must not learn them. It is "" if Problem lists none.
	Brief string `json:"brief,omitempty"`
}

// Error returns a text such as `gateway.yaml:12:7: gateway/routes/booking: backends[0] "x": no scheme`. The
// position is only included for files.
func (f Fault) Error() string {
	var b strings.Builder
	switch {
	case f.File != "" && f.Line > 0:
		fmt.Fprintf(&b, "%s:%d:%d: ", f.File, f.Line, f.Column)
	case f.File != "":
		fmt.Fprintf(&b, "%s: ", f.File)
	}
	if f.Key != "" {
		fmt.Fprintf(&b, "%s: ", f.Key)
	}
	switch {
	case f.Field != "" && f.Value != "":
		fmt.Fprintf(&b, "%s %q: ", f.Field, f.Value)
	case f.Field != "":
		fmt.Fprintf(&b, "%s: ", f.Field)
	case f.Value != "":
		fmt.Fprintf(&b, "%q: ", f.Value)
	}
	b.WriteString(f.Problem)
	return b.String()
}

// Faults are all problems in an input, in the order of their positions. An error of this type is never empty.
type Faults []Fault

// maxShown is the maximum number of faults shown to a user. Thousands of faults usually have only a few causes,
// and the list must fit into a log line and a status.
const maxShown = 20

// First returns the first 20 faults, and the number of the remaining ones.
func (fs Faults) First() (shown Faults, more int) {
	shown = xslices.First(fs, maxShown)
	return shown, len(fs) - len(shown)
}

// Error returns the first 20 faults, one per line, and the number of the others.
func (fs Faults) Error() string {
	shown, more := fs.First()
	lines := xslices.Map(shown, Fault.Error)
	if more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(lines, "\n")
}

func faultAt(p syntax.Position, problem string, args ...any) Fault {
	return Fault{Problem: fmt.Sprintf(problem, args...) + p.Use(), File: p.File, Line: p.Line, Column: p.Column}
}

// parsed converts the result of a parser.
func parsed(t *syntax.Tree, errs []syntax.Error) (_ *syntax.Tree, faults Faults) {
	for _, e := range errs {
		faults = append(faults, faultAt(e.At, "%s", e.Problem))
	}
	return t, faults
}

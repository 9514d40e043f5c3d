package discovery

import (
	"fmt"
	"slices"
	"strings"
)

// EntryErrors says which entries of a service are unusable or could not be looked up, with one line for each. Unlike other
// errors, it comes with a valid list.
type EntryErrors []string

// Addf adds a line.
func (e *EntryErrors) Addf(format string, args ...any) { *e = append(*e, fmt.Sprintf(format, args...)) }

// Err returns nil if there are no lines.
func (e EntryErrors) Err() error {
	if len(e) == 0 {
		return nil
	}
	return e
}

// Error returns the same text for any order of the lines. It begins with their number, because receivers shorten it.
func (e EntryErrors) Error() string {
	lines := slices.Compact(slices.Sorted(slices.Values(e)))
	if len(lines) == 1 {
		return lines[0]
	}
	return fmt.Sprintf("%d problems: %s", len(lines), strings.Join(lines, "; "))
}

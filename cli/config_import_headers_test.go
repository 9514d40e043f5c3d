package cli

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
)

var generatedCorrelationID = regexp.MustCompile(`^[0-9a-f]{32}$`)

// expectCorrelationID changes another proxy's response so that the gateway's equals it only with exactly one generated id.
func expectCorrelationID(want, got http.Header) {
	id := got.Get("X-Correlation-Id")
	if !generatedCorrelationID.MatchString(id) {
		id = "32 hexadecimal digits"
	}
	want.Set("X-Correlation-Id", id)
}

// allowVary removes a name from the Vary of both responses if the second has it: that one may add the name, but not lose it.
func allowVary(first, second http.Header, name string) {
	namesOf := func(h http.Header) []string {
		return strings.Fields(strings.ReplaceAll(strings.Join(h["Vary"], ","), ",", " "))
	}
	isName := func(other string) bool { return strings.EqualFold(other, name) }
	if !slices.ContainsFunc(namesOf(second), isName) {
		return
	}
	for _, h := range []http.Header{first, second} {
		rest := slices.DeleteFunc(namesOf(h), isName)
		h.Del("Vary")
		if len(rest) > 0 {
			h.Set("Vary", strings.Join(rest, ", "))
		}
	}
}

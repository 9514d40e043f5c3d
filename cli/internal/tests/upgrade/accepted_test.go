//go:build unix

package upgrade

import (
	"regexp"
	"slices"
)

// acceptedChanges starts empty with each release.
var acceptedChanges = []change{
	{what: "a DPoP challenge begins with its error, where Duende's clients look for it", reason: correctedResult, matches: movesDPoPError},
}

// laterError matches a quoted DPoP challenge up to its error.
var laterError = regexp.MustCompile(`^\["DPoP (.*?), (error=\\"\w+\\")`)

func movesDPoPError(d difference) bool {
	const challenge = "header Www-Authenticate"
	return slices.Equal(d.aspects(), []string{challenge}) && d.after[challenge] == laterError.ReplaceAllString(d.before[challenge], `["DPoP $2, $1`)
}

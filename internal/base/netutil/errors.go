package netutil

import "regexp"

// This file shortens the texts of network errors for people.

var repeatedAddress = regexp.MustCompile(`(?:dial|read|write) (?:tcp|unix) \S+: (?:connect: |read: |write: )?|\S+: (?:connect|exchange): |\S+[:/.]\S+: (timeout: )`)

// ErrorWithoutAddress removes a destination's address from the text of a failed attempt, for a line that has it already.
func ErrorWithoutAddress(text string) string { return repeatedAddress.ReplaceAllString(text, "$1") }

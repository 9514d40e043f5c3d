// Package neterror shortens the texts of network errors for people.
package neterror

import "regexp"

var repeatedAddress = regexp.MustCompile(`(?:dial|read|write) (?:tcp|unix) \S+: (?:connect: |read: |write: )?|\S+: (?:connect|exchange): |\S+[:/.]\S+: (timeout: )`)

// WithoutAddress removes a destination's address from the text of a failed attempt, for a line that has it already.
func WithoutAddress(text string) string { return repeatedAddress.ReplaceAllString(text, "$1") }

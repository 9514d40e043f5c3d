// Package structured has the syntax of structured fields (RFC 8941 §3), as parts of regular expressions without groups.
package structured

// These match one element each. Parameters also matches the empty text.
const (
	Key        = `[a-z*][a-z0-9_.*-]*`
	String     = `"(?:[ !#-\[\]-~]|\\["\\])*"`
	Item       = `(?:-?\d{1,12}\.\d{1,3}|-?\d{1,15}|` + String + `|[A-Za-z*][\w!#$%&'*+.^\x60|~:/-]*|:[A-Za-z0-9+/=]*:|\?[01])`
	Parameters = `(?:; *` + Key + `(?:=` + Item + `)?)*`
	InnerList  = `\( *(?:` + Item + Parameters + `(?: +` + Item + Parameters + `)* *)?\)`
)

package httpsyntax

// This file has the syntax of structured fields (RFC 8941 §3), as parts of regular expressions without groups.

// These match one element each. StructuredParameters also matches the empty text.
const (
	StructuredKey        = `[a-z*][a-z0-9_.*-]*`
	StructuredString     = `"(?:[ !#-\[\]-~]|\\["\\])*"`
	StructuredItem       = `(?:-?\d{1,12}\.\d{1,3}|-?\d{1,15}|` + StructuredString + `|[A-Za-z*][\w!#$%&'*+.^\x60|~:/-]*|:[A-Za-z0-9+/=]*:|\?[01])`
	StructuredParameters = `(?:; *` + StructuredKey + `(?:=` + StructuredItem + `)?)*`
	StructuredInnerList  = `\( *(?:` + StructuredItem + StructuredParameters + `(?: +` + StructuredItem + StructuredParameters + `)* *)?\)`
)

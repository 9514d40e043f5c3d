package action

import (
	"bytes"

	"grapevine/gateway/spec"
	"grapevine/internal/base/httpsyntax"
)

// Captures returns the parts of a path that match the parameters of a template, by name. The path must match the
// template. The values are as sent and share the path's memory. The value of a catch-all parameter has no
// leading slash.
func Captures(template spec.Template, path []byte) map[string][]byte {
	captures := map[string][]byte{}
	for i, s := range template.Segments {
		rest := bytes.TrimPrefix(httpsyntax.CutSegments(path, i), []byte("/"))
		switch s.Kind {
		case spec.Parameter:
			captures[s.Text], _, _ = bytes.Cut(rest, []byte("/"))
		case spec.CatchAll:
			captures[s.Text] = rest
		}
	}
	return captures
}

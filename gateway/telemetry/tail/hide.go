package tail

import (
	"bytes"
	"regexp"
	"strings"

	"grapevine/internal/base/escape"
	"grapevine/internal/base/mask"
)

// Maximum lengths of the texts in a Record, in bytes.
const (
	maxName  = 100
	maxID    = 128
	maxPath  = 256
	maxCause = 400
)

const hidden = "***"

// clip returns a printable copy of text with at most limit bytes, and "..." if there were more.
func clip(text string, limit int) string {
	return escape.CutWords(escape.Line(text[:min(len(text), limit+1)]), limit)
}

// hideUser hides the user info of an authority.
func hideUser(authority string) string {
	if at := strings.LastIndexByte(authority, '@'); at >= 0 {
		return hidden + authority[at:]
	}
	return authority
}

// hideInTarget hides query values, path parameters, user info, and segments and names that look like tokens. It stops soon
// after maxPath bytes.
func hideInTarget(target []byte) string {
	target, _, _ = bytes.Cut(target, []byte("#"))
	path, query, _ := bytes.Cut(target, []byte("?"))
	out, first := make([]byte, 0, 128), true
	for segment := range bytes.SplitSeq(path, []byte("/")) {
		if len(out) > maxPath {
			break
		}
		if !first {
			out = append(out, '/')
		}
		first = false
		name, _, hasParameters := bytes.Cut(segment, []byte(";"))
		if at := bytes.LastIndexByte(name, '@'); at > 0 {
			out, name = append(out, hidden...), name[at:]
		}
		out = appendName(out, name)
		if hasParameters {
			out = append(out, ";"+hidden...)
		}
	}
	separator := byte('?')
	for parameter := range bytes.SplitSeq(query, []byte("&")) {
		if len(parameter) == 0 || len(out) > maxPath {
			continue
		}
		out, separator = append(out, separator), '&'
		if name, _, hasValue := bytes.Cut(parameter, []byte("=")); hasValue {
			out = append(appendName(out, name), '=')
		}
		out = append(out, hidden...)
	}
	return string(out)
}

func appendName(out, name []byte) []byte {
	if mask.IsToken(name) {
		return append(out, hidden...)
	}
	return append(out, name...)
}

// inText matches a quoted path or host, as in the details of bad_path and bad_host, and a URL.
var inText = regexp.MustCompile(`(?:path|host) "(?:[^"\\]|\\.)*"?|[a-z]+://[^\s"]+`)

// hideInText hides the credentials in the paths, hosts and URLs that an error quotes.
func hideInText(text string) string {
	text = text[:min(len(text), 2*maxCause)]
	if !strings.Contains(text, `"`) && !strings.Contains(text, "://") {
		return text
	}
	return inText.ReplaceAllStringFunc(text, func(found string) string {
		if what, quoted, is := strings.Cut(found, ` "`); is {
			quoted = strings.TrimSuffix(quoted, `"`)
			if what == "host" {
				return `host "` + hideUser(quoted) + `"`
			}
			return `path "` + hideInTarget([]byte(quoted)) + `"`
		}
		scheme, rest, _ := strings.Cut(found, "://")
		end := strings.IndexAny(rest+"/", "/?#")
		return scheme + "://" + hideUser(rest[:end]) + hideInTarget([]byte(rest[end:]))
	})
}

package files

import (
	"bytes"
	"net/url"
	"strings"

	"grapevine/internal/base/httpsyntax"
)

// name returns the name of the requested file, relative to the directory. slash is true if the path ends with a slash,
// which only a directory can have. ok is false if the name is not allowed. Hidden files are not allowed, except for the
// directory /.well-known. Names with an encoded separator, such as %2F, are not allowed either.
func (f *Files) name(target []byte) (name string, slash, ok bool) {
	for bytes.Contains(target, []byte("//")) { // the route keeps empty segments for its backend
		target = bytes.ReplaceAll(target, []byte("//"), []byte("/"))
	}
	slash = bytes.HasSuffix(target, []byte("/"))
	rest := strings.Trim(string(httpsyntax.CutSegments(target, f.remove)), "/")
	if rest == "" {
		return ".", slash, true
	}
	if rest[0] != '.' && !strings.Contains(rest, "/.") && !strings.ContainsAny(rest, "%\\\x00") { // nothing to decode or to refuse
		return rest, slash, true
	}
	segments := strings.Split(rest, "/")
	for i, segment := range segments {
		decoded, err := url.PathUnescape(segment)
		if err != nil || decoded == "" || strings.ContainsAny(decoded, "/\\\x00") {
			return "", false, false
		}
		if decoded[0] == '.' && (i > 0 || decoded != ".well-known") {
			return "", false, false
		}
		segments[i] = decoded
	}
	return strings.Join(segments, "/"), slash, true
}

package routing

import (
	"bytes"
	"fmt"
	"strings"
)

// This file computes the canonical form of a request's path, against which routes are matched. Different spellings of a path have the
// same canonical form, so a client can't avoid a route by its spelling: /%61dmin, //admin and /x/../admin all become /admin.

// Path is a request path in the form in which it is matched.
type Path struct {
	// Canonical is the normalized path: unreserved characters are decoded, other bytes that need it are encoded
	// with upper-case digits, dot segments are removed, and repeated slashes are replaced by one. %2F is never
	// decoded.
	Canonical []byte
	// Restructured means that dot segments or empty segments were removed. The canonical form is then forwarded, unless the route's
	// Policy keeps such segments. Otherwise at most the encoding differs, and the path is forwarded as sent.
	Restructured bool
	// Marks are the unusual features of the path as sent. A route's Policy decides which ones are accepted.
	Marks Marks
}

// PathError is the error for a path that is refused.
type PathError struct {
	Path    string
	Problem string
	// Setting is the field of a route that causes the error or would accept the path, or "" if there is none.
	Setting string
}

func (e *PathError) Error() string { return fmt.Sprintf("path %q: %s", e.Path, e.Problem) }

// Canonical returns the normalized form of raw, the path as sent without the query. raw is not modified. If it
// is already canonical, the result shares its memory. The error is a *PathError for paths that no route can
// allow.
//
// Unreserved characters are defined in RFC 3986 §2.3. Dot segments are removed as in §5.2.4.
func Canonical(raw []byte) (Path, error) {
	if len(raw) == 0 || raw[0] != '/' {
		return Path{}, refuse(raw, `does not begin with "/"`)
	}
	if plain(raw) {
		return Path{Canonical: raw}, nil
	}
	path, err := normalEncoding(raw)
	if err != nil {
		return Path{}, err
	}
	path.resolveSegments()
	return path, nil
}

// plain reports whether raw is canonical and has no marks, like most paths.
func plain(raw []byte) bool {
	for i, c := range raw {
		switch {
		case !plainByte[c]:
			return false
		case c == '/' && i+1 < len(raw) && (raw[i+1] == '/' || raw[i+1] == '.'):
			return false
		}
	}
	return true
}

// plainByte is true for the bytes that are allowed unencoded in a path (RFC 3986 §3.3), except ";", because some servers cut segments
// there.
var plainByte = func() (is [256]bool) {
	for c := range 256 {
		is[c] = unreserved(byte(c)) || c == '/' || strings.IndexByte(delimiters, byte(c)) >= 0
	}
	return is
}()

// normalEncoding normalizes the encoding of every byte.
func normalEncoding(raw []byte) (Path, error) {
	path := Path{Canonical: raw}
	var out []byte // nil while the result is equal to raw
	for i := 0; i < len(raw); {
		spelling, width, err := path.canonicalByte(raw, i)
		if err != nil {
			return Path{}, err
		}
		if out == nil && string(raw[i:i+width]) != spelling {
			out = append(make([]byte, 0, len(raw)+2*len(spelling)), raw[:i]...)
		}
		if out != nil {
			out = append(out, spelling...)
		}
		i += width
	}
	if out != nil {
		path.Canonical = out
	}
	return path, nil
}

// canonicalByte reads the byte or escape at raw[i], and returns its normalized spelling and its length in raw. If the byte is unusual,
// it adds a mark to p.Marks.
func (p *Path) canonicalByte(raw []byte, i int) (spelling string, width int, err error) {
	c, width, escaped := raw[i], 1, false
	if c == '%' {
		high, low := hexValue(raw, i+1), hexValue(raw, i+2)
		if high < 0 || low < 0 {
			return "", 0, refuse(raw, fmt.Sprintf("%%%s is not a valid escape", bytes.ToValidUTF8(raw[i+1:min(i+3, len(raw))], []byte("?"))))
		}
		c, width, escaped = byte(high<<4|low), 3, true
	}
	switch control := c < ' ' || c == 0x7f; {
	case control && !escaped:
		return "", 0, refuse(raw, fmt.Sprintf("control character 0x%02x", c))
	case c == '#' && !escaped:
		return "", 0, refuse(raw, `"#": fragments must not be sent`)
	case control:
		p.Marks |= Control
	case escaped:
		p.Marks |= escapeMarks[c]
	case c == '\\':
		p.Marks |= Backslash
	case c == ';':
		p.Marks |= Semicolon
	}
	switch {
	case unreserved(c):
		return plainSpelling[c], width, nil
	case escaped || c >= 0x80 || mustEscape(c):
		return escapedSpelling[c], width, nil
	default:
		return plainSpelling[c], width, nil
	}
}

// Offsets returns the position in raw for each byte of its canonical form, followed by the length of raw. raw
// must be a path that is not restructured.
func Offsets(raw []byte) []int {
	var p Path
	offsets := make([]int, 0, len(raw)+1)
	for i := 0; i < len(raw); {
		spelling, width, err := p.canonicalByte(raw, i)
		if err != nil { // not a valid path
			return nil
		}
		for k := range len(spelling) {
			offsets = append(offsets, i+min(k, width-1))
		}
		i += width
	}
	return append(offsets, len(raw))
}

// resolveSegments removes the empty segments and the dot segments ("." and "..") from p.Canonical, and records what it has found in
// p.Marks and p.Restructured.
func (p *Path) resolveSegments() {
	segments := bytes.Split(p.Canonical[1:], []byte("/"))
	kept, last := segments[:0], len(segments)-1
	slash := false // whether the result ends in "/"
	for i, segment := range segments {
		p.Marks |= hiddenDots(segment)
		slash = false
		switch {
		case len(segment) == 0 && i == last: // the trailing slash
			slash = true
		case len(segment) == 0:
			p.Marks |= EmptySegment
			slash = true
		case string(segment) == ".":
			p.Marks |= DotSegment
			slash = true
		case string(segment) == "..":
			p.Marks |= DotSegment
			if len(kept) == 0 {
				p.Marks |= Climb
			}
			kept, slash = kept[:max(0, len(kept)-1)], true
		default:
			kept = append(kept, segment)
		}
	}
	if p.Restructured = p.Marks&(EmptySegment|DotSegment) != 0; p.Restructured {
		p.Canonical = joinSegments(kept, slash)
	}
}

func joinSegments(segments [][]byte, slash bool) []byte {
	joined := append([]byte("/"), bytes.Join(segments, []byte("/"))...)
	if slash && len(segments) > 0 {
		joined = append(joined, '/')
	}
	return joined
}

// hiddenDots returns the marks of a segment that becomes "." or ".." if a server cuts it at ";" or decodes %2F: DotParameter for
// "..;x", and SlashDots for "..%2Fx".
func hiddenDots(segment []byte) Marks {
	if bytes.IndexByte(segment, '.') < 0 {
		return 0
	}
	var marks Marks
	slashes := bytes.Contains(segment, []byte("%2F"))
	for part := range bytes.SplitSeq(segment, []byte("%2F")) {
		name := cutParameter(part)
		if string(name) != "." && string(name) != ".." {
			continue
		}
		if len(name) < len(part) {
			marks |= DotParameter
		}
		if slashes {
			marks |= SlashDots
		}
	}
	return marks
}

// cutParameter returns the part of a segment before the first ";", encoded or not.
func cutParameter(segment []byte) []byte {
	for i, c := range segment {
		if c == ';' || c == '%' && bytes.HasPrefix(segment[i:], []byte("%3B")) {
			return segment[:i]
		}
	}
	return segment
}

// cutNothing returns the whole segment, like servers without path parameters.
func cutNothing(segment []byte) []byte { return segment }

// cutPlainParameter returns the part of a segment before the first unencoded ";".
func cutPlainParameter(segment []byte) []byte {
	segment, _, _ = bytes.Cut(segment, []byte(";"))
	return segment
}

func refuse(raw []byte, problem string) error {
	return &PathError{Path: string(raw), Problem: problem}
}

// unreserved reports whether c is an unreserved character (RFC 3986 §2.3).
func unreserved(c byte) bool {
	switch {
	case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9':
		return true
	}
	return c == '-' || c == '.' || c == '_' || c == '~'
}

// mustEscape reports whether c is a visible character that RFC 3986 doesn't allow in paths.
func mustEscape(c byte) bool {
	return bytes.IndexByte([]byte(` "<>[]^`+"`"+`{|}?#%\`), c) >= 0
}

// hexValue returns the value of the hexadecimal digit b[i], or -1 if there is no such digit.
func hexValue(b []byte, i int) int {
	if i >= len(b) {
		return -1
	}
	switch c := b[i]; {
	case '0' <= c && c <= '9':
		return int(c - '0')
	case 'a' <= c && c <= 'f':
		return int(c-'a') + 10
	case 'A' <= c && c <= 'F':
		return int(c-'A') + 10
	}
	return -1
}

// All possible spellings, computed once so that using them costs no allocation.
var plainSpelling, escapedSpelling = spellings()

func spellings() (plain, escaped [256]string) {
	for c := range 256 {
		plain[c], escaped[c] = string([]byte{byte(c)}), fmt.Sprintf("%%%02X", c)
	}
	return plain, escaped
}

// AppendLowerCase appends a canonical path in lower case. Its escapes stay in upper case, so the result is canonical too.
func AppendLowerCase(dst, path []byte) []byte {
	start := len(dst)
	dst = append(dst, path...)
	for i := start; i < len(dst); i++ {
		switch c := dst[i]; {
		case c == '%':
			i += 2
		case 'A' <= c && c <= 'Z':
			dst[i] += 'a' - 'A'
		}
	}
	return dst
}

package spec

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"grapevine/gateway/spec/syntax"
	"grapevine/internal/base/httpsyntax"
)

// Limits of a template, far above what a path needs.
const (
	maxTemplate = 2048
	maxSegments = 64
)

// SegmentKind is the kind of a template's segment.
type SegmentKind uint8

const (
	Literal   SegmentKind = iota // exactly its text
	Parameter                    // any non-empty segment
	CatchAll                     // the rest of the path, which may be empty
)

// Segment is a segment of a template: the text of a literal, or the name of a parameter or catch-all.
type Segment struct {
	Kind SegmentKind
	Text string
}

// Template is a path of segments, such as /booking/{id}/{**rest}. The zero Template has no segments and
// represents "/".
//
// Literals have a canonical encoding, and request paths are compared in the same encoding. Unreserved
// characters, sub-delimiters, ":" and "@" (RFC 3986 §3.3) are not escaped, unless they were written as an escape
// with a different meaning (%2F, %2B). All other characters are escaped with upper-case digits.
type Template struct{ Segments []Segment }

// ParseTemplate parses a template. {*rest} is the same as {**rest}, and a trailing slash is ignored.
func ParseTemplate(s string) (Template, error) {
	rest, ok := strings.CutPrefix(s, "/")
	switch {
	case !ok:
		return Template{}, errors.New("must begin with /")
	case rest == "":
		return Template{}, nil
	}
	t, err := parseSegments(strings.TrimSuffix(rest, "/"))
	if err == nil && 3*len(s) > maxTemplate && max(len(s), len(t.String())) > maxTemplate { // escaping may triple its length
		return Template{}, fmt.Errorf("is longer than %d characters", maxTemplate)
	}
	return t, err
}

func parseSegments(path string) (Template, error) {
	count := strings.Count(path, "/") + 1
	if count > maxSegments {
		return Template{}, fmt.Errorf("has more than %d segments", maxSegments)
	}
	t := Template{Segments: make([]Segment, 0, count)}
	for part := range strings.SplitSeq(path, "/") {
		segment, err := parseSegment(part)
		switch {
		case err != nil:
			return Template{}, err
		case segment.Kind == CatchAll && len(t.Segments) < count-1:
			return Template{}, fmt.Errorf("catch-all %s must be the last segment", part)
		case segment.Kind != Literal && t.names(segment.Text):
			return Template{}, fmt.Errorf("parameter %q occurs twice", segment.Text)
		}
		t.Segments = append(t.Segments, segment)
	}
	return t, nil
}

func (t Template) names(name string) bool {
	return slices.ContainsFunc(t.Segments, func(s Segment) bool { return s.Kind != Literal && s.Text == name })
}

func parseSegment(part string) (Segment, error) {
	switch {
	case part == "":
		return Segment{}, errors.New("has an empty segment (//)")
	case part == "*" || part == "**":
		return Segment{}, fmt.Errorf("segment %q: write {**rest} for everything below, {name} for one segment", part)
	case strings.ContainsAny(part, "{}"):
		return parseParameter(part)
	default:
		text, err := encodeLiteral(part)
		return Segment{Literal, text}, err
	}
}

func parseParameter(part string) (Segment, error) {
	name, opened := strings.CutPrefix(part, "{")
	name, closed := strings.CutSuffix(name, "}")
	if !opened || !closed || strings.ContainsAny(name, "{}") {
		return Segment{}, fmt.Errorf("segment %q: a {parameter} must be a whole segment", syntax.Shorten(part))
	}
	kind := Parameter
	if rest, ok := strings.CutPrefix(name, "*"); ok {
		kind, name = CatchAll, strings.TrimPrefix(rest, "*")
	}
	switch {
	case name == "":
		return Segment{}, fmt.Errorf("segment %q: a parameter needs a name, as {id} or {**rest}", part)
	case strings.ContainsAny(name, ":=?"):
		return Segment{}, fmt.Errorf("segment %q: constraints, defaults and optional parameters are not supported", syntax.Shorten(part))
	case !isParameterName(name):
		return Segment{}, fmt.Errorf("segment %q: a parameter's name is up to 64 letters, digits, _ and -", syntax.Shorten(part))
	}
	return Segment{kind, name}, nil
}

func encodeLiteral(part string) (string, error) {
	if parameterChars.HasAll(part) { // the usual case, which needs no copy
		return part, nil
	}
	if r, ok := unseen(part); ok {
		return "", fmt.Errorf("segment %q: contains the invisible character %U: remove it, or write %s if it is intended",
			syntax.Shorten(part), r, url.PathEscape(string(r)))
	}
	var b strings.Builder
	for i := 0; i < len(part); i++ {
		c := part[i]
		switch {
		case c == '%':
			if i+2 >= len(part) || httpsyntax.Unhex(part[i+1]) < 0 || httpsyntax.Unhex(part[i+2]) < 0 {
				return "", fmt.Errorf("segment %q: %% must be followed by two hex digits", syntax.Shorten(part))
			}
			c = byte(httpsyntax.Unhex(part[i+1])<<4 | httpsyntax.Unhex(part[i+2]))
			i += 2
			writeByte(&b, c, isUnreserved(c))
		case c == '?' || c == '#':
			return "", fmt.Errorf("segment %q: a path must not contain %c", syntax.Shorten(part), c)
		default:
			writeByte(&b, c, isPathByte(c))
		}
		if c < ' ' || c == 0x7f || c == '\\' {
			return "", fmt.Errorf("segment %q: control characters and backslashes are refused in paths", syntax.Shorten(part))
		}
	}
	if text := b.String(); text != "." && text != ".." {
		return text, nil
	}
	return "", fmt.Errorf("segment %q: dot segments never reach a route", part)
}

// unseen finds an invisible character that was probably copied by accident: a no-break space, a zero-width
// space, or a space at either end.
func unseen(part string) (r rune, found bool) {
	if i := strings.IndexFunc(part, func(r rune) bool { return r > 0x7f && !unicode.IsPrint(r) && r != utf8.RuneError }); i >= 0 {
		r, _ = utf8.DecodeRuneInString(part[i:])
		return r, true
	}
	return ' ', strings.HasPrefix(part, " ") || strings.HasSuffix(part, " ")
}

func writeByte(b *strings.Builder, c byte, asItself bool) {
	if asItself {
		b.WriteByte(c)
		return
	}
	fmt.Fprintf(b, "%%%02X", c)
}

func isUnreserved(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || strings.IndexByte("-._~", c) >= 0
}

func isPathByte(c byte) bool {
	return isUnreserved(c) || strings.IndexByte("!$&'()*+,;=:@", c) >= 0
}

// String returns the canonical form. Parsing it returns the same template.
func (t Template) String() string {
	var b strings.Builder
	b.Grow(8 * len(t.Segments))
	for _, s := range t.Segments {
		b.WriteByte('/')
		switch s.Kind {
		case Parameter:
			b.WriteString("{" + s.Text + "}")
		case CatchAll:
			b.WriteString("{**" + s.Text + "}")
		default:
			b.WriteString(s.Text)
		}
	}
	return cmp.Or(b.String(), "/")
}

// HasPrefix reports whether t begins with the segments of prefix. Literals must be equal, parameters may have
// different names, and a catch-all is never part of a prefix.
func (t Template) HasPrefix(prefix Template) bool {
	if len(prefix.Segments) > len(t.Segments) {
		return false
	}
	for i, p := range prefix.Segments {
		s := t.Segments[i]
		if p.Kind != s.Kind || p.Kind == CatchAll || p.Kind == Literal && p.Text != s.Text {
			return false
		}
	}
	return true
}

// Literals returns the number of literal segments.
func (t Template) Literals() int { return t.count(Literal) }

// CatchAll reports whether the last segment is a catch-all.
func (t Template) CatchAll() bool { return t.count(CatchAll) > 0 }

// begins reports whether the first segment is of this kind. The root has no segments.
func (t Template) begins(k SegmentKind) bool { return len(t.Segments) > 0 && t.Segments[0].Kind == k }

// Shape returns the template without the names of its parameters. Templates that match the same paths have equal
// shapes.
func (t Template) Shape() string {
	anonymous := Template{Segments: slices.Clone(t.Segments)}
	for i, s := range anonymous.Segments {
		if s.Kind != Literal {
			anonymous.Segments[i].Text = ""
		}
	}
	return anonymous.String()
}

// Overlaps reports whether some path matches both templates.
func (t Template) Overlaps(other Template) bool {
	a, b := t.Segments, other.Segments
	for len(a) > 0 && len(b) > 0 {
		switch {
		case a[0].Kind == CatchAll || b[0].Kind == CatchAll:
			return true
		case a[0].Kind == Literal && b[0].Kind == Literal && !strings.EqualFold(a[0].Text, b[0].Text):
			return false
		}
		a, b = a[1:], b[1:]
	}
	rest := append(slices.Clone(a), b...)
	return len(rest) == 0 || rest[0].Kind == CatchAll
}

// Covers reports whether t matches all paths that other matches.
func (t Template) Covers(other Template) bool {
	for i, own := range t.Segments {
		if own.Kind == CatchAll {
			return true
		}
		if i == len(other.Segments) || other.Segments[i].Kind == CatchAll || own.Kind == Literal && other.Segments[i] != own {
			return false
		}
	}
	return len(t.Segments) == len(other.Segments)
}

func (t Template) count(k SegmentKind) (n int) {
	for _, s := range t.Segments {
		if s.Kind == k {
			n++
		}
	}
	return n
}

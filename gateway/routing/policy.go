package routing

import (
	"bytes"
	"fmt"
	"iter"
	"math/bits"
	"slices"
	"strings"

	"grapevine/gateway/spec"
)

// This file decides which unusual paths a route accepts, and in which form it forwards them. The danger is a lenient server: a backend
// that decodes or cuts more of a path than the gateway does. For example, the gateway sees one segment in /admin%2Fusers, and may
// choose a public catch-all. A lenient server sees /admin/users, which belongs to another route. Each path that a server may see is
// called a reading.

// Marks are unusual features of a path as sent, as bits.
type Marks uint16

// The first six are refused unless the route allows them, because servers interpret them differently. The others
// are accepted unless the route refuses them.
const (
	Backslash    Marks = 1 << iota // "\" or %5C
	Control                        // an encoded control character
	Climb                          // ".." above the root
	DotParameter                   // "." or ".." before ";"
	SlashDots                      // "." or ".." next to %2F
	Ambiguous                      // equal to another route's path after decoding escapes or cutting at ";"; see Lenient
	EncodedSlash
	EncodedPercent
	EncodedQuestionMark
	EncodedHash
	EncodedSemicolon
	Semicolon
	EmptySegment
	DotSegment
	EncodedDelimiter // an escaped character that needs no escape
)

const refusedByDefault = Backslash | Control | Climb | DotParameter | SlashDots

// escapeMarks contains the mark for the escape of each byte.
var escapeMarks = func() (marks [256]Marks) {
	for _, c := range delimiters {
		marks[c] = EncodedDelimiter
	}
	marks['\\'], marks['/'], marks['%'] = Backslash, EncodedSlash, EncodedPercent
	marks['?'], marks['#'], marks[';'] = EncodedQuestionMark, EncodedHash, EncodedSemicolon
	return marks
}()

// delimiters are the characters that have a meaning for some servers but not for most (RFC 3986 §3.3:
// sub-delims, ":" and "@"), except ";". Most servers route them the same way whether or not they are escaped.
const delimiters = "!$&'()*+,=:@"

// problems contains the error text for each mark, in the order of the bits.
var problems = [...]string{
	`backslash, which some servers read as "/"`,
	"encoded control character",
	`".." climbs above the root`,
	`servers that cut segments at ";" would find a dot segment`,
	"servers that decode %2F would find a dot segment",
	`servers that decode escapes or cut segments at ";" would read it as the path of another route`,
	`the route refuses an encoded "/"`,
	`the route refuses an encoded "%"`,
	`the route refuses an encoded "?"`,
	`the route refuses an encoded "#"`,
	`the route refuses an encoded ";"`,
	`the route refuses ";"`,
	"the route refuses empty segments",
	"the route refuses dot segments",
	"the route refuses escaped delimiters",
}

// Policy defines which marks a route accepts in its paths. The zero Policy is the default.
type Policy struct {
	allow, refuse Marks // the marks in the route's pathPolicy.allow and pathPolicy.refuse
	// slashes, parameters and delimiters mean that paths with %2F, ";" or escaped delimiters are accepted even
	// if lenient servers interpret them differently.
	slashes, parameters, delimiters bool
	// keepsEmpty means that empty segments are forwarded as sent, unless one is within the prefix that the route removes.
	keepsEmpty bool
	removed    int  // the number of segments in the route's pathRemovePrefix; set only with keepsEmpty
	keepsDots  bool // dot segments are forwarded as sent
}

// NewPolicy returns the policy of a route. Marks in the route's own path are intended, so they are allowed.
func NewPolicy(r *spec.Route) Policy {
	var p Policy
	if s := r.PathPolicy; s != nil {
		for _, name := range s.Allow {
			p.allow |= allowed[name]
		}
		for _, name := range s.Refuse {
			p.refuse |= refused[name]
		}
		p.keepsDots = slices.Contains(s.Keep, "dotSegment")
		if p.keepsEmpty = slices.Contains(s.Keep, "emptySegment"); p.keepsEmpty {
			p.removed = len(r.PathRemovePrefix.Template().Segments)
		}
	}
	var own Marks
	if strings.ContainsAny(string(r.Path), "%;") { // other paths have none of the marks below
		if path, err := Canonical([]byte(r.Path)); err == nil {
			own = path.Marks
		}
	}
	p.slashes = p.allow&SlashDots != 0 || own&EncodedSlash != 0
	p.parameters = p.allow&DotParameter != 0 || own&(Semicolon|EncodedSemicolon) != 0
	p.delimiters = p.allow&EncodedDelimiter != 0 || own&EncodedDelimiter != 0
	return p
}

// The values of spec.PathPolicy.
var (
	allowed = map[string]Marks{
		"backslash": Backslash, "control": Control, "climb": Climb, "pathParameter": DotParameter, "encodedSlash": SlashDots,
		"encodedDelimiter": EncodedDelimiter,
	}
	refused = map[string]Marks{
		"encodedSlash": EncodedSlash, "encodedPercent": EncodedPercent, "encodedQuestionMark": EncodedQuestionMark,
		"encodedHash": EncodedHash, "encodedSemicolon": EncodedSemicolon, "semicolon": Semicolon,
		"emptySegment": EmptySegment, "dotSegment": DotSegment,
	}
)

// Forwarded returns the form of a path to forward. raw is the path as sent.
func (p Policy) Forwarded(path Path, raw []byte) []byte {
	switch {
	case !path.Restructured:
		return raw
	case p.KeepsDots(path) && p.keepsEmpty:
		return raw
	case p.KeepsDots(path):
		return mergeSlashes(raw)
	case !p.keepsEmpty || path.Marks&DotSegment != 0:
		return path.Canonical
	}
	front := raw[1:]
	for range p.removed {
		segment, rest, _ := bytes.Cut(front, []byte("/"))
		if len(segment) == 0 {
			return path.Canonical
		}
		front = rest
	}
	return raw
}

// KeepsDots reports whether path has dot segments that are forwarded.
func (p Policy) KeepsDots(path Path) bool { return p.keepsDots && path.Marks&DotSegment != 0 }

// Unresolved yields the paths that servers may see if raw, which must be a valid path, is forwarded with its dot segments. The first
// path still has all dot segments. The rest are the readings of lenient servers, with the dot segments kept or resolved.
func (p Policy) Unresolved(raw []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		give := func(read []byte) bool {
			return yield(mergeSlashes(read)) && yield(canonicalAgain(read)) && yield(canonicalAgain(resolveDots(read)))
		}
		if sent, _ := normalEncoding(raw); give(sent.Canonical) {
			p.readings(sent, give)
		}
	}
}

// resolveDots removes dot segments like servers that keep empty segments: /a//../b is /a/b for them, and not /b.
func resolveDots(path []byte) []byte {
	var kept [][]byte
	for segment := range bytes.SplitSeq(path[1:], []byte("/")) {
		if string(segment) == ".." {
			kept = kept[:max(0, len(kept)-1)]
		} else if string(segment) != "." {
			kept = append(kept, segment)
		}
	}
	return joinSegments(kept, bytes.HasSuffix(path, []byte("/.")) || bytes.HasSuffix(path, []byte("/..")))
}

func mergeSlashes(path []byte) []byte {
	return slices.CompactFunc(bytes.Clone(path), func(a, b byte) bool { return a == '/' && b == '/' })
}

// ErrDots returns the error for a path whose route or tenant depends on whether its dot segments are resolved.
func ErrDots(raw []byte) error {
	const problem = "the route forwards dot segments, but the path belongs to another route or tenant unless they are resolved"
	return &PathError{Path: string(raw), Problem: problem, Setting: "pathPolicy.keep=dotSegment"}
}

// Check returns a *PathError if the policy refuses one of the marks of raw.
func (p Policy) Check(raw []byte, marks Marks) error {
	bad := marks & (refusedByDefault&^p.allow | p.refuse)
	if bad == 0 {
		return nil
	}
	first := bits.TrailingZeros16(uint16(bad))
	return &PathError{Path: string(raw), Problem: problems[first], Setting: settingOf(1 << first)}
}

// settingOf returns the field of a route, with its value, that governs a mark.
func settingOf(mark Marks) string {
	field, values := "pathPolicy.refuse=", refused
	if mark&refusedByDefault != 0 {
		field, values = "pathPolicy.allow=", allowed
	}
	for name, m := range values {
		if m == mark {
			field += name
		}
	}
	return field
}

// ErrAmbiguous returns the error for a path that lenient servers interpret as the path of another route (see
// Lenient).
func ErrAmbiguous(raw []byte) error {
	const setting = "pathPolicy.allow=encodedSlash, pathParameter or encodedDelimiter"
	return &PathError{Path: string(raw), Problem: problems[bits.TrailingZeros16(uint16(Ambiguous))], Setting: setting}
}

// Lenient yields the canonical paths that lenient servers may see, except path itself. Such servers decode escaped delimiters, decode
// %2F, and cut segments at ";" or also at %3B, in any combination and order. Each of these steps is left out if the policy explicitly
// allows the characters that it affects.
func (p Policy) Lenient(path Path) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		p.readings(path, func(read []byte) bool {
			read = canonicalAgain(read)
			return bytes.Equal(read, path.Canonical) || yield(read)
		})
	}
}

// readings calls give with each result of decoding and cutting path, until it returns false.
func (p Policy) readings(path Path, give func([]byte) bool) {
	slashes := path.Marks&EncodedSlash != 0 && !p.slashes
	delimiters := path.Marks&EncodedDelimiter != 0 && !p.delimiters
	parameters := path.Marks&(Semicolon|EncodedSemicolon) != 0 && !p.parameters
	if !slashes && !delimiters && !parameters {
		return
	}
	spellings := [][]byte{path.Canonical}
	if delimiters {
		spellings = append(spellings, decodeDelimiters(path.Canonical))
	}
	cuts := []func([]byte) []byte{cutNothing} // in the order of how much they cut
	if parameters {
		cuts = append(cuts, cutPlainParameter, cutParameter)
	}
	for _, spelling := range spellings {
		for i, before := range cuts {
			read := cutSegments(spelling, before)
			if !give(read) {
				return
			}
			if !slashes {
				continue
			}
			read = decodeSlashes(read)
			for _, after := range cuts[i:] { // the others would find nothing more to cut
				if !give(cutSegments(read, after)) {
					return
				}
			}
		}
	}
}

func decodeDelimiters(path []byte) []byte {
	decoded := make([]byte, 0, len(path))
	for i := 0; i < len(path); i++ {
		if path[i] == '%' {
			if c := byte(hexValue(path, i+1)<<4 | hexValue(path, i+2)); escapeMarks[c] == EncodedDelimiter {
				decoded = append(decoded, c)
				i += 2
				continue
			}
		}
		decoded = append(decoded, path[i])
	}
	return decoded
}

func decodeSlashes(path []byte) []byte {
	return bytes.ReplaceAll(path, []byte("%2F"), []byte("/"))
}

// cutSegments returns a copy of path in which each segment is replaced with the result of cut.
func cutSegments(path []byte, cut func(segment []byte) []byte) []byte {
	kept := make([]byte, 0, len(path))
	for segment := range bytes.SplitSeq(path[1:], []byte("/")) {
		kept = append(append(kept, '/'), cut(segment)...)
	}
	return kept
}

// canonicalAgain normalizes a canonical path that was cut or decoded.
func canonicalAgain(path []byte) []byte {
	again, err := Canonical(path)
	if err != nil { // impossible, since it is still a valid path
		panic(fmt.Sprintf("routing: %q: %v", path, err))
	}
	return again.Canonical
}

package requirement

import (
	"bytes"
	"net/url"
	"slices"
	"strings"

	"grapevine/gateway/spec"
)

// path is a request's path, as it is sent and as lenient servers read it.
type path struct {
	raw []byte
	// folded is decoded and in lower case. It has no empty segments, dot segments or path parameters.
	folded []byte
	// shifted is set if servers differ in how many segments the path has, and moved if they also differ in its first one.
	shifted, moved bool
}

// maxDecodings is more than the servers behind a gateway decode a path in turn.
const maxDecodings = 3

// read sets p to the path of a target, and reuses its memory.
func (p *path) read(target []byte) {
	raw, _, _ := bytes.Cut(target, []byte("?"))
	*p = path{raw: raw, folded: p.folded[:0]}
	for i, c := range raw {
		endsSegment := i+1 == len(raw) || raw[i+1] == '/'
		switch {
		case c == '%', c == ';', c == '\\', c > '~', c == '.' && endsSegment, c == '/' && i > 0 && raw[i-1] == '/':
			p.readUnusual()
			return
		case 'A' <= c && c <= 'Z':
			c += 'a' - 'A'
		}
		p.folded = append(p.folded, c)
	}
}

func (p *path) readUnusual() {
	const cutAt = ";?#\x00"
	text := string(p.raw)
	for range maxDecodings {
		text = unescape(text)
	}
	text = strings.ToLower(strings.ToUpper(strings.ReplaceAll(text, `\`, "/")))
	p.shifted = strings.Count(text, "/") > bytes.Count(p.raw, []byte("/"))
	p.moved = p.shifted && strings.ContainsAny(text, cutAt)
	p.folded = p.folded[:0]
	for segment := range strings.SplitSeq(strings.TrimSuffix(strings.TrimPrefix(text, "/"), "/"), "/") {
		if end := strings.IndexAny(segment, cutAt); end >= 0 {
			segment = segment[:end]
		}
		// Windows ignores dots and spaces at the end of a name.
		if name := strings.TrimSpace(strings.TrimRight(segment, ". \t\r\n")); name != "" {
			p.folded = append(append(p.folded, '/'), name...)
			continue
		}
		p.shifted = true
		p.moved = p.moved || strings.Count(segment, ".") > 1
	}
}

// unescape decodes the valid escapes, and keeps the others.
func unescape(text string) string {
	parts := strings.Split(text, "%")
	for i := 1; i < len(parts); i++ {
		parts[i] = "%" + parts[i]
		if decoded, err := url.PathUnescape(parts[i]); err == nil {
			parts[i] = decoded
		}
	}
	return strings.Join(parts, "")
}

// nextSegment returns the first segment of a path that is not empty, and the path after it.
func nextSegment(path []byte) (segment, rest []byte) {
	end := bytes.IndexByte(path[1:], '/') + 1
	if end == 0 {
		end = len(path)
	}
	return path[1:end], path[end:]
}

// pattern is a set of paths.
type pattern struct {
	segments []string // "" stands for any one
	below    bool     // further segments may follow
}

func newPattern(t spec.Template) (p pattern) {
	for _, s := range t.Segments {
		switch s.Kind {
		case spec.Literal:
			p.segments = append(p.segments, s.Text)
		case spec.Parameter:
			p.segments = append(p.segments, "")
		default:
			p.below = true
		}
	}
	return p
}

// fold returns the pattern for path.folded.
func (p pattern) fold() pattern {
	folded := pattern{below: p.below}
	for _, segment := range p.segments {
		var one path
		one.read([]byte("/" + segment))
		folded.segments = append(folded.segments, strings.Split(strings.TrimPrefix(string(one.folded), "/"), "/")...)
	}
	return folded
}

// matches ignores a trailing slash, as routes do.
func (p pattern) matches(path []byte) bool {
	for _, want := range p.segments {
		if len(path) <= 1 {
			return false
		}
		var segment []byte
		segment, path = nextSegment(path)
		if want != "" && want != string(segment) {
			return false
		}
	}
	return p.below || len(path) <= 1
}

// mayBeIn reports whether any server may read the path as one of a folded pattern.
func (p *path) mayBeIn(folded pattern) bool {
	if !p.moved && !(p.shifted && slices.Contains(folded.segments, "")) {
		return folded.matches(p.folded)
	}
	// Servers only ever drop segments, so it is enough to find the literals in their order.
	rest := p.folded
	for _, want := range folded.segments {
		for segment := []byte(nil); string(segment) != want; segment, rest = nextSegment(rest) {
			if len(rest) == 0 {
				return false
			}
		}
	}
	return true
}

// isSurelyIn reports whether all servers read the path as one of a pattern.
func (p *path) isSurelyIn(exact pattern) bool { return !p.shifted && exact.matches(p.raw) }

// overlaps reports whether the patterns have a common path.
func (p pattern) overlaps(other pattern) bool {
	if len(p.segments) > len(other.segments) {
		p, other = other, p
	}
	for i, segment := range p.segments {
		if segment != "" && other.segments[i] != "" && segment != other.segments[i] {
			return false
		}
	}
	return p.below || len(p.segments) == len(other.segments)
}

// isIn reports whether other has all paths of p.
func (p pattern) isIn(other pattern) bool {
	return (other.below || !p.below) && other.matches([]byte(strings.Join(append([]string{""}, p.segments...), "/")+"/"))
}

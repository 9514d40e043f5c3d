package spec

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"

	"grapevine/internal/base/httpsyntax"
)

// groupReference matches the references of regexp.Expand, and $$ for a $.
var groupReference = regexp.MustCompile(`\$(?:\{(\w+)\}|(\w+)|(\$))`)

func (r *Rewrite) check(c *checks) {
	r.checkGroups(c)
	if c.failed("to") {
		return
	}
	if err := checkReplacement(r.To, strings.HasPrefix(string(r.Regex), "^")); err != nil {
		c.fault("to", "%v", err)
	}
}

func (r *Rewrite) checkGroups(c *checks) {
	if r.Regex == "" {
		return
	}
	re, _ := syntax.Parse(string(r.Regex), syntax.Perl) // decoding has checked it
	groups, refs := re.CapNames(), groupReference.FindAllStringSubmatch(r.To, -1)
	if re.MaxCap() > maxGroups {
		c.faultSince1("regex", "has more than the limit of %d groups: write (?:...) for those that to doesn't use", maxGroups)
	}
	if len(refs) > maxGroups {
		c.faultSince1("to", "has more than the limit of %d references to groups", maxGroups)
	}
	for _, ref := range refs {
		name := ref[1] + ref[2]
		if name != "" && !slices.Contains(groups, name) && !isGroup(name, len(groups)) {
			c.fault("to", "%s names a group that regex does not have%s", ref[0], bracesHint(ref[2]))
		}
	}
}

func isGroup(name string, count int) bool {
	n, err := strconv.Atoi(name)
	return err == nil && n < count && name == strconv.Itoa(n)
}

// bracesHint returns advice for $1x, which Go reads as the group named "1x".
func bracesHint(name string) string {
	digits := strings.TrimRight(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_")
	if digits == "" || digits == name {
		return ""
	}
	return fmt.Sprintf(": write ${%s}%s", digits, strings.TrimPrefix(name, digits))
}

// checkReplacement checks that the text between the group references is an escaped path. If first is set, it
// must begin with a slash. An empty replacement removes the matches.
func checkReplacement(to string, first bool) error {
	const reference = "\x00" // placeholder for a reference
	if strings.Contains(to, reference) {
		return fmt.Errorf("must not contain %q", rune(0))
	}
	literal := groupReference.ReplaceAllStringFunc(to, func(ref string) string {
		if ref == "$$" {
			return "$"
		}
		return reference
	})
	if first && literal != "" && literal[0] != '/' && !strings.HasPrefix(literal, reference) {
		return errors.New("must begin with / or with a group, as $1, because regex begins with ^")
	}
	for i, c := range literal {
		switch {
		case c == '?':
			return errors.New("a path must not contain ?: change the query with transforms.query")
		case c == '#':
			return errors.New("a path must not contain #")
		case c == 0 || c == '/' || c == '%':
		case c > '~' || !isPathByte(byte(c)):
			return fmt.Errorf("must not contain %q: escape it with %%", []rune(literal[i:])[0])
		}
	}
	if !wellEscaped(literal) {
		return errBadEscape
	}
	return checkSegments(literal)
}

// checkSegments refuses dot segments that every replacement would contain. The first and last segments are
// ignored, because they may be parts of longer ones.
func checkSegments(literal string) error {
	segments := strings.Split(literal, "/")
	for _, s := range segments[min(1, len(segments)-1) : len(segments)-1] {
		if dots := strings.NewReplacer("%2e", ".", "%2E", ".").Replace(s); dots == "." || dots == ".." {
			return fmt.Errorf("segment %q: dot segments never reach a backend", s)
		}
	}
	return nil
}

var errBadEscape = errors.New("% must be followed by two hex digits")

// wellEscaped reports whether every % is followed by two hex digits.
func wellEscaped(s string) bool {
	for i := range len(s) {
		if s[i] == '%' && (i+2 >= len(s) || httpsyntax.Unhex(s[i+1]) < 0 || httpsyntax.Unhex(s[i+2]) < 0) {
			return false
		}
	}
	return true
}

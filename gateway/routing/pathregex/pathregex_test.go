package pathregex_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"grapevine/gateway/routing"
	"grapevine/gateway/routing/pathregex"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

func TestImportedExpressionsMatchLikeOnDecodedPaths(t *testing.T) {
	random := testseed.Random(t, 2)
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	invalid := spec.Regex(pathregex.InvalidUTF8).Whole()
	count := 3000
	if testutil.Short() {
		count = 300
	}
	for range count {
		regex, unit := pick("/", "/", "(?i)/", ".*"), pathregex.Unit(random.IntN(2))
		for range 1 + random.IntN(3) {
			regex += pick(".", ".", "[^/]", "[^a]", "[^ ]", `\d`, `\w`, `\W`, "[ é]", "é", "2", "0", "a", "k", " ", "%", ";", `\+`, "(a|.+)", `(?:a\b)`) +
				pick("", "", "*", "+", "?", "{2}", "+?")
		}
		translated, ok := pathregex.Translate(regex, unit)
		if !ok && unit == pathregex.Runes && strings.HasPrefix(regex, "(?i)") && strings.Contains(regex, `\W`) {
			continue // the class has all but two of the characters above ASCII
		} else if !ok {
			t.Fatalf("%s has no translation", regex)
		}
		decode := func(text string) string { // bytes become runes without case
			if unit == pathregex.Runes {
				return text
			}
			var runes []rune
			for _, b := range []byte(text) {
				runes = append(runes, rune(b)+rune(b>>7)*0x4E00)
			}
			return string(runes)
		}
		got, want := spec.Regex(translated.Regex).Whole(), regexp.MustCompile("^(?:"+decode(regex)+")$")
		for range 60 {
			path, sent := "/", "/"
			for range random.IntN(4) {
				c := pick("a", "A", "2", "0", "k", " ", "%", ";", "+", "é", "É", "€", "😀", "\x80", "\xc3")
				if path += c; strings.Contains(";+", c) && random.IntN(2) == 0 {
					sent += c
					continue
				}
				for _, b := range []byte(c) {
					sent += fmt.Sprintf("%%%02x", b)
				}
			}
			p, _ := routing.Canonical([]byte(sent))
			if invalid.Match(p.Canonical) == utf8.ValidString(path) {
				t.Fatalf("InvalidUTF8 is wrong for %s", p.Canonical)
			}
			if (utf8.ValidString(path) || !translated.NeedsUTF8) && got.Match(p.Canonical) != want.MatchString(decode(path)) {
				t.Fatalf("unit %d: %s and its translation %s differ for %s", unit, regex, translated.Regex, p.Canonical)
			}
		}
	}
}

func TestImportKeepsCommonExpressions(t *testing.T) {
	for _, regex := range []string{`^/api/.*`, `^/u/([^/]+)/x$`, `(?i).*\.(png|gif)$`, `^/v[0-9]+/(.+).*`, `^/admin\b.*`} {
		if got, ok := pathregex.Translate(regex, pathregex.Bytes); !ok || got.Regex != regex {
			t.Errorf("%s: got %s, %t", regex, got.Regex, ok)
		}
	}
}

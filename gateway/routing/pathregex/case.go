package pathregex

import (
	"regexp/syntax"
	"unicode"
)

// KeepExcludedLetters returns an expression in which a class such as [A-Za-vx-z] still excludes w when case is ignored, as [^w] does.
// Translate writes negated classes in that form. The result is for ASCII text. An invalid expression is returned as it is.
func KeepExcludedLetters(regex string) string {
	parsed, err := syntax.Parse(regex, syntax.Perl)
	if err != nil || !excludeCapitals(parsed) {
		return regex
	}
	return parsed.String()
}

// excludeCapitals changes the classes of re that have all capitals, and some but not all lower-case letters. It reports whether there
// are any.
func excludeCapitals(re *syntax.Regexp) (changed bool) {
	for _, sub := range re.Sub {
		changed = excludeCapitals(sub) || changed
	}
	if re.Op != syntax.OpCharClass {
		return changed
	}
	var has [unicode.MaxASCII + 1]bool
	for i := 0; i < len(re.Rune); i += 2 {
		for r := re.Rune[i]; r <= min(re.Rune[i+1], unicode.MaxASCII); r++ {
			has[r] = true
		}
	}
	kept := 0
	for lower := 'a'; lower <= 'z'; lower++ {
		if !has[unicode.ToUpper(lower)] {
			return false
		}
		has[unicode.ToUpper(lower)] = has[lower]
		if has[lower] {
			kept++
		}
	}
	if kept == 0 || kept == 26 {
		return false
	}
	re.Rune = nil
	for r, isIn := range has {
		if isIn {
			re.Rune = append(re.Rune, rune(r), rune(r))
		}
	}
	return true
}

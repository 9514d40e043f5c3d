package spec

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/internal/syntax"
)

// directives contains the directives of Cache-Control in responses (RFC 9111 §5.2.2, RFC 5861, RFC 8246). The value is
// true if a directive needs a number of seconds.
var directives = map[string]bool{
	"max-age": true, "s-maxage": true, "stale-while-revalidate": true, "stale-if-error": true,
	"immutable": false, "must-revalidate": false, "must-understand": false, "no-cache": false, "no-store": false,
	"no-transform": false, "private": false, "proxy-revalidate": false, "public": false,
}

var directiveNames = slices.Sorted(func(yield func(string) bool) {
	for name := range directives {
		if !yield(name) {
			return
		}
	}
})

var onlyDigits = regexp.MustCompile(`^[0-9]+$`)

// cacheControlProblem returns the reason why browsers and caches would not understand a Cache-Control value, or "".
// It accepts unknown directives, because some caches have directives of their own. But it reports unknown directives
// that are probably misspelled.
func cacheControlProblem(value string) string {
	for directive := range strings.SplitSeq(value, ",") {
		directive = strings.TrimSpace(directive)
		name, argument, _ := strings.Cut(directive, "=")
		name = strings.ToLower(name)
		timed, known := directives[name]
		switch seconds, isTime := secondsIn(directive); {
		case timed && onlyDigits.MatchString(strings.Trim(argument, `"`)):
		case timed:
			if seconds, isTime = secondsIn(argument); !isTime {
				seconds = "3600"
			}
			return fmt.Sprintf("%s needs a number of seconds: write %s=%s", name, name, seconds)
		case isTime:
			return fmt.Sprintf("%q has no meaning for browsers: write max-age=%s", syntax.Shorten(directive), seconds)
		case !known:
			if hint := DidYouMean(firstWord(name), slices.Values(directiveNames)); hint != "" {
				return fmt.Sprintf("browsers ignore %q%s", syntax.Shorten(directive), hint)
			}
		}
	}
	return ""
}

// firstWord returns the name in a directive such as "max-age: 60".
func firstWord(directive string) string { return directive[:endOf(directive, ": ")] }

// secondsIn parses a number of seconds, or a duration such as 1h. It returns the number of seconds.
func secondsIn(text string) (seconds string, ok bool) {
	if onlyDigits.MatchString(text) {
		return text, true
	}
	d, err := time.ParseDuration(text)
	return fmt.Sprint(int64(d / time.Second)), err == nil && d >= time.Second
}

// noticeCacheControl adds a notice for each Cache-Control header whose value browsers and caches would not understand.
func noticeCacheControl(c *checks, field string, headers map[HeaderName]HeaderValue) {
	for name, value := range headers {
		if !strings.EqualFold(string(name), "Cache-Control") {
			continue
		}
		if problem := cacheControlProblem(string(value)); problem != "" {
			c.notice(join(field, string(name)), "%s", problem)
		}
	}
}

package spec

import (
	"slices"
	"strings"

	"grapevine/gateway/spec/syntax"
	"grapevine/internal/base/xslices"
)

// SecurityHeaders adds response headers that make browsers protect their users.
type SecurityHeaders struct {
	Meta
	Enabled *bool                      `json:"enabled,omitzero" access:"none" owner:"none" bare:"true" default:"true" doc:"false: add none; on and off can be written in place of all fields"`
	Headers map[HeaderName]HeaderValue `json:"headers,omitzero" access:"none" owner:"none" default:"X-Content-Type-Options: nosniff, X-Frame-Options: SAMEORIGIN, Referrer-Policy: strict-origin-when-cross-origin" doc:"further headers, and other values for the defaults; an empty value leaves a default out"`
}

// IsEnabled reports whether headers are added, which is the default. It returns false if s is nil.
func (s *SecurityHeaders) IsEnabled() bool { return s != nil && onByDefault(s.Enabled) }

// DefaultSecurityHeaders returns the default of SecurityHeaders.Headers.
func DefaultSecurityHeaders() map[HeaderName]HeaderValue {
	return map[HeaderName]HeaderValue{
		"X-Content-Type-Options": "nosniff",
		"X-Frame-Options":        "SAMEORIGIN",
		"Referrer-Policy":        "strict-origin-when-cross-origin",
	}
}

// effectiveValues contains the values that browsers support, by header. Browsers ignore a header with any other value.
var effectiveValues = map[string][]string{
	"x-content-type-options": {"nosniff"},
	"x-frame-options":        {"DENY", "SAMEORIGIN"},
	"referrer-policy": {
		"no-referrer", "no-referrer-when-downgrade", "origin", "origin-when-cross-origin", "same-origin", "strict-origin",
		"strict-origin-when-cross-origin", "unsafe-url",
	},
}

func (s *SecurityHeaders) check(c *checks) {
	noticeSecrets(c, "headers", s.Headers)
	for name, value := range xslices.ByKey(s.Headers) {
		field := "headers." + string(name)
		switch lower := strings.ToLower(string(name)); {
		case lower == "strict-transport-security":
			c.fault(field, "use hsts in gateway/config/https")
		case strings.HasPrefix(lower, "access-control-"):
			c.fault(field, "use cors")
		case value != "":
			checkHeader(c, field, name)
			checkEffect(c, field, string(value), effectiveValues[lower])
		}
	}
}

// checkEffect checks that browsers support each value in a comma-separated list. known contains the supported
// values. If it is empty, all values are accepted.
func checkEffect(c *checks, field, list string, known []string) {
	for value := range strings.SplitSeq(list, ",") {
		value = strings.TrimSpace(value)
		if len(known) > 0 && !slices.ContainsFunc(known, func(k string) bool { return strings.EqualFold(k, value) }) {
			c.fault(field, "browsers ignore %q: write one of %s", syntax.Shorten(value), strings.Join(known, ", "))
		}
	}
}

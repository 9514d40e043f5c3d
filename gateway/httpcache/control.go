package httpcache

import (
	"bytes"
	"net/http"
	"time"

	"grapevine/gateway/exchange"
)

// absent is the value of a directive that a message doesn't have.
const absent time.Duration = -1

// control has the directives of Cache-Control.
type control struct {
	maxAge, sharedMaxAge, whileRevalidate, ifError time.Duration

	noStore, noCache, private, public, mustRevalidate, mustUnderstand bool

	expires bool   // the field Expires counts
	field   string // that has the directives
}

func newControl() control {
	return control{maxAge: absent, sharedMaxAge: absent, whileRevalidate: absent, ifError: absent}
}

func parseControl(fields exchange.Fields) control {
	c := newControl()
	c.field = "Cache-Control"
	c.expires = fields.Has("Expires")
	for line := range fields.Values("Cache-Control") {
		for len(line) > 0 {
			var directive []byte
			directive, line = cutDirective(line)
			name, value, _ := bytes.Cut(directive, []byte("="))
			c.set(string(bytes.ToLower(bytes.TrimSpace(name))), value)
		}
	}
	return c
}

// set ignores the lists of fields in no-cache and private, so they apply to the whole response.
func (c *control) set(name string, value []byte) {
	if d := c.duration(name); d != nil {
		setSeconds(d, value)
	}
	switch name {
	case "no-store":
		c.noStore = true
	case "no-cache":
		c.noCache = true
	case "private":
		c.private = true
	case "public":
		c.public = true
	case "must-revalidate", "proxy-revalidate":
		c.mustRevalidate = true
	case "must-understand":
		c.mustUnderstand = true
	}
}

// duration returns the field of a directive with seconds, or nil for other directives.
func (c *control) duration(name string) *time.Duration {
	switch name {
	case "max-age":
		return &c.maxAge
	case "s-maxage":
		return &c.sharedMaxAge
	case "stale-while-revalidate":
		return &c.whileRevalidate
	case "stale-if-error":
		return &c.ifError
	}
	return nil
}

func (c *control) hasLifetime() bool {
	return c.maxAge != absent || c.sharedMaxAge != absent || c.expires
}

// cutDirective cuts a list at its first comma outside a quoted string. A quote without an end hides nothing.
func cutDirective(list []byte) (directive, rest []byte) {
	quoted := false
	for i := 0; i < len(list); i++ {
		switch c := list[i]; {
		case c == '"':
			quoted = !quoted
		case c == '\\' && quoted:
			i++
		case c == ',' && !quoted:
			return list[:i], list[i+1:]
		}
	}
	if quoted {
		directive, rest, _ = bytes.Cut(list, []byte(","))
		return directive, rest
	}
	return list, nil
}

// setSeconds uses the shortest of several values, and 0 for an invalid one (RFC 9111 §4.2.1).
func setSeconds(d *time.Duration, value []byte) {
	value = bytes.TrimSpace(value)
	if len(value) > 2 && value[0] == '"' && value[len(value)-1] == '"' {
		value = value[1 : len(value)-1]
	}
	if now := seconds(value); *d == absent || now < *d {
		*d = now
	}
}

// seconds parses delta-seconds (RFC 9111 §1.2.2). It returns 0 for invalid ones.
func seconds(text []byte) time.Duration {
	n, _ := number(text)
	return time.Duration(min(n, 1<<31)) * time.Second
}

// number parses digits. A number that is too large becomes a large one.
func number(text []byte) (n int64, ok bool) {
	for _, c := range text {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = min(n*10+int64(c-'0'), 1<<58)
	}
	return n, len(text) > 0
}

// dateOf returns the zero time if the field is missing or invalid.
func dateOf(fields exchange.Fields, name string) (date time.Time) {
	if value := fields.Get(name); value != nil {
		date, _ = http.ParseTime(string(value))
	}
	return date
}

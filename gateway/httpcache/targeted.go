package httpcache

import (
	"bytes"
	"regexp"
	"sync"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/httpsyntax"
)

// sfMember matches the key, the value and the following comma of the first member of a dictionary.
var sfMember = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(` + httpsyntax.StructuredKey + `)(?:=(` + httpsyntax.StructuredItem + `|` + httpsyntax.StructuredInnerList + `))?` + httpsyntax.StructuredParameters + `[ \t]*(?:(,)[ \t]*|$)`)
})

// controlOf returns the directives of a response that apply to the route.
func (p *Policy) controlOf(fields exchange.Fields) control {
	if p.spec.CDNCacheControl {
		if c, ok := parseTargeted(fields.Joined("CDN-Cache-Control")); ok {
			return c
		}
	}
	return parseControl(fields)
}

// parseTargeted parses a targeted field. It returns false for an empty or invalid one, which is ignored (RFC 9213 §2.1).
func parseTargeted(text []byte) (c control, ok bool) {
	members := map[string][]byte{} // the last of several counts
	text = bytes.TrimSpace(text)
	for more := true; more; {
		m := sfMember().FindSubmatch(text)
		if m == nil {
			return c, false
		}
		members[string(m[1])] = m[2]
		text = text[len(m[0]):]
		more = m[3] != nil
	}
	c = newControl()
	c.field = "CDN-Cache-Control"
	for name, value := range members {
		if _, isNumber := number(value); !isNumber && c.duration(name) != nil {
			return c, false
		}
		if string(value) != "?0" {
			c.set(name, value)
		}
	}
	return c, true
}

package compression

import (
	"bytes"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// pattern matches media types. application/json also matches all types that end with +json, and application/xml all
// types that end with +xml.
type pattern struct {
	main, sub string // sub may be *
	suffix    string // +json, +xml or ""
}

func patternsOf(types []spec.MediaType) []pattern {
	patterns := make([]pattern, len(types))
	for i, t := range types {
		essence, _, _ := strings.Cut(string(t), ";")
		main, sub, _ := strings.Cut(strings.ToLower(strings.TrimSpace(essence)), "/")
		patterns[i] = pattern{main: main, sub: sub}
		if main == "application" && (sub == "json" || sub == "xml") {
			patterns[i].suffix = "+" + sub
		}
	}
	return patterns
}

func (p *pattern) matches(main, sub []byte) bool {
	if (p.main == "*" || exchange.EqualName(main, p.main)) && (p.sub == "*" || exchange.EqualName(sub, p.sub)) {
		return true
	}
	at := len(sub) - len(p.suffix)
	return p.suffix != "" && at > 0 && exchange.EqualName(sub[at:], p.suffix)
}

// matchesType reports whether responses with this Content-Type are compressed.
func (p *Policy) matchesType(contentType []byte) bool {
	essence, _, _ := bytes.Cut(contentType, semicolon)
	main, sub, ok := bytes.Cut(bytes.TrimSpace(essence), []byte("/"))
	if !ok || neverCompressed(main, sub) {
		return false
	}
	for i := range p.types {
		if p.types[i].matches(main, sub) {
			return true
		}
	}
	return false
}

// neverCompressed reports whether responses of a type are never compressed, whatever the settings are. Other proxies
// could delay the events of a compressed event stream. gRPC and Connect compress each message themselves.
func neverCompressed(main, sub []byte) bool {
	if exchange.EqualName(main, "text") {
		return exchange.EqualName(sub, "event-stream")
	}
	return exchange.EqualName(main, "application") && (beginsWith(sub, "grpc") || beginsWith(sub, "connect+"))
}

func beginsWith(name []byte, prefix string) bool {
	return len(name) >= len(prefix) && exchange.EqualName(name[:len(prefix)], prefix)
}

package forwardauth

import (
	"strings"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
)

func addForClient(x *exchange.Exchange) {
	if x.Granted != nil {
		x.Response.Fields = append(x.Response.Fields, x.Granted.Client...)
	}
}

// keepPrivate forbids shared caches to store a response with a cookie of the service, because they would give the
// session to other clients. The client's own cache keeps its directives.
func keepPrivate(x *exchange.Exchange) {
	fields := &x.Response.Fields
	granted := x.Granted != nil && x.Granted.Client.Has("Set-Cookie")
	if !granted && x.Reason != errcode.ForwardAuthRefused.Name || !fields.Has("Set-Cookie") {
		return
	}
	control := append(x.Scratch(), "private"...)
	for value := range fields.Values("Cache-Control") {
		for _, directive := range directives(string(value)) {
			name, _, _ := strings.Cut(strings.ToLower(directive), "=")
			if name != "" && name != "public" && name != "private" && name != "s-maxage" {
				control = append(append(control, ", "...), directive...)
			}
		}
	}
	fields.DelFunc(exchange.InstructsCaches)
	fields.Add("Cache-Control", x.Keep(control))
}

// directives splits a value of Cache-Control at the commas that are not in quotes.
func directives(value string) (list []string) {
	start, quoted := 0, false
	for i := range len(value) {
		switch {
		case value[i] == '"':
			quoted = !quoted
		case value[i] == ',' && !quoted:
			list, start = append(list, strings.TrimSpace(value[start:i])), i+1
		}
	}
	return append(list, strings.TrimSpace(value[start:]))
}

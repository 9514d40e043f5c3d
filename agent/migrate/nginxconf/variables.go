package nginxconf

import (
	"maps"
	"net/textproto"
	"regexp"
	"slices"
	"strings"

	"grapevine/gateway/spec"
)

// Variable matches $name, ${name} and $1.
var Variable = regexp.MustCompile(`\$(?:(\d)|(\w+)|\{(\w+)\})`)

// HasVariable reports whether a text may have a variable.
func HasVariable(text string) bool { return strings.Contains(text, "$") }

// ReplaceVariables replaces each variable with the result of value for its name, which is in lower case.
func ReplaceVariables(text string, value func(name string) string) string {
	return Variable.ReplaceAllStringFunc(text, func(written string) string {
		return value(strings.ToLower(strings.Trim(written, "${}")))
	})
}

// placeholders has the variables for which the gateway has a placeholder.
var placeholders = map[string]string{
	"remote_addr": "{client}", "scheme": "{scheme}", "host": "{host}", "server_port": "{port}", "request_method": "{method}",
	"request_uri": "{uri}", "uri": "{path}", "document_uri": "{path}", "args": "{query}", "query_string": "{query}", "request_id": "{correlationId}",
	"proxy_add_x_forwarded_for": "{header:X-Forwarded-For}", "content_type": "{header:Content-Type}",
}

// RequestText converts an expanded text with variables. more has further placeholders, or "" for a variable to refuse. missing is a variable that can't
// be converted, or "".
func RequestText(expanded string, more map[string]string) (_ spec.RequestText, missing string) {
	var text strings.Builder
	done := 0
	for _, at := range Variable.FindAllStringIndex(expanded, -1) {
		name := strings.Trim(expanded[at[0]:at[1]], "${}")
		placeholder, replaced := more[name]
		if !replaced {
			placeholder = placeholders[name]
		}
		if header := HeaderOf(name); header != "" {
			placeholder = "{header:" + header + "}"
		}
		if placeholder == "" || new(spec.RequestText).UnmarshalText([]byte(placeholder)) != nil {
			return "", "$" + name
		}
		text.WriteString(strings.ReplaceAll(expanded[done:at[0]], "{", "{{") + placeholder)
		done = at[1]
	}
	return spec.RequestText(strings.TrimSpace(text.String() + strings.ReplaceAll(expanded[done:], "{", "{{"))), ""
}

// HeaderOf returns the header that a variable such as http_user_agent stands for, or "".
func HeaderOf(variable string) string {
	name, ok := strings.CutPrefix(variable, "http_")
	if !ok {
		return ""
	}
	return textproto.CanonicalMIMEHeaderKey(strings.ReplaceAll(name, "_", "-"))
}

// OnlyVariable returns the name of the variable of which an expanded text consists, or "".
func OnlyVariable(expanded string) string {
	if Variable.FindString(expanded) != expanded {
		return ""
	}
	return strings.Trim(expanded, "${}")
}

// IsOfConnection reports whether a header describes a connection or the framing of a body. The gateway sets those itself.
func IsOfConnection(header string) bool {
	return slices.Contains([]string{"upgrade", "connection", "keep-alive", "proxy-connection", "te", "transfer-encoding", "content-length", "expect"}, strings.ToLower(header))
}

// WithUser returns the placeholders of more, and the one for $remote_user if the route asks for a password. Without a
// password, nginx takes a name that nobody has checked.
func WithUser(more map[string]string, credentials *spec.Credentials) map[string]string {
	if credentials == nil {
		return more
	}
	all := map[string]string{"remote_user": "{caller}"}
	maps.Copy(all, more)
	return all
}

// HeadersIn returns the headers of the request that the variables of a text stand for.
func HeadersIn(text string) (headers []string) {
	for _, written := range Variable.FindAllString(text, -1) {
		if header := HeaderOf(strings.ToLower(strings.Trim(written, "${}"))); header != "" {
			headers = append(headers, header)
		}
	}
	return headers
}

// HashOn converts the key of nginx's directive hash. It returns "" if the gateway has no counterpart.
func HashOn(key string) spec.HashOn {
	name := OnlyVariable(key)
	switch kind, rest, _ := strings.Cut(name, "_"); {
	case name == "remote_addr", name == "binary_remote_addr":
		return "ip"
	case name == "uri", name == "request_uri":
		return "path"
	case kind == "http":
		return spec.HashOn("header:" + HeaderOf(name))
	case kind == "cookie":
		return spec.HashOn("cookie:" + rest)
	case kind == "arg":
		return spec.HashOn("query:" + rest)
	}
	return ""
}

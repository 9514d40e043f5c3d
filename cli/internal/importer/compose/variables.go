package compose

import (
	"regexp"
	"strings"

	"grapevine/cli/internal/importer/source"
)

// variables returns the value of a variable, and whether it is set.
type variables func(name string) (value string, set bool)

func (l *Loader) shell(name string) (string, bool) {
	value := l.Getenv(name)
	return value, value != ""
}

func (vs variables) withDefaults(values []Value) variables {
	defaults := map[string]string{}
	for _, v := range values {
		defaults[v.Name] = v.Text
	}
	return vs.or(defaults)
}

func (vs variables) or(defaults map[string]string) variables {
	return func(name string) (string, bool) {
		if value, set := vs(name); set {
			return value, true
		}
		value, set := defaults[name]
		return value, set
	}
}

// unknown surrounds the name of a variable without a value. Compose inserts nothing, but the variable may be set where
// Compose runs. That only matters if the text is converted, so the fault is left to Known.
const unknown = "\x00"

// Known returns text, which is part of a Value at n. It is a fault if it has a variable without a value.
func Known(n *source.Node, text string) string {
	if _, rest, found := strings.Cut(text, unknown); found {
		name, _, _ := strings.Cut(rest, unknown)
		n.Fail("has a variable without a value, $%s: set it in the environment or in .env, or write $$ for $", name)
	}
	return Written(text)
}

var unknownVariable = regexp.MustCompile(unknown + "([^" + unknown + "]*)" + unknown)

// Written returns text with ${NAME} for each variable without a value.
func Written(text string) string { return unknownVariable.ReplaceAllString(text, "$${$1}") }

// IsUnknown reports whether text begins with a variable without a value.
func IsUnknown(text string) bool { return strings.HasPrefix(text, unknown) }

var variable = regexp.MustCompile(`\$(?:\$|([A-Za-z_]\w*)|\{(\w*)(\}|:?[-+?])?)`)

// expand replaces $$ and variables.
func (vs variables) expand(n *source.Node, text string, depth int) string {
	var b strings.Builder
	for {
		at := variable.FindStringIndex(text)
		if at == nil {
			return b.String() + text
		}
		m := variable.FindStringSubmatch(text[at[0]:at[1]])
		b.WriteString(text[:at[0]])
		text = text[at[1]:]
		name, operator := m[1]+m[2], m[3]
		value, set := vs(name)
		set = set && (value != "" || !strings.HasPrefix(operator, ":"))
		argument, valid := "", m[1] != "" || operator == "}"
		if !valid && operator != "" && depth < maxDepth {
			argument, text, valid = cutArgument(text)
		}
		switch {
		case m[0] == "$$":
			value = "$"
		case !valid:
			value = unknown + m[0][1:] + unknown
		case strings.HasSuffix(operator, "-") && !set, strings.HasSuffix(operator, "+") && set:
			value = vs.expand(n, argument, depth+1)
		case strings.HasSuffix(operator, "+"):
			value = ""
		case !set:
			value = unknown + name + unknown
		}
		if !n.Spend(len(value) + len(argument)) {
			return ""
		}
		b.WriteString(value)
	}
}

// cutArgument cuts text at the brace that closes a variable.
func cutArgument(text string) (argument, rest string, found bool) {
	open := 1
	for i, r := range text {
		switch r {
		case '{':
			open++
		case '}':
			open--
		}
		if open == 0 {
			return text[:i], text[i+1:], true
		}
	}
	return "", "", false
}

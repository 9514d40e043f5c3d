package compose

import (
	"regexp"
	"strings"

	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

// dotEnv returns the variables of sc, with defaults from the file .env in its directory.
func (l *Loader) dotEnv(root *source.Node, sc scope) variables {
	if !exists(sc.path(".env")) {
		return sc.variables
	}
	values, gaps := l.readPairs([]Value{{At: root, Text: sc.path(".env")}}, sc.variables)
	for _, g := range gaps {
		root.Fail("%s", g.Text)
	}
	return sc.withDefaults(values)
}

var (
	// statement matches a comment, or a name with an optional value: in single quotes, in double quotes, or without.
	statement = regexp.MustCompile(`^(?:\s+|#.*|(?:export[ \t]+)?([\pL\pN_.\[\]-]+)[ \t]*(?:\n|$|([=:])[ \t]*(?:'((?:[^'\\]|\\(?s:.))*)'|"((?:[^"\\]|\\(?s:.))*)"|([^'" \t\n].*)|\n|$)))`)

	inSingleQuotes = strings.NewReplacer(`\\`, `\\`, `\'`, `'`)
	inDoubleQuotes = strings.NewReplacer(`\\`, `\`, `\"`, `"`, `\$`, `$$`, `\n`, "\n", `\r`, "\r", `\t`, "\t")
)

// readPairs reads files with the syntax of .env. A value can use the variables outer, and earlier values.
func (l *Loader) readPairs(files []Value, outer variables) (values, gaps []Value) {
	earlier := map[string]string{}
	for _, file := range files {
		data, missing := read(file.At, Known(file.At, file.Text))
		gaps = append(gaps, missing...)
		root := l.Reader.NewRoot(file.Text)
		text, err := spec.Text(data)
		if err != nil {
			root.Fail("%v", err)
			continue
		}
		values = append(values, parsePairs(root, strings.ReplaceAll(text, "\r\n", "\n"), outer, earlier)...)
	}
	return values, gaps
}

func parsePairs(root *source.Node, text string, outer variables, earlier map[string]string) (values []Value) {
	const statementWork = 256 // about the bytes of a Value and its node
	vs := outer.or(earlier)
	for line := 1; text != "" && root.Spend(statementWork); {
		m := statement.FindStringSubmatch(text)
		if m == nil {
			root.At(line, "").Fail("expected NAME=VALUE, with closed quotes")
			break
		}
		v := Value{At: root.At(line, m[1]), Name: m[1]}
		text, line = text[len(m[0]):], line+strings.Count(m[0], "\n")
		if m[2] == "" {
			continue
		}
		plain, _, _ := strings.Cut(m[5], " #")
		v.Text = inSingleQuotes.Replace(m[3]) + vs.expand(v.At, inDoubleQuotes.Replace(m[4])+strings.TrimSpace(plain), 0)
		values, earlier[v.Name] = append(values, v), v.Text
	}
	return values
}

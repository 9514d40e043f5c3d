package fieldguide

import (
	"strings"
)

// Task is something that users often configure. Its example assumes a route shop for /shop/{**rest}, with backends.
type Task struct {
	Title string // continues "to …"
	Key   string // below gateway/; "" if First has all commands
	Value string // is merged into the key
	// Words are what users of other proxies would try, separated by spaces. No two tasks share one.
	Words string
	First string // the commands that create what Value refers to, one on each line
	Note  string
}

// Kind returns the kind of the task's key.
func (t Task) Kind() string { return KindOf("gateway/" + t.Key) }

// Commands returns the lines to paste into a shell.
func (t Task) Commands() []string {
	lines := t.First
	if t.Key != "" {
		lines += "\nagent config set --merge gateway/" + t.Key + " '" + t.Value + "'"
	}
	return strings.Split(strings.TrimSpace(lines), "\n")
}

// Word returns the task's word of which written is a spelling, or "".
func (t Task) Word(written string) string {
	stem := Stem(written)
	for word := range strings.FieldsSeq(t.Words) {
		if Stem(word) == stem {
			return word
		}
	}
	return ""
}

// Hint returns the answer to an unknown field below a path in a value of a kind, or "" if the table has none.
func Hint(kind, path, name string) string {
	for _, t := range Tasks {
		isRelated := kind == "routes" || kind == "clusters" || kind == t.Kind()
		word := t.Word(path + name)
		if word == "" && strings.Contains(t.First+t.Value, TopLevel(path)+".") {
			word = t.Word(name)
		}
		if !isRelated || word == "" {
			continue
		}
		how := "write " + t.Value
		if t.Kind() != kind {
			how += " in gateway/" + strings.Replace(t.Key, "shop", "ID", 1)
		}
		if t.First != "" {
			how = "run: " + strings.Join(t.Commands(), " && ")
		}
		if t.Key == "" {
			how = "use a command"
		}
		return ": to " + t.Title + ", " + how + "; see agent config fields " + word
	}
	return ""
}

var punctuation = strings.NewReplacer("-", "", "_", "", ".", "", " ", "", "[", "", "]", "")

// Stem returns what the spellings of a word have in common. It ignores case, punctuation and English endings.
func Stem(word string) string {
	word = strings.ToLower(punctuation.Replace(word))
	for _, ending := range []string{"ies", "ing", "es", "ed", "s", "e", "y"} {
		if stem, ok := strings.CutSuffix(word, ending); ok && len(stem) > 1 {
			return strings.TrimRight(stem, "s")
		}
	}
	return word
}

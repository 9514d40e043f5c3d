package fieldguide

import (
	"strings"
)

// Task is a recipe for something that users often configure, such as "forward a path to backends". The command "agent config fields
// WORD" prints it, and Hint suggests it when a user writes an unknown field. The examples in all tasks assume a route with the id
// shop, the path /shop/{**rest}, and backends.
type Task struct {
	// Title says what the task achieves. It continues a sentence that begins with "to".
	Title string
	// Key is the key that the example writes, without "gateway/", such as routes/shop. It is empty if the task consists only of the
	// commands in First.
	Key string
	// Value is the example's value, which "agent config set --merge" merges into Key.
	Value string
	// Words are the search terms for the task, separated by spaces. They are the names that users of other proxies would try, such
	// as proxy_pass. A word belongs to only one task.
	Words string
	// First holds the shell commands to run before Key is written, one on each line. They create what Value refers to.
	First string
	// Note is further advice for the user. It may be empty.
	Note string
}

// Kind returns the kind of the task's key, such as "routes" for routes/shop.
func (t Task) Kind() string { return KindOf("gateway/" + t.Key) }

// Commands returns the shell commands that carry out the task: the lines of First, and then the command that writes Key.
func (t Task) Commands() []string {
	lines := t.First
	if t.Key != "" {
		lines += "\nagent config set --merge gateway/" + t.Key + " '" + t.Value + "'"
	}
	return strings.Split(strings.TrimSpace(lines), "\n")
}

// Word returns the search term of the task that has the same Stem as written, or "" if there is none. For example, a user who has
// written proxyPass finds proxy_pass.
func (t Task) Word(written string) string {
	stem := Stem(written)
	for word := range strings.FieldsSeq(t.Words) {
		if Stem(word) == stem {
			return word
		}
	}
	return ""
}

// Hint returns the text to append to the error about an unknown field, or "" if no task matches the field. kind is the kind of the
// key that contains the field, path is the path to the field's parent, and name is the unknown name. For example, the field
// proxy_pass in a route gets a hint that begins with ": to forward a path to backends, write path=".
func Hint(kind, path, name string) string {
	for _, t := range Tasks {
		// Users try settings of every kind in routes and clusters. Keys of other kinds only get the tasks for their kind.
		isRelated := kind == "routes" || kind == "clusters" || kind == t.Kind()
		word := t.Word(path + name)
		// The name alone is enough if the task's example also sets a field below the same top-level field.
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

// punctuation removes the characters that Stem ignores.
var punctuation = strings.NewReplacer("-", "", "_", "", ".", "", " ", "", "[", "", "]", "")

// Stem reduces a word to a form that its different spellings share. It ignores case, punctuation and common English endings. For
// example, "Retries", "retry" and "re-try" all become "retr".
func Stem(word string) string {
	word = strings.ToLower(punctuation.Replace(word))
	for _, ending := range []string{"ies", "ing", "es", "ed", "s", "e", "y"} {
		if stem, ok := strings.CutSuffix(word, ending); ok && len(stem) > 1 {
			return strings.TrimRight(stem, "s")
		}
	}
	return word
}

// Package upgrade finds the rows of docs/operations/upgrading.md that apply to a configuration.
//
// It reads values as JSON, and only the fields that it needs, because those of an older node may be redacted.
package upgrade

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/spec"
)

// Values are the values of a configuration, by key.
type Values map[string]json.RawMessage

// OfFiles returns the values of files, without secrets and certificates.
func OfFiles(f *spec.File) Values {
	v := Values{}
	for key, value := range f.SharedValues() {
		v[key] = value
	}
	for name, l := range f.NamedListeners {
		v["gateway/listeners/"+name] = spec.Encode(l)
	}
	return v
}

// With adds the values of the store to those of files, and returns v. A stored value replaces that of a file. The file's section auth is
// kept under another key, because its allowUncheckedBinding still applies.
func (v Values) With(stored Values) Values {
	if inFile, both := v[authKey]; both && stored[authKey] != nil {
		v[authKey+" in a file"] = inFile
	}
	maps.Copy(v, stored)
	return v
}

// Row is a row of the upgrade page.
type Row struct {
	From  string // the release
	IfYou string // the beginning of the first column
	Then  string // what happens to the keys, and what to do
	// keys returns the keys to which it applies.
	keys func(Values) []string
}

// maxNamed limits the keys that a notice names.
const maxNamed = 5

// Notices returns one notice for each row that applies. Its key is the first one to which the row applies.
func Notices(v Values) (notices []spec.Fault) {
	for _, row := range Rows() {
		keys := row.keys(v)
		if len(keys) == 0 {
			continue
		}
		problem := fmt.Sprintf("in an upgrade from %s, %s", row.From, row.Then)
		switch others := keys[1:]; {
		case len(others) > maxNamed:
			problem += fmt.Sprintf(" (also %s and %d more)", strings.Join(others[:maxNamed], ", "), len(others)-maxNamed)
		case len(others) > 0:
			problem += fmt.Sprintf(" (also %s)", strings.Join(others, ", "))
		}
		notices = append(notices, spec.Fault{Key: keys[0], Problem: problem})
	}
	return notices
}

// decode returns the value of a key, or the zero value. A value of another form is not served, so no row applies to it.
func decode[T any](v Values, key string) (value T) {
	_ = json.Unmarshal(v[key], &value)
	return value
}

// matching returns the sorted keys with a prefix whose values match.
func matching[T any](v Values, prefix string, matches func(T) bool) (keys []string) {
	for key := range v {
		if strings.HasPrefix(key, prefix) && matches(decode[T](v, key)) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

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

// Release has the rows for an upgrade from one release.
type Release struct {
	Commit string
	Level  int // its feature level
	Rows   []Row
}

// Row is a row of the upgrade page. Its texts may have code spans, and no other Markdown.
type Row struct {
	IfYou, Then string
	// keys returns the keys to which it applies. It is nil if a configuration doesn't show that.
	keys func(Values) []string
}

func (r Release) say(text string) string {
	return "in an upgrade from " + r.Commit + ", " + strings.ReplaceAll(text, "`", "")
}

// Advice is for a cluster that has never run a release below the feature level oldest. It removes the notices of such
// releases, and adds one without a key for each row of the others that can't be checked.
func Advice(notices []spec.Fault, oldest int) []spec.Fault {
	for _, release := range Releases {
		if release.Level < oldest {
			notices = slices.DeleteFunc(notices, func(f spec.Fault) bool { return strings.HasPrefix(f.Problem, release.say("")) })
			continue
		}
		for _, row := range release.Rows {
			if row.keys == nil {
				notices = append(notices, spec.Fault{Problem: release.say("the program can't check whether you " + row.IfYou)})
			}
		}
	}
	return notices
}

// maxNamed limits the keys that a notice names.
const maxNamed = 5

// Notices returns one notice for each row that applies. Its key is the first one to which the row applies.
func Notices(v Values) (notices []spec.Fault) {
	for _, release := range Releases {
		notices = append(notices, release.notices(v)...)
	}
	return notices
}

func (r Release) notices(v Values) (notices []spec.Fault) {
	for _, row := range r.Rows {
		if row.keys == nil {
			continue
		}
		keys := row.keys(v)
		if len(keys) == 0 {
			continue
		}
		problem := r.say("if you " + row.IfYou + ": " + row.Then)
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

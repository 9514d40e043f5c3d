package configcmd

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/rogpeppe/go-internal/diff"

	"grapevine/agent/api"
	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// These are the values of difference.Change.
const (
	changeCreate = "create"
	changeUpdate = "update"
	changeDelete = "delete"
)

// difference describes a key whose stored value differs from the wanted value. Scripts read its JSON form, so the names
// of the JSON fields must not change.
type difference struct {
	Key    string `json:"key"`
	Change string `json:"change"`
	Rev    string `json:"rev,omitempty"` // revision of the stored value
	Diff   string `json:"diff"`          // unified diff of the values as YAML

	next wanted // the value to write; zero for a delete
}

// wanted is the value that a key should have.
type wanted struct {
	value     json.RawMessage
	origin    string // file and line that contain the value, for messages
	looksSame bool   // it equals the stored value, except perhaps in hashes that the token may not read
}

// differences compares the stored values with the wanted values, and returns the result sorted by key. If a stored key
// has no wanted value, the result contains it as a key to delete.
func differences(stored []api.Envelope, values map[string]wanted, m *masker) []difference {
	var found []difference
	kept := map[string]bool{}
	for _, e := range stored {
		next, keep := values[e.Key]
		kept[e.Key] = true
		switch {
		case !keep:
			found = append(found, difference{Key: e.Key, Change: changeDelete, Rev: e.ModRev, Diff: unified(e, wanted{}, m)})
		case !isSame(e, next):
			found = append(found, difference{Key: e.Key, Change: changeUpdate, Rev: e.ModRev, Diff: unified(e, next, m), next: next})
		}
	}
	for key, next := range values {
		if !kept[key] {
			found = append(found, difference{Key: key, Change: changeCreate, Diff: unified(api.Envelope{Key: key}, next, m), next: next})
		}
	}
	xslices.SortBy(found, func(d difference) string { return d.Key })
	return found
}

// differencesOf converts the changes that the agent has found, as for a rollback. origin is the name of the new state in the diff's
// header, such as "revision 7". A change for which the agent has sent no values gets an empty Diff.
func differencesOf(changes []api.KeyChange, origin string) []difference {
	found := make([]difference, len(changes))
	for i, change := range changes {
		before, after := cmp.Or(change.Before, &api.Envelope{Key: change.Key}), cmp.Or(change.After, &api.Envelope{})
		found[i] = difference{Key: change.Key, Change: change.Change, Rev: before.ModRev}
		if change.Before != nil || change.After != nil {
			found[i].Diff = unified(*before, wanted{value: after.Value, origin: origin}, nil)
		}
	}
	return found
}

// isSame reports whether the stored value equals the wanted value. It compares their canonical forms, because an older
// version may have stored the same value in another form.
func isSame(e api.Envelope, next wanted) bool {
	if e.Encoding != "" { // wanted values are always JSON
		return false
	}
	return bytes.Equal(canonical(e.Key, e.Value), canonical(e.Key, next.value))
}

// canonical returns a value in the JSON form that this version would store, or only compacted if it can't be decoded.
func canonical(key string, value json.RawMessage) []byte {
	if decoded, err := spec.DecodeStored(key, value); err == nil && decoded.Value != nil {
		return decoded.JSON
	}
	return []byte(command.CompactJSON(value))
}

// unified returns the unified diff of a stored and a wanted value. An empty value means that the key doesn't exist. m is nil
// unless the values come from files.
func unified(e api.Envelope, next wanted, m *masker) string {
	oldName, newName := e.Key+": absent", e.Key+": absent"
	if e.Value != nil {
		oldName = e.Key + ": revision " + command.ShortRev(e.ModRev)
	}
	if next.value != nil {
		newName = e.Key + ": " + next.origin
	}
	before, after := readable(e.Key, e.Value), readable(e.Key, next.value)
	if m != nil {
		before, after = m.mask(e.Key, before, after)
	}
	text := diff.Diff(oldName, yamlOf(before), newName, yamlOf(after))
	if text == nil { // the difference is not visible in the YAML text
		return fmt.Sprintf("--- %s\n+++ %s\n", oldName, newName)
	}
	_, text, _ = bytes.Cut(text, []byte("\n")) // remove the line "diff OLD NEW"
	return string(text)
}

func yamlOf(value any) []byte {
	if value == nil {
		return nil
	}
	return command.AppendYAML(nil, value)
}

// readable prepares a value for the diff: it returns the canonical form with shortened hashes.
func readable(key string, value json.RawMessage) any {
	if value == nil {
		return nil
	}
	decoded, err := command.DecodeJSON(canonical(key, value))
	if err != nil {
		return string(value)
	}
	return mapTexts(decoded, "", shortenHash)
}

// hash matches the hashes of API keys, tokens and passwords. Hashes are not printed, because a weak password can be
// guessed from its hash.
var hash = regexp.MustCompile(`^[0-9a-f]{64}$|\$2[aby]\$[0-9]{2}\$[./A-Za-z0-9]{53}|\$apr1\$[./A-Za-z0-9$]{24,31}|\{SHA\}[+/A-Za-z0-9]{27}=`)

// shortenHash replaces each hash with a short text, which is the same for equal hashes. Other texts stay unchanged.
func shortenHash(_, text string) string {
	return hash.ReplaceAllStringFunc(text, func(found string) string { return fmt.Sprintf("(hash %.4x)", sha256.Sum256([]byte(found))) })
}

// mapTexts replaces each string in a JSON value with the result of replace. field is the path of value, such as a.b[0],
// or "" for the whole value.
func mapTexts(value any, field string, replace func(field, text string) string) any {
	switch value := value.(type) {
	case map[string]any:
		for name, inner := range value {
			value[name] = mapTexts(inner, strings.TrimPrefix(field+"."+name, "."), replace)
		}
	case []any:
		for i, item := range value {
			value[i] = mapTexts(item, fmt.Sprintf("%s[%d]", field, i), replace)
		}
	case string:
		return replace(field, value)
	case safeText:
		return string(value)
	}
	return value
}

func writeDifferences(w io.Writer, found []difference, style command.Style) error {
	var b strings.Builder
	for _, d := range found {
		for line := range strings.Lines(d.Diff) {
			line = command.Printable(strings.TrimSuffix(line, "\n"))
			switch line[:min(len(line), 1)] {
			case "-":
				line = style.Bad(line)
			case "+":
				line = style.Good(line)
			}
			b.WriteString(line + "\n")
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// summary returns the number of keys for each kind of change, such as "1 key to create, 2 to change".
func summary(found []difference) string {
	var parts []string
	for _, kind := range []struct{ change, words string }{{changeCreate, "to create"}, {changeUpdate, "to change"}, {changeDelete, "to delete"}} {
		switch n := len(keysOf(found, kind.change)); {
		case n > 0 && parts == nil:
			parts = append(parts, command.Plural(n, "key")+" "+kind.words)
		case n > 0:
			parts = append(parts, fmt.Sprintf("%d %s", n, kind.words))
		}
	}
	return strings.Join(parts, ", ")
}

// keysOf returns the keys that have one kind of change, such as changeDelete.
func keysOf(found []difference, change string) (keys []string) {
	for _, d := range found {
		if d.Change == change {
			keys = append(keys, d.Key)
		}
	}
	return keys
}

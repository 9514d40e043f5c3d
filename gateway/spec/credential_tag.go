package spec

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// The tag credential marks a field with a secret, or with the hash of one. Its value is the kind that a rollback must
// include to change it, such as consumers. A key with such a field counts as a credential as a whole, unless the tag ends
// with ",alone". Readers don't see the field either way.

// hiddenCredential is what readers see in place of a hash.
const hiddenCredential = "hidden"

// credential is a field with the tag. path leads to it from the top of a value, through any lists and maps.
type credential struct {
	path  []*field
	kind  string
	alone bool
}

// credentialFields lists the tagged fields of each type of value. It is immutable.
var credentialFields = plans.credentials()

func (ps planSet) credentials() map[reflect.Type][]credential {
	all := map[reflect.Type][]credential{}
	for t := range ps {
		all[t] = ps.credentialsIn(t, nil)
	}
	return all
}

func (ps planSet) credentialsIn(t reflect.Type, above []*field) (found []credential) {
	t = innermost(t)
	if ps[t] == nil {
		return nil
	}
	for _, f := range ps[t].fields {
		path := append(slices.Clip(above), f)
		if f.credential == "" {
			found = append(found, ps.credentialsIn(f.typ, path)...)
			continue
		}
		kind, alone := strings.CutSuffix(f.credential, ",alone")
		found = append(found, credential{path, kind, alone})
	}
	return found
}

func credentialsOf(key string) []credential {
	_, shape, _ := lookUp(key)
	return credentialFields[reflect.TypeOf(shape)]
}

// isCredentialField reports whether the path of a fault ends with a tagged field of a key's value, or with an element of it.
func isCredentialField(key, path string) bool {
	name, _, _ := strings.Cut(path[strings.LastIndexByte(path, '.')+1:], "[")
	return slices.ContainsFunc(credentialsOf(key), func(c credential) bool { return c.path[len(c.path)-1].name == name })
}

// CredentialKind returns the kind of credentials that the value of a key can contain, or "". whole is false if they are
// only a part of it, see KeepCredentials.
func CredentialKind(key string) (kind string, whole bool) {
	if Managed(key) || Ephemeral(key) {
		return "", false
	}
	for _, c := range credentialsOf(key) {
		kind, whole = c.kind, whole || !c.alone
	}
	return kind, whole
}

// HideCredentials returns a stored value with "hidden" in place of each hash, even if the value is invalid. Secrets stay,
// because they are encrypted. found is false if the value has no hashes, and is returned unchanged.
func HideCredentials(key string, value []byte) (hidden []byte, found bool) {
	var decoded any
	for _, c := range credentialsOf(key) {
		last := c.path[len(c.path)-1]
		if last.typ == reflect.TypeFor[Sealed]() || !bytes.Contains(bytes.ToLower(value), []byte(fold(last.name))) { // most values need no decoding
			continue
		}
		if decoded == nil {
			decoder := json.NewDecoder(bytes.NewReader(value))
			if decoder.UseNumber(); decoder.Decode(&decoded) != nil {
				return Encode(hiddenCredential), true
			}
		}
		decoded = hideAt(decoded, c.path, &found)
	}
	if !found {
		return value, false
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(decoded) // it was decoded from JSON
	return bytes.TrimSpace(text.Bytes()), true
}

// hideAt replaces what a path leads to in decoded JSON, and then sets found.
func hideAt(value any, path []*field, found *bool) any {
	if list, is := value.([]any); is {
		for i := range list {
			list[i] = hideAt(list[i], path, found)
		}
		return list
	}
	if len(path) == 0 {
		*found = true
		return hiddenCredential
	}
	object, _ := value.(map[string]any)
	for name, member := range object {
		if fold(name) == fold(path[0].name) {
			object[name] = hideAt(member, path[1:], found)
		}
	}
	return value
}

// KeepCredentials returns an earlier value of a key with the current credentials in place of its own. current may be nil.
// If it has none, the result gets credentials that nobody has, because a missing field would admit others. The result is
// earlier itself if that has no other credentials, or is invalid.
func KeepCredentials(key string, earlier, current []byte) []byte {
	was, err := DecodeStored(key, earlier)
	if err != nil {
		return earlier
	}
	is, _ := DecodeStored(key, current) // the readable part is enough
	kept := earlier
	for _, c := range credentialsOf(key) {
		old, now := fieldAt(was.Value, c.path), fieldAt(is.Value, c.path)
		if !c.alone || !old.IsValid() {
			continue
		}
		if !now.IsValid() {
			now = reflect.ValueOf(old.Interface().(replaceable).nobody())
		}
		if !old.Equal(now) {
			old.Set(now)
			kept = Encode(was.Value)
		}
	}
	return kept
}

// replaceable is implemented by the types of credentials with the option alone.
type replaceable interface {
	// nobody returns a value of the same type that admits no client.
	nobody() any
}

// fieldAt follows a path through pointers to structs. It returns the zero Value if a field on the way is not set.
func fieldAt(value any, path []*field) reflect.Value {
	v := reflect.ValueOf(value)
	for _, f := range path {
		if v.Kind() != reflect.Pointer || v.IsNil() {
			return reflect.Value{}
		}
		if v = v.Elem().FieldByIndex(f.index); v.IsZero() {
			return reflect.Value{}
		}
	}
	return v
}

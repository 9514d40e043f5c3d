package spec

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// SecretUse is a field whose value refers to a secret or a certificate.
type SecretUse struct {
	Field string // as in Fault
	Key   string // of the secret or the certificate
}

// referrer is implemented by every type that accepts secret:NAME or certs:NAME.
type referrer interface{ reference() TLSRef }

func (t TLSRef) reference() TLSRef     { return t }
func (r SecretRef) reference() TLSRef  { return TLSRef(r) }
func (u WebhookURL) reference() TLSRef { return TLSRef(u.Secret()) }

// Key returns the key of the secret or the certificate.
func (t TLSRef) Key() string {
	kind, name, _ := strings.Cut(string(t), ":")
	if kind == "certs" {
		return root + "/certs/" + strings.ToLower(name)
	}
	return root + "/secrets/" + strings.ToLower(name)
}

// SecretUses returns the references in a decoded value, sorted by field. It finds them by their types, so it includes
// new fields.
func SecretUses(value any) []SecretUse {
	found := secretUses(reflect.ValueOf(value), "")
	for _, h := range secretHeadersOf(value) {
		for _, ref := range h.Secrets {
			found = append(found, SecretUse{h.Field, TLSRef(ref).Key()})
		}
	}
	slices.SortFunc(found, func(a, b SecretUse) int { return strings.Compare(a.Field, b.Field) })
	return found
}

func secretUses(v reflect.Value, path string) (found []SecretUse) {
	switch v.Kind() {
	case reflect.Pointer:
		return secretUses(v.Elem(), path)
	case reflect.String:
		if r, ok := v.Interface().(referrer); ok && r.reference() != "" {
			return []SecretUse{{path, r.reference().Key()}}
		}
	case reflect.Slice:
		for i := 0; i < v.Len() && v.Type().Elem().Kind() != reflect.Uint8; i++ {
			found = append(found, secretUses(v.Index(i), fmt.Sprintf("%s[%d]", path, i))...)
		}
	case reflect.Map:
		for name, item := range v.Seq2() {
			found = append(found, secretUses(item, join(path, name.String()))...)
		}
	case reflect.Struct:
		if isText(v.Type()) {
			return nil
		}
		for _, f := range plans[v.Type()].fields {
			found = append(found, secretUses(v.FieldByIndex(f.index), join(path, f.name))...)
		}
	}
	return found
}

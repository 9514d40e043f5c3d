package spec

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// NameKind is a value of the tag owner. The tag says whether a field claims a name that another owner could have, refers
// to something, or does neither. Every field has it, at every depth. See docs/design/security.md#owners.
type NameKind string

// The values of the tag owner. For a map, the tag describes the values, or the keys if the values have fields.
const (
	noName NameKind = "none"

	ClaimsHost       NameKind = "claims:host"
	ClaimsPath       NameKind = "claims:path"
	ClaimsAnyPath    NameKind = "claims:anyPath" // paths that no template describes
	ClaimsProbes     NameKind = "claims:probes"
	ClaimsTenant     NameKind = "claims:tenant"
	ClaimsUser       NameKind = "claims:user"
	ClaimsAPIKey     NameKind = "claims:apiKey"
	ClaimsHeader     NameKind = "claims:header" // whose value the gateway trusts
	ClaimsPort       NameKind = "claims:port"
	ClaimsServerName NameKind = "claims:serverName" // the TLS handshakes for a host
	ClaimsHandshakes NameKind = "claims:handshakes" // the handshakes for other hosts too, on one listener or on all

	RefersToCluster  NameKind = "refers:cluster"
	RefersToPolicy   NameKind = "refers:policy"
	RefersToRoute    NameKind = "refers:route"
	RefersToTenant   NameKind = "refers:tenant"
	RefersToListener NameKind = "refers:listener"
	RefersToSecret   NameKind = "refers:secret" // or to a certificate
	RefersToProvider NameKind = "refers:provider"
	RefersToFile     NameKind = "refers:file" // or to a directory
	RefersToRegistry NameKind = "refers:registry"
	RefersToAddress  NameKind = "refers:address"
)

// NameKinds returns all kinds of claims and references.
func NameKinds() []NameKind {
	return []NameKind{
		ClaimsHost, ClaimsPath, ClaimsAnyPath, ClaimsProbes, ClaimsTenant, ClaimsUser, ClaimsAPIKey, ClaimsHeader, ClaimsPort,
		ClaimsServerName, ClaimsHandshakes, RefersToCluster, RefersToPolicy, RefersToRoute, RefersToListener, RefersToSecret,
		RefersToProvider, RefersToFile, RefersToRegistry, RefersToAddress, RefersToTenant,
	}
}

func parseOwner(tag string) NameKind {
	kind := NameKind(tag)
	if kind != "" && kind != noName && !slices.Contains(NameKinds(), kind) {
		panic(fmt.Sprintf("spec: tag owner:%q is unknown", tag))
	}
	return kind
}

// NameUse is a name that a field claims or refers to.
type NameUse struct {
	Field string // as in Fault
	Kind  NameKind
	// Name is in lower case, unless it is a path or an address. For a secret or a certificate, it is the key. It is "" if
	// the field is not a text.
	Name string
}

// NameUses returns the names of some kinds in a decoded value, sorted by field. It leaves out unreadable elements.
func NameUses(value any, kinds ...NameKind) []NameUse {
	s := nameSearch{kinds: kinds}
	s.visit(reflect.ValueOf(value), noName, "")
	if slices.Contains(kinds, RefersToSecret) {
		for _, h := range secretHeadersOf(value) {
			for _, ref := range h.Secrets {
				s.found = append(s.found, NameUse{h.Field, RefersToSecret, TLSRef(ref).Key()})
			}
		}
	}
	slices.SortStableFunc(s.found, func(a, b NameUse) int { return strings.Compare(a.Field, b.Field) })
	return s.found
}

type nameSearch struct {
	kinds []NameKind
	found []NameUse
}

// visit searches the value of a field whose tag is kind.
func (s *nameSearch) visit(v reflect.Value, kind NameKind, path string) {
	switch v.Kind() {
	case reflect.Pointer:
		s.visit(v.Elem(), kind, path)
	case reflect.Bool:
		s.add(kind, path, "")
	case reflect.String:
		s.visitText(v, kind, path)
	case reflect.Slice:
		for i := range v.Len() {
			s.visit(v.Index(i), kind, fmt.Sprintf("%s[%d]", path, i))
		}
	case reflect.Map:
		for name, item := range v.Seq2() {
			if item.Kind() == reflect.String {
				s.visit(item, kind, join(path, name.String()))
				continue
			}
			s.visit(name, kind, join(path, name.String()))
			s.visit(item, noName, join(path, name.String()))
		}
	case reflect.Struct:
		s.add(kind, path, "")
		s.visitFields(v, path)
	}
}

func (s *nameSearch) visitFields(v reflect.Value, path string) {
	p := plans[v.Type()]
	if p == nil {
		return
	}
	for _, f := range p.withNames {
		if !slices.ContainsFunc(f.nameKinds, s.wants) {
			continue
		}
		if value := v.FieldByIndex(f.index); !value.IsZero() {
			s.visit(value, f.owner, join(path, f.name))
		}
	}
}

func (s *nameSearch) visitText(v reflect.Value, kind NameKind, path string) {
	name := v.String()
	switch kind {
	case RefersToSecret:
		name = ""
		if ref := v.Interface().(referrer).reference(); ref != "" {
			name = ref.Key()
		}
	case ClaimsPath, ClaimsAnyPath, ClaimsPort, RefersToFile, RefersToAddress:
	default:
		name = strings.ToLower(name)
	}
	if name != "" {
		s.add(kind, path, name)
	}
}

func (s *nameSearch) wants(kind NameKind) bool { return slices.Contains(s.kinds, kind) }

func (s *nameSearch) add(kind NameKind, path, name string) {
	if s.wants(kind) {
		s.found = append(s.found, NameUse{path, kind, name})
	}
}

// indexNames records which kinds of names a field has, so that a search of many values can skip it. all must contain the
// plans below the field.
func (p *plan) indexNames(f *field, all planSet) {
	if f.owner != "" && f.owner != noName {
		f.nameKinds = append(f.nameKinds, f.owner)
	}
	if below := all[innermost(f.typ)]; below != nil {
		for _, inner := range below.withNames {
			f.nameKinds = append(f.nameKinds, inner.nameKinds...)
		}
	}
	if len(f.nameKinds) > 0 {
		p.withNames = append(p.withNames, f)
	}
}

// innermost returns the type that remains without pointers, lists and maps.
func innermost(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	return t
}

package spec

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// listeners decodes the section listeners. Its entries are the fields of Listeners, and values of gateway/listeners/.
// An entry for http or https can be both.
func (r *fileReader) listeners(t *tree) {
	fields, named := &tree{kind: dict, at: t.at}, &tree{kind: dict, at: t.at}
	for _, e := range t.entries {
		_, isField := plans[reflect.TypeFor[Listeners]()].byName[fold(e.name)]
		switch hasSettings := e.value.kind == dict; {
		case hasSettings && ListenerName(fold(e.name)).IsDefault():
			settings := *e.value
			settings.entries = slices.Clone(settings.entries)
			if i := slices.IndexFunc(settings.entries, func(e entry) bool { return fold(e.name) == "address" }); i >= 0 {
				address := e
				address.value = settings.entries[i].value
				fields.entries, settings.entries = append(fields.entries, address), slices.Delete(settings.entries, i, i+1)
			}
			e.value = &settings
			named.entries = append(named.entries, e)
		case isField || !hasSettings && !strings.Contains(e.value.text, "://") && !strings.Contains(e.value.text, "${") &&
			(e.value.kind == null || DidYouMean(e.name, plans[reflect.TypeFor[Listeners]()].names()) != ""):
			fields.entries = append(fields.entries, e) // a field, or a misspelled one
		default:
			named.entries = append(named.entries, e)
		}
	}
	r.place("listeners", fields)
	r.value("listeners", fields, reflect.ValueOf(&r.file.Listeners).Elem())
	r.keys("listeners", named)
}

// ListenersSection returns the section listeners as it is written in a file, for Encode.
func (f *File) ListenersSection() any {
	if len(f.NamedListeners) == 0 {
		return f.Listeners
	}
	section := objectOf(f.Listeners)
	for name, l := range f.NamedListeners {
		fields := objectOf(l)
		if address, has := section[name]; has {
			fields["address"] = address
		}
		section[name] = fields
	}
	return section
}

func objectOf(value any) (fields map[string]any) {
	var raw map[string]json.RawMessage
	if err := json.Unmarshal(Encode(value), &raw); err != nil {
		panic("spec: " + err.Error()) // Encode writes an object for a struct
	}
	fields = map[string]any{}
	for name, text := range raw {
		fields[name] = text
	}
	return fields
}

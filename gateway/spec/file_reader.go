package spec

import (
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"grapevine/internal/base/bounded"
)

// fileReader collects the sections of all inputs, and then decodes each.
type fileReader struct {
	variables func(name string) (value string, set bool) // nil: ${NAME} is ordinary text

	file     *File
	places   map[string]*tree // by key
	routes   routeBlock
	sections map[string]*tree
	faults   []found
	notices  []found
	others   []string        // names of sections in the current file that belong to other programs
	listed   map[string]bool // ids of routes that are written as a list, as in appsettings.json
	values   int             // of the files so far, see CountValues
	usage    usage
}

func (r *fileReader) input(s source, data []byte) {
	form := FormYAML
	if filepath.Ext(s.file) == ".json" {
		form = FormJSON
	}
	if len(data) > bounded.ConfigFile {
		r.fault(place{s, 1, 1}, "", "file of %d bytes is larger than %d", len(data), bounded.ConfigFile)
		return
	}
	if r.values += CountValues(data); r.values > MaxFileValues {
		r.fault(place{s, 1, 1}, "", "the files have more than %d values, which is the limit", MaxFileValues)
		return
	}
	t, faults := s.read(data, form, nil)
	if faults != nil || t.kind == plain || filepath.Ext(s.file) == ".toml" {
		if text, err := asUTF8(data); err == nil {
			if problem := foreignText(s.file, text); problem != "" {
				r.fault(place{s, 1, 1}, "", "%s", problem)
				return
			}
		}
	}
	for _, f := range faults {
		r.faults = append(r.faults, found{f, place{s, f.Line, f.Column}})
	}
	switch {
	case faults != nil:
	case t.kind == null:
		r.file.empty[s.file] = true
		r.notice(t.at, "", saysNothing)
	case t.kind == dict && foreignTree(t) != "" && !isSettings(t):
		r.fault(t.at, "", "%s", foreignTree(t))
	case t.kind != dict:
		r.fault(t.at, "", "expected fields such as routes, not %s%s", t.kind, t.spaceHint())
	default:
		settings := isSettings(t) || isSettingsName(s.file)
		r.others = nil
		r.appSettings(t, settings)
		r.gather(t, settings)
		if r.others != nil {
			r.notice(t.at, "", strings.Join(r.others, ", ")+": ignored, because it is not for the gateway")
		}
	}
}

func (r *fileReader) fault(at place, key, problem string, args ...any) {
	f := at.fault(problem, args...)
	f.Key = key
	r.faults = append(r.faults, found{f, at})
}

// stops reports whether a limit ends the reading. The faults then contain the reason.
func (r *fileReader) stops(at place) bool {
	if len(r.faults) >= maxFileFaults && !r.usage.exceeded {
		r.usage.exceeded = true
		r.fault(at, "", tooManyFaults, maxFileFaults)
	}
	return r.usage.exceeded
}

func (r *fileReader) notice(at place, key, problem string) {
	f := at.fault("%s", problem)
	f.Key = key
	r.notices = append(r.notices, found{f, at})
}

// gather adds the sections of a file. If settings is set, the file contains a .NET program's settings, and may
// have sections of other programs.
func (r *fileReader) gather(t *tree, settings bool) {
	about := &tree{kind: dict, at: t.at}
	seen := map[string]bool{}
	for _, e := range t.entries {
		if r.stops(e.at) {
			return
		}
		name := fold(e.name)
		switch {
		case seen[name]:
			r.fault(e.at, "", "%q is given twice", shorten(e.name))
		case slices.Contains(fileSections, name):
			r.add(name, e)
		case isMeta(e.name):
			about.entries = append(about.entries, e)
		default:
			hint := DidYouMean(e.name, slices.Values(fileSections))
			if why := whyUnused(e); settings && hint == "" && why != "" {
				r.notice(e.at, shorten(e.name), why)
				continue
			}
			if settings && hint == "" {
				r.others = append(r.others, shorten(e.name))
				continue
			}
			if hint == "" {
				hint = routeHint(e)
			}
			r.fault(e.at, "", "unknown field %q%s", shorten(e.name), hint)
		}
		seen[name] = true
	}
	r.value("", about, reflect.ValueOf(&Meta{}).Elem())
}

// routeHint returns advice if an unknown section is a route, or a field of one.
func routeHint(e entry) string {
	fields := plans[reflect.TypeFor[Route]()].byName
	if _, known := fields[fold(e.name)]; known {
		return ": a route must be below routes and its id"
	}
	for _, inner := range e.value.entries {
		if containsFolded([]string{"path", "pathRegex"}, inner.name) {
			return ": a route must be indented below routes"
		}
	}
	return ""
}

// isMeta reports whether a name belongs to a field that all values may have.
func isMeta(name string) bool {
	_, known := plans[reflect.TypeFor[Meta]()].byName[fold(name)]
	return known || strings.HasPrefix(name, "x-")
}

func (r *fileReader) add(name string, e entry) {
	value := e.value
	if name == "routes" {
		value = r.byRouteID(value)
	}
	have, ok := r.sections[name]
	if value.kind != null {
		r.file.sections[name] = true
	}
	switch {
	case value.kind == null:
	case name == certificatesSection:
		r.addCertificates(value)
	case value.kind == list && name == "certs":
		r.fault(value.at, name, "expected names with certificates as text, not a list: for files with the certificates of the gateway, write %s", certificatesSection)
	case value.kind != dict:
		r.fault(value.at, name, "expected fields, not %s%s", value.kind, sectionHint(name, value))
	case !ok:
		r.sections[name] = &tree{kind: dict, at: e.at, entries: value.entries}
	default:
		have.entries = append(have.entries, value.entries...)
	}
}

// sectionHint returns a hint for the error message when a section contains a single value instead of fields.
func sectionHint(name string, value *tree) string {
	hint := value.spaceHint()
	if hint != "" || value.kind != plain && value.kind != quoted {
		return hint
	}
	switch name {
	case "node":
		return fmt.Sprintf(": write node: {name: %s}", shorten(value.text))
	case "listeners":
		return fmt.Sprintf(": write listeners: {http: %q}", shorten(value.text))
	}
	return ""
}

func (r *fileReader) section(name string) {
	t, ok := r.sections[name]
	if !ok {
		return
	}
	switch name {
	case "node":
		r.place(name, t)
		r.value(name, t, reflect.ValueOf(&r.file.Node).Elem())
	case "listeners":
		r.listeners(t)
	case certificatesSection:
		r.certificates(t)
	case "announce":
		r.announce(t)
	default:
		r.keys(name, t)
	}
}

func (r *fileReader) place(key string, t *tree) { r.places[key] = t }

// value decodes a tree into v, and records the faults for a key.
func (r *fileReader) value(key string, t *tree, v reflect.Value) (ok bool) {
	d := r.decoder(key)
	d.value(t, v, "", &field{})
	return r.take(d)
}

func (r *fileReader) decoder(key string) *decoder {
	return &decoder{key: key, variables: r.variables, inFile: true, usage: r.usage}
}

func (r *fileReader) take(d *decoder) (ok bool) {
	r.usage = d.usage
	r.faults = append(r.faults, d.faults...)
	r.notices = append(r.notices, d.notices...)
	r.file.unwritable = append(r.file.unwritable, d.unwritable...)
	return len(d.faults) == 0
}

// announce decodes the announcement of a service, which contains the id of its route.
func (r *fileReader) announce(t *tree) {
	instance := &Instance{}
	r.place("announce", t)
	if r.value("announce", t, reflect.ValueOf(instance).Elem()) && instance.RouteID == "" {
		r.fault(t.at, "announce", "routeId is missing: the route that is announced")
	}
	r.file.Announce = instance
}

// keys decodes the entries of routes, clusters, consumers, tenants, policies, secrets, certs or config, each as the value of its own key.
func (r *fileReader) keys(name string, t *tree) {
	for _, e := range t.entries {
		if r.stops(e.at) {
			return
		}
		written := strings.Join([]string{root, name, e.name}, "/")
		key, shape, fault := lookUp(written)
		if fault != nil {
			r.fault(e.at, written, "%s", fault.Problem)
			continue
		}
		if first, ok := r.places[key]; ok {
			r.fault(e.at, key, "occurs twice; first at %s", first.at)
			continue
		}
		r.place(key, e.value)
		d := r.decoder(key)
		d.confidential = hasSecrets(shape)
		d.foldNotice(written, e.at)
		value := d.shape(e.value, shape)
		if v, ok := value.(interface{ resolve(file string) }); ok {
			v.resolve(e.value.at.file)
		}
		if r.take(d) {
			r.keep(key, value)
		}
	}
}

func (p place) String() string { return fmt.Sprintf("%s:%d:%d", p.file, p.line, p.column) }

func (r *fileReader) keep(key string, value any) {
	id := key[strings.LastIndexByte(key, '/')+1:]
	switch value := value.(type) {
	case *Route:
		r.routes.add(r.file.Routes, id, value)
	case *Cluster:
		r.file.Clusters[id] = value
	case *Consumer:
		r.file.Consumers[id] = value
	case *Tenant:
		r.file.Tenants[id] = value
	case *Policy:
		r.file.Policies[id] = value
	case *Listener:
		r.file.NamedListeners[id] = value
	case *Secret:
		r.file.Secrets[id] = value
	case *Certificate:
		r.file.Certs[id] = value
	default:
		r.file.Config[id] = Decoded{Key: key, Value: value, JSON: Encode(value)}
	}
}

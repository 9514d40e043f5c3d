package compose

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
)

// Value is an item of an attribute, with its variables replaced. Pass a text through Known before you rely on it.
type Value struct {
	At         *source.Node
	Name, Text string // only labels, variables and volumes have a name

	inList bool
}

// Service is the result of all definitions of a service.
type Service struct {
	*source.Node                    // the first definition
	Values       map[string][]Value // by attribute
	Gaps         []Value            // references to files that may add values, with the reason why they can't be read
	Inactive     bool               // it runs only with a profile, and COMPOSE_PROFILES is not set
	Project      string

	variables variables
}

var attributes = []string{
	"labels", "deploy.labels", "label_file", "environment", "env_file", "image", "entrypoint", "command", "ports", "expose", "profiles", "volumes",
	"network_mode",
}

// resolve returns the service n of one file, merged into the one that it extends. chain has the services that extend n.
func (l *Loader) resolve(sc scope, all, n *source.Node, chain []*source.Node) *Service {
	s := &Service{Node: n}
	if extends := n.Get("extends"); extends != nil && extends.Tag() != "!reset" {
		s.merge(l.base(sc, all, extends, append(slices.Clip(chain), n)))
	}
	s.reset(n)
	for _, name := range attributes {
		if value := attribute(n, name); value != nil {
			s.add(name, sc.values(name, value))
		}
	}
	s.variables = sc.variables
	return s
}

func (l *Loader) base(sc scope, all, extends *source.Node, chain []*source.Node) *Service {
	name, file := extends, (*source.Node)(nil)
	if len(extends.Peek()) > 0 {
		name, file = cmp.Or(extends.Get("service"), extends), extends.Get("file")
	}
	if file != nil {
		path := sc.pathOf(file)
		root, gaps := l.open(file, path)
		if root == nil {
			return &Service{Gaps: gaps}
		}
		all, sc.dir = root.Get("services"), filepath.Dir(path)
	}
	text := Known(name, sc.expand(name, name.Text(), 0))
	switch n := all.Get(text); {
	case n == nil:
		extends.Fail("the service %q is not defined: correct its name, or give its file", text)
	case slices.Contains(chain, n):
		extends.Fail("the service %q extends itself: remove one extends", text)
	case len(chain) > maxDepth:
		extends.Fail("exceeds the limit of %d levels: import the output of docker compose config", maxDepth)
	default:
		return l.resolve(sc, all, n, chain)
	}
	return &Service{}
}

// attribute returns nil if the attribute is absent or reset.
func attribute(n *source.Node, path string) *source.Node {
	for name := range strings.SplitSeq(path, ".") {
		n = n.Get(name)
		if n.Tag() == "!reset" {
			return nil
		}
	}
	return n
}

// discards reports whether earlier definitions of n don't count.
func discards(n *source.Node) bool { return n.Tag() == "!reset" || n.Tag() == "!override" }

// reset removes the values that the tags in the definition n discard.
func (s *Service) reset(n *source.Node) {
	for _, name := range attributes {
		value := n
		for part := range strings.SplitSeq(name, ".") {
			if !discards(value) {
				value = value.Get(part)
			}
		}
		if discards(value) {
			delete(s.Values, name)
			continue
		}
		for _, field := range value.Peek() {
			if field.Tag() == "!reset" && s.Values[name] != nil && n.Spend(len(s.Values[name])) {
				// Compose resets by path, so it doesn't find the names in a list.
				s.Values[name] = slices.DeleteFunc(s.Values[name], func(v Value) bool { return v.Name == field.Name && !v.inList })
			}
		}
	}
}

func (s *Service) merge(later *Service) {
	for name, values := range later.Values {
		s.add(name, values)
	}
	s.Gaps, s.variables = append(s.Gaps, later.Gaps...), later.variables
}

func (s *Service) add(name string, values []Value) {
	const valueWork = 64 // about the bytes of a Value
	if name == "image" || name == "entrypoint" || name == "command" || name == "network_mode" {
		delete(s.Values, name)
	}
	if s.Spend(len(values) * valueWork) {
		importer.Put(&s.Values, name, append(s.Values[name], values...))
	}
}

// items returns the items or fields of n, or n itself if it is a single value.
func items(n *source.Node) []*source.Node {
	if len(n.Peek()) == 0 && n.Text() != "" {
		return []*source.Node{n}
	}
	return n.All()
}

func (sc scope) values(attribute string, section *source.Node) (values []Value) {
	switch attribute {
	case "label_file", "env_file":
		return sc.paths(section)
	case "volumes":
		return sc.mounts(section)
	case "labels", "deploy.labels", "environment":
		return sc.pairs(section, attribute == "environment")
	}
	for n := range source.WithinLimits(items(section)) {
		if len(n.Peek()) > 0 { // the long form of a port
			n = cmp.Or(n.Get("target"), n)
		}
		values = append(values, Value{At: n, Text: sc.expand(n, n.Text(), 0)})
	}
	return values
}

// pairs reads fields, or a list of NAME=VALUE. With inherit, a name without a value gets the value of the variable.
func (sc scope) pairs(section *source.Node, inherit bool) (values []Value) {
	for n := range source.WithinLimits(section.All()) {
		v := Value{At: n, Name: n.Name, Text: sc.expand(n, n.Text(), 0), inList: section.IsList()}
		hasValue := n.Text() != ""
		if v.inList {
			v.Name, v.Text, hasValue = strings.Cut(v.Text, "=")
		}
		v.Name = strings.TrimSpace(v.Name)
		if inherit && !hasValue {
			v.Text, _ = sc.variables(v.Name)
		}
		if n.Tag() != "!reset" {
			values = append(values, v)
		}
	}
	return values
}

// mounts reads the volumes that are files or directories of the host. The name is the path in the container.
func (sc scope) mounts(section *source.Node) (values []Value) {
	for n := range source.WithinLimits(items(section)) {
		var text string
		if len(n.Peek()) > 0 {
			text = n.Get("source").Text() + ":" + n.Get("target").Text()
		} else {
			text = n.Text()
		}
		parts := strings.Split(sc.expand(n, text, 0), ":")
		if len(parts) > 1 && strings.ContainsAny(parts[0], "./") {
			values = append(values, Value{At: n, Name: strings.TrimSuffix(parts[1], "/"), Text: sc.path(parts[0])})
		}
	}
	return values
}

// paths reads a list of files, and leaves out optional ones that don't exist.
func (sc scope) paths(section *source.Node) (values []Value) {
	for n := range source.WithinLimits(items(section)) {
		required := true
		if len(n.Peek()) > 0 {
			n, required = cmp.Or(n.Get("path"), n), n.Get("required").Bool(true)
		}
		if file := sc.path(sc.expand(n, n.Text(), 0)); required || exists(file) {
			values = append(values, Value{At: n, Text: file})
		}
	}
	return values
}

// finish completes a merged service. It returns false if the project doesn't run it.
func (l *Loader) finish(p *project, s *Service) bool {
	list, _ := p.variables("COMPOSE_PROFILES")
	active := strings.Split(strings.ReplaceAll(list, " ", ""), ",")
	selected := func(profile Value) bool { return slices.Contains(active, profile.Text) || slices.Contains(active, "*") }
	s.Inactive = len(s.Values["profiles"]) > 0 && !slices.ContainsFunc(s.Values["profiles"], selected)
	if s.Inactive && list != "" {
		l.Note(s.Node, "not converted: none of its profiles is in COMPOSE_PROFILES")
		return false
	}
	s.Project, _ = p.variables("COMPOSE_PROJECT_NAME")
	l.addFiles(s, "labels", "label_file")
	l.addFiles(s, "deploy.labels", "")
	return true
}

// Environment returns the variables of a service. withFiles adds the variables of env_file, which can add to s.Gaps.
func (l *Loader) Environment(s *Service, withFiles bool) []Value {
	if !withFiles {
		delete(s.Values, "env_file")
	}
	l.addFiles(s, "environment", "env_file")
	return s.Values["environment"]
}

// addFiles puts the pairs of the files in one attribute before the pairs of another attribute, and keeps the last value of each name.
func (l *Loader) addFiles(s *Service, attribute, files string) {
	values, gaps := l.readPairs(s.Values[files], s.variables)
	var unique []Value
	index := map[string]int{}
	for _, v := range append(values, s.Values[attribute]...) {
		if i, seen := index[v.Name]; seen {
			unique[i] = v
		} else {
			index[v.Name], unique = len(unique), append(unique, v)
		}
	}
	s.Gaps = append(s.Gaps, gaps...)
	importer.Put(&s.Values, attribute, unique)
}

// Package compose combines Compose files into services, as docker compose config does. It keeps only the attributes
// that can affect routing, each with its position.
package compose

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
)

const (
	maxDepth    = 32   // of extends, include, and variables in defaults
	maxIncludes = 1000 // a file counts each time it is included
)

// Loader loads the files of one conversion. All exported fields are required. Faults go to Reader.
type Loader struct {
	*importer.Builder
	Reader *source.Reader
	Getenv func(name string) string

	roots    map[string]*source.Node // by absolute path
	included []*source.Node
}

// project is a list of files that are merged.
type project struct {
	scope
	name     string
	files    []*source.Node
	services []*Service
	byName   map[string]*Service
	gaps     []Value
}

// scope resolves the relative paths and the variables of a file.
type scope struct {
	dir string
	variables
}

// Load returns the services of the Compose files among roots. gaps are like Service.Gaps, for whole Compose files.
func (l *Loader) Load(roots []*source.Node) (services []*Service, gaps []Value) {
	var projects []*project
	for root := range source.WithinLimits(roots) {
		if cmp.Or(root.Get("services"), root.Get("include")) != nil {
			root.Skip() // most fields of a Compose file are not for a proxy, and need no notice
			importer.Put(&l.roots, absolute(fileOf(root)), root)
			projects = l.assign(projects, root)
		}
	}
	for _, p := range projects {
		l.addOverrides(p)
		directory := notInName.ReplaceAllString(strings.ToLower(filepath.Base(absolute(p.dir))), "")
		p.variables = p.or(map[string]string{"COMPOSE_PROJECT_NAME": cmp.Or(p.expand(p.files[0], p.name, 0), directory)})
		l.load(p, nil)
	}
	for _, p := range projects {
		if !slices.ContainsFunc(p.files, func(file *source.Node) bool { return !slices.Contains(l.included, file) }) {
			continue // the project that includes these files has their services
		}
		gaps = append(gaps, p.gaps...)
		for _, s := range p.services {
			if p.byName[s.Name] == s && l.finish(p, s) {
				services = append(services, s)
			}
		}
	}
	return services, gaps
}

var notInName = regexp.MustCompile(`^[^a-z0-9]+|[^a-z0-9_-]`)

// defaultFile matches the names that Compose finds without -f.
var defaultFile = regexp.MustCompile(`^(docker-)?compose\.ya?ml$`)

// assign adds a file to the last project that it fits, or starts a project. Unlike the files of docker compose -f, the files
// may belong to all projects behind one proxy, whose services must not replace each other.
func (l *Loader) assign(projects []*project, root *source.Node) []*project {
	dir, name := filepath.Dir(fileOf(root)), root.Get("name").Text()
	isDefault := defaultFile.MatchString(filepath.Base(fileOf(root)))
	for _, p := range slices.Backward(projects) {
		same := absolute(p.dir) == absolute(dir)
		if name != "" && p.name != "" {
			same = name == p.name
		}
		if same || !isDefault && p.isCompletedBy(root) {
			if !same {
				l.Note(root, "merged into the project of %s, because it has a service of that project without an image", fileOf(p.files[0]))
			}
			p.name, p.files = cmp.Or(name, p.name), append(p.files, root)
			return projects
		}
	}
	p := &project{scope: scope{dir, l.shell}, name: name, files: []*source.Node{root}}
	if !isDefault && projects != nil && !exists(p.path(".env")) {
		p.variables = projects[0].variables
	}
	p.variables = l.dotEnv(root, p.scope)
	return append(projects, p)
}

// isCompletedBy reports whether a file has a service of p that can't run without p.
func (p *project) isCompletedBy(root *source.Node) bool {
	for n := range source.WithinLimits(root.Get("services").All()) {
		has := func(file *source.Node) bool { return file.Get("services", n.Name) != nil }
		if n.Tag() != "!reset" && cmp.Or(n.Get("image"), n.Get("build"), n.Get("extends")) != nil {
			continue
		}
		if slices.ContainsFunc(p.files, has) {
			return true
		}
	}
	return false
}

// addOverrides adds the files that Compose loads by itself, if the project is only a default file.
func (l *Loader) addOverrides(p *project) {
	isDefault := func(n *source.Node) bool { return defaultFile.MatchString(filepath.Base(fileOf(n))) }
	base := slices.IndexFunc(p.files, isDefault)
	if base < 0 {
		return
	}
	root, onlyBase := p.files[base], len(p.files) == 1
	for _, name := range p.overrides() {
		file := p.path(name)
		switch i := slices.Index(p.files, l.roots[absolute(file)]); {
		case i >= base:
		case i >= 0:
			l.Note(root, "overrides %s, because it is given later; Compose by itself uses the opposite order", file)
		case !onlyBase:
			l.Note(root, "%s is not read, as with docker compose -f; to do: give it too if it applies", file)
		default:
			l.Note(root, "info: %s is read too, as Compose does", file)
			p.addFile(l.open(root, file))
		}
	}
}

func (sc scope) overrides() []string {
	if list, _ := sc.variables("COMPOSE_FILE"); list != "" {
		return filepath.SplitList(list)
	}
	for _, name := range []string{"compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"} {
		if exists(sc.path(name)) {
			return []string{name}
		}
	}
	return nil
}

func (p *project) addFile(root *source.Node, gaps []Value) {
	p.gaps = append(p.gaps, gaps...)
	if root != nil {
		p.files = append(p.files, root)
	}
}

// load merges the files of p. within has the files that include p.
func (l *Loader) load(p *project, within []*source.Node) {
	for root := range source.WithinLimits(p.files) {
		for n := range source.WithinLimits(root.Get("include").All()) {
			l.include(p, n, append(slices.Clip(within), root))
		}
		all := root.Get("services")
		if discards(all) {
			clear(p.byName)
		}
		if all.Tag() == "!reset" {
			continue
		}
		for n := range source.WithinLimits(all.All()) {
			if discards(n) {
				delete(p.byName, n.Name)
			}
			if n.Tag() != "!reset" {
				s := p.service(n)
				s.reset(n)
				s.merge(l.resolve(p.scope, all, n, nil))
			}
		}
	}
}

func (p *project) service(n *source.Node) *Service {
	if p.byName[n.Name] == nil {
		importer.Put(&p.byName, n.Name, &Service{Node: n})
		p.services = append(p.services, p.byName[n.Name])
	}
	return p.byName[n.Name]
}

func (l *Loader) include(p *project, n *source.Node, within []*source.Node) {
	paths, options := n, (*source.Node)(nil)
	if len(n.Peek()) > 0 {
		paths, options = n.Get("path"), n
	}
	other := &project{}
	for _, path := range items(paths) {
		other.addFile(l.open(path, p.pathOf(path)))
	}
	l.included = append(l.included, other.files...)
	switch {
	case slices.ContainsFunc(other.files, func(file *source.Node) bool { return slices.Contains(within, file) }):
		n.Fail("the files include each other: remove one include")
	case len(within) > maxDepth || len(l.included) > maxIncludes:
		n.Fail("exceeds the limit of %d includes or %d levels: import the output of docker compose config", maxIncludes, maxDepth)
	case other.files != nil:
		other.scope = l.includedScope(p, options, other.files[0])
		l.load(other, within)
	}
	p.gaps = append(p.gaps, other.gaps...)
	for _, s := range other.services {
		if other.byName[s.Name] == s {
			p.service(s.Node).merge(s)
		}
	}
}

func (l *Loader) includedScope(p *project, options, first *source.Node) scope {
	sc := scope{filepath.Dir(fileOf(first)), p.variables}
	if dir := options.Get("project_directory"); dir != nil {
		sc.dir = p.pathOf(dir)
	}
	if options.Get("env_file") == nil {
		return scope{sc.dir, l.dotEnv(first, sc)}
	}
	values, gaps := l.readPairs(p.paths(options.Get("env_file")), p.variables)
	p.gaps = append(p.gaps, gaps...)
	return scope{sc.dir, p.withDefaults(values)}
}

// open returns the root of a Compose file that from refers to, or else a gap.
func (l *Loader) open(from *source.Node, file string) (*source.Node, []Value) {
	if l.roots[absolute(file)] == nil {
		data, gaps := read(from, file)
		if gaps != nil {
			return nil, gaps
		}
		roots, _ := l.Reader.Read([]spec.Input{{Name: file, Data: data}}) // the Reader keeps the faults
		l.roots[absolute(file)] = roots[0]
	}
	return l.roots[absolute(file)], nil
}

func read(from *source.Node, file string) (data []byte, gaps []Value) {
	if !from.Spend(len(file)) {
		return nil, nil
	}
	data, err := source.ReadRegular(file, userinput.ConfigFile)
	if err != nil {
		return nil, []Value{{At: from, Text: err.Error() + "; the file may restrict access; to do: import where it is"}}
	}
	from.Spend(len(data))
	return data, nil
}

func (sc scope) path(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(sc.dir, name)
}

func (sc scope) pathOf(n *source.Node) string { return sc.path(Known(n, sc.expand(n, n.Text(), 0))) }

func fileOf(n *source.Node) string { return n.Message("").File }

func absolute(file string) string {
	name, _ := filepath.Abs(file)
	return cmp.Or(name, file)
}

// exists is false for a directory, because Python's virtual environments are often named .env.
func exists(file string) bool {
	info, err := os.Stat(file)
	return err == nil && !info.IsDir() || os.IsPermission(err)
}

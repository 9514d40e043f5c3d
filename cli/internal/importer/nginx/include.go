package nginx

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
)

const (
	maxIncludes = 50_000 // a file counts each time that it is included
	maxFile     = 16 << 20
)

// parse returns the directives of a file, with the directives of included files in place. parents are the including files.
func (c *converter) parse(input spec.Input, parents []string) []*directive {
	root := c.reader.NewRoot(input.Name)
	c.roots = append(c.roots, root)
	if len(input.Data) > maxFile {
		root.Fail("is larger than the limit of %s", userinput.Size(maxFile))
	}
	if len(input.Data) > maxFile || !root.Spend(len(input.Data)) {
		return nil
	}
	text, _, _ := transform.String(unicode.BOMOverride(transform.Nop), string(input.Data))
	root.FindInvisible(text)
	return c.expand(parse(root, text), append(slices.Clip(parents), input.Name))
}

// hasData contains the blocks whose content is not directives.
var hasData = set("geo split_clients types charset_map stream mail")

func (c *converter) expand(all []*directive, parents []string) (expanded []*directive) {
	for _, d := range all {
		switch {
		case !d.check():
		case d.Name == "include":
			expanded = append(expanded, c.include(d, parents)...)
		case d.Name == "map": // its entries are not directives
			expanded = append(expanded, d)
		case hasData[d.Name]:
			d.block = nil
			fallthrough
		default:
			d.block = c.expand(d.block, parents)
			expanded = append(expanded, d)
		}
	}
	return expanded
}

// include returns the directives of the included files. If a file is missing, the result also contains d.
func (c *converter) include(d *directive, parents []string) (all []*directive) {
	names := []string{c.path(d.args[0])}
	if pattern := names[0]; strings.ContainsAny(d.args[0], "*?[") {
		names = glob(d, pattern)
		if _, err := os.Stat(filepath.Dir(pattern)); err != nil && len(names) == 0 {
			d.missing = err.Error()
		}
	}
	for _, name := range names {
		c.includes++
		if c.includes > maxIncludes || len(parents) > nginxconf.MaxDepth || slices.Contains(parents, name) {
			if c.reader.Err() == nil {
				d.Fail("a file includes itself, or the limit of %d levels or %d files is exceeded", nginxconf.MaxDepth, maxIncludes)
			}
			c.includes = maxIncludes
			return nil
		}
		if data, err := source.ReadRegular(name, maxFile); err == nil {
			all = append(all, c.parse(spec.Input{Name: name, Data: data}, parents)...)
		} else if filepath.Base(name) != "mime.types" {
			d.missing = err.Error()
		}
	}
	if d.missing != "" {
		all = append(all, d)
	}
	return all
}

// entryWork is the work for a name in a directory. It limits a conversion to about 250,000 of them.
const entryWork = 1 << 10

// glob is like filepath.Glob, but counts its work, because links can make the number of paths exponential. As in a
// shell, a wildcard doesn't match hidden files.
func glob(d *directive, pattern string) (names []string) {
	if !strings.ContainsAny(pattern, "*?[") {
		return []string{pattern}
	}
	last := strings.ReplaceAll(filepath.Base(pattern), "[!", "[^")
	if _, err := filepath.Match(last, ""); err != nil || strings.Count(pattern, "/") > 4*nginxconf.MaxDepth {
		d.Fail("%q is not a valid pattern", d.args[0])
		return nil
	}
	for _, directory := range glob(d, filepath.Dir(pattern)) {
		if !d.Spend(entryWork) {
			return nil
		}
		for _, name := range namesIn(d, directory) {
			if matches, _ := filepath.Match(last, name); matches && (name[0] != '.' || last[0] == '.') {
				names = append(names, filepath.Join(directory, name))
			}
		}
	}
	return names
}

// namesIn returns the sorted names in a directory, or none if it is something else.
func namesIn(d *directive, directory string) (names []string) {
	f, err := os.Open(directory + "/.") // opening a named pipe would block
	if err != nil {
		return nil
	}
	defer f.Close()
	for more := []string{""}; len(more) > 0 && d.Spend(len(more)*entryWork); {
		more, _ = f.Readdirnames(256) // none at the end, and after an error
		names = append(names, more...)
	}
	slices.Sort(names)
	return names
}

// path resolves the name of a file, which is relative to the directory of nginx.conf.
func (c *converter) path(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(c.directory, name)
}

// directoryOf returns the directory of nginx.conf, given that file or the file of a site.
func directoryOf(file string) string {
	directory := filepath.Dir(file)
	if absolute, err := filepath.Abs(directory); err == nil && siteDirectories[filepath.Base(absolute)] {
		return filepath.Join(directory, "..")
	}
	return directory
}

var siteDirectories = set("sites-available sites-enabled conf.d http.d")

package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	// selecting matches the variables that make test leaves empty. testutil.Missing reads the last one.
	selecting = regexp.MustCompile(`GRAPEVINE_(SLOW|RELEASES|SKIPPED)\b`)
	// helping matches the directories of the packages that exist for tests.
	helping = regexp.MustCompile(`test$|^internal/testing/`)
	// testName matches the functions that -run selects.
	testName = regexp.MustCompile(`^(Test|Fuzz|Example)`)
)

// name identifies the declarations that have a name in a directory. That of a method begins with a dot, and has no receiver.
type name struct{ dir, text string }

// selector stands for testing.Short and the selecting variables.
var selector = name{}

// graph has the declarations of a module's tests and of their helpers.
type graph struct {
	users   map[name][]name     // the declarations that refer to a name
	imports map[string][]string // the helping directories that each directory imports
	tests   map[string][]string // the tests of each directory
}

// find returns the tests that may be skipped or shortened, by directory.
func find(module fs.FS) (map[string][]string, error) {
	g := graph{users: map[name][]name{}, imports: map[string][]string{}, tests: map[string][]string{}}
	if err := g.read(module); err != nil {
		return nil, err
	}
	reached := map[name]bool{}
	g.reach(selector, reached)
	found := map[string][]string{}
	for dir, tests := range g.tests {
		affectsAll := reached[name{dir, "TestMain"}] || reached[name{dir, "init"}]
		for _, test := range tests {
			if affectsAll || reached[name{dir, test}] {
				found[dir] = append(found[dir], test)
			}
		}
	}
	return found, nil
}

// reach marks a name, and everything that refers to it. A method can be called wherever its package is imported, even indirectly.
func (g *graph) reach(n name, reached map[name]bool) {
	if reached[n] {
		return
	}
	reached[n] = true
	for _, user := range g.users[n] {
		g.reach(user, reached)
	}
	for dir, imported := range g.imports {
		if strings.HasPrefix(n.text, ".") && slices.Contains(imported, n.dir) {
			g.reach(name{dir, n.text}, reached)
		}
	}
}

func (g *graph) read(module fs.FS) error {
	return fs.WalkDir(module, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || file == "." {
			return err
		}
		if entry.IsDir() {
			_, err := fs.Stat(module, path.Join(file, "go.mod"))
			if isModule := err == nil; isModule || entry.Name() == "testdata" || strings.HasPrefix(entry.Name(), ".") {
				return fs.SkipDir
			}
			return nil
		}
		isHelper := strings.HasSuffix(file, ".go") && helping.MatchString(path.Dir(file))
		if !isHelper && !strings.HasSuffix(file, "_test.go") {
			return nil
		}
		source, err := fs.ReadFile(module, file)
		if err != nil {
			return err
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, source, parser.SkipObjectResolution)
		if err == nil {
			g.addFile(file, parsed)
		}
		return err
	})
}

func (g *graph) addFile(file string, parsed *ast.File) {
	dir := path.Dir(file)
	packages := map[string]string{} // the directories of the imported helpers, by the names that the file uses
	for _, spec := range parsed.Imports {
		_, imported, _ := strings.Cut(strings.Trim(spec.Path.Value, `"`), "/")
		if !helping.MatchString(imported) {
			continue
		}
		g.imports[dir] = append(g.imports[dir], imported)
		if spec.Name != nil {
			packages[spec.Name.Name] = imported
		} else {
			packages[path.Base(imported)] = imported
		}
	}
	for _, declaration := range parsed.Decls {
		switch d := declaration.(type) {
		case *ast.FuncDecl:
			own := name{dir, d.Name.Name}
			if d.Recv != nil {
				own.text = "." + own.text
			}
			if strings.HasSuffix(file, "_test.go") && testName.MatchString(own.text) && own.text != "TestMain" {
				g.tests[dir] = append(g.tests[dir], own.text)
			}
			g.addReferences(own, d, packages)
		case *ast.GenDecl:
			for _, spec := range d.Specs {
				if value, isValue := spec.(*ast.ValueSpec); isValue {
					for _, declared := range value.Names {
						g.addReferences(name{dir, declared.Name}, value, packages)
					}
				}
			}
		}
	}
}

// addReferences records the names in the declaration of user.
func (g *graph) addReferences(user name, declaration ast.Node, packages map[string]string) {
	add := func(used name) { g.users[used] = append(g.users[used], user) }
	ast.Inspect(declaration, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.BasicLit:
			if selecting.MatchString(n.Value) {
				add(selector)
			}
		case *ast.Ident:
			add(name{user.dir, n.Name})
		case *ast.SelectorExpr:
			left, isName := n.X.(*ast.Ident)
			switch {
			case isName && left.Name == "testing" && n.Sel.Name == "Short":
				add(selector)
			case isName && packages[left.Name] != "":
				add(name{packages[left.Name], n.Sel.Name})
			}
			add(name{user.dir, "." + n.Sel.Name})
		}
		return true
	})
}

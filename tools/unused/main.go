// Unused lists the functions, methods, types, variables and constants that no program reaches, and fails if there are any.
// Run it in the module's root. The arguments are the import paths of libraries, whose exported names count as reached.
//
// Tests and the packages that exist for them neither reach anything nor are reported. Unlike deadcode, it follows
// references in the source, so it also finds constants, and exported methods that only reflection could call.
//
// A declaration that must stay has the line "//unused:keep REASON" in its doc comment.
package main

import (
	"errors"
	"fmt"
	"go/ast"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"golang.org/x/tools/go/packages"
)

// forTests matches the import paths of the packages that exist for tests.
var forTests = regexp.MustCompile(`test$|/internal/(testing|tests)/`)

func main() {
	reports, err := find(".", os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, "unused:", err)
		os.Exit(2)
	}
	for _, report := range reports {
		fmt.Println(report)
	}
	if len(reports) > 0 {
		os.Exit(1)
	}
}

// find returns one line for each unreached declaration of the module in dir.
func find(dir string, libraries []string) ([]string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	pkgs, err := packages.Load(&packages.Config{Mode: packages.LoadSyntax, Dir: dir}, "./...")
	if err != nil {
		return nil, err
	}
	if packages.PrintErrors(pkgs) > 0 {
		return nil, errors.New("the packages have errors")
	}

	g := newGraph()
	for _, pkg := range pkgs {
		if forTests.MatchString(pkg.PkgPath) {
			continue
		}
		if err := g.addPackage(pkg, slices.Contains(libraries, pkg.PkgPath)); err != nil {
			return nil, err
		}
	}

	var reports []string
	for _, object := range g.unreached() {
		position := pkgs[0].Fset.Position(object.Pos())
		file, err := filepath.Rel(dir, position.Filename)
		if err != nil {
			return nil, err
		}
		reports = append(reports, fmt.Sprintf("%s:%d: no program uses %s", file, position.Line, object.Name()))
	}
	return reports, nil
}

var keepDirective = regexp.MustCompile(`^//unused:keep \S`)

func isKept(doc *ast.CommentGroup) bool {
	if doc == nil {
		return false
	}
	return slices.ContainsFunc(doc.List, func(c *ast.Comment) bool { return keepDirective.MatchString(c.Text) })
}

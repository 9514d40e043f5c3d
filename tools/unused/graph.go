package main

import (
	"go/ast"
	"go/parser"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

// implicitMethods are the methods that the standard library calls through interfaces without an exported name.
var implicitMethods = []string{"Unwrap", "Is", "As", "IsZero", "FlushError", "SetReadDeadline", "SetWriteDeadline", "EnableFullDuplex"}

// graph has the top-level declarations of a module, and what each one refers to.
type graph struct {
	declared   []types.Object // in the order of the source
	roots      []types.Object
	references map[types.Object][]types.Object
	interfaces map[*types.Interface]bool
	imported   map[*types.Package]bool
	reached    map[types.Object]bool
}

func newGraph() *graph {
	g := &graph{
		references: map[types.Object][]types.Object{},
		interfaces: map[*types.Interface]bool{},
		imported:   map[*types.Package]bool{},
		reached:    map[types.Object]bool{},
	}
	g.addInterface(types.Universe.Lookup("error").Type())
	return g
}

func (g *graph) addPackage(pkg *packages.Package, isLibrary bool) error {
	elsewhere, err := namesOnOtherSystems(pkg)
	if err != nil {
		return err
	}
	add := func(name *ast.Ident, declaration ast.Node, kept bool) {
		object := pkg.TypesInfo.Defs[name]
		g.references[object] = referencesOf(declaration, pkg.TypesInfo)
		if value, ok := declaration.(*ast.ValueSpec); ok && name.Name == "_" && value.Type != nil {
			return // an assertion of an interface is no use
		}
		g.declared = append(g.declared, object)
		isEntry := slices.Contains([]string{"main", "init", "_"}, name.Name)
		isAPI := isLibrary && name.IsExported()
		if isEntry || isAPI || kept || elsewhere[name.Name] {
			g.roots = append(g.roots, object)
		}
	}
	for _, file := range pkg.Syntax {
		for _, declaration := range file.Decls {
			eachName(declaration, add)
		}
	}
	for _, expression := range pkg.TypesInfo.Types {
		g.addInterface(expression.Type)
	}
	g.addImports(pkg.Types)
	return nil
}

// eachName calls f with each name that a declaration declares, and with the part that belongs to that name.
func eachName(declaration ast.Decl, f func(name *ast.Ident, part ast.Node, kept bool)) {
	switch d := declaration.(type) {
	case *ast.FuncDecl:
		f(d.Name, d, isKept(d.Doc))
	case *ast.GenDecl:
		for _, spec := range d.Specs {
			switch s := spec.(type) {
			case *ast.TypeSpec:
				f(s.Name, s, isKept(d.Doc) || isKept(s.Doc))
			case *ast.ValueSpec:
				for _, name := range s.Names {
					f(name, s, isKept(d.Doc) || isKept(s.Doc))
				}
			}
		}
	}
}

func referencesOf(declaration ast.Node, info *types.Info) (objects []types.Object) {
	for node := range ast.Preorder(declaration) {
		if name, ok := node.(*ast.Ident); ok && info.Uses[name] != nil {
			objects = append(objects, info.Uses[name])
		}
	}
	return objects
}

// namesOnOtherSystems returns the identifiers in the files of pkg that build constraints exclude.
func namesOnOtherSystems(pkg *packages.Package) (map[string]bool, error) {
	names := map[string]bool{}
	for _, path := range pkg.IgnoredFiles {
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(pkg.Fset, path, nil, 0)
		if err != nil {
			return nil, err
		}
		for node := range ast.Preorder(file) {
			// The parser resolves the names that the file declares itself, except for the names of methods.
			if name, ok := node.(*ast.Ident); ok && name.Obj == nil {
				names[name.Name] = true
			}
		}
	}
	return names, nil
}

// addImports adds the interfaces of all that pkg imports, because a library may call their methods.
func (g *graph) addImports(pkg *types.Package) {
	for _, imported := range pkg.Imports() {
		if g.imported[imported] {
			continue
		}
		g.imported[imported] = true
		for _, name := range imported.Scope().Names() {
			g.addInterface(imported.Scope().Lookup(name).Type())
		}
		g.addImports(imported)
	}
}

func (g *graph) addInterface(t types.Type) {
	if i, ok := t.Underlying().(*types.Interface); ok && i.NumMethods() > 0 {
		g.interfaces[i] = true
	}
}

func (g *graph) unreached() []types.Object {
	for _, root := range g.roots {
		g.reach(root)
	}
	return slices.DeleteFunc(g.declared, func(object types.Object) bool { return g.reached[object] })
}

func (g *graph) reach(object types.Object) {
	if f, ok := object.(*types.Func); ok {
		object = f.Origin()
	}
	references, isOurs := g.references[object]
	if !isOurs || g.reached[object] {
		return
	}
	g.reached[object] = true
	for _, reference := range references {
		g.reach(reference)
	}
	if _, ok := object.(*types.TypeName); ok {
		g.reachMethods(object.Type())
	}
}

// reachMethods reaches the methods with which t implements an interface, including the promoted ones.
func (g *graph) reachMethods(t types.Type) {
	pointer := types.NewPointer(t)
	methods := map[string]types.Object{}
	for selection := range types.NewMethodSet(pointer).Methods() {
		methods[selection.Obj().Name()] = selection.Obj()
	}
	for _, name := range implicitMethods {
		g.reach(methods[name])
	}
	for i := range g.interfaces {
		if !hasNames(methods, i) {
			continue
		}
		// The signatures of a generic type depend on its arguments, so the names must do.
		if isGeneric(t) || types.Implements(pointer, i) || hasGenericMethod(i) {
			for method := range i.Methods() {
				g.reach(methods[method.Name()])
			}
		}
	}
}

func hasNames(methods map[string]types.Object, i *types.Interface) bool {
	for method := range i.Methods() {
		if methods[method.Name()] == nil {
			return false
		}
	}
	return true
}

func isGeneric(t types.Type) bool {
	named, ok := t.(*types.Named)
	return ok && named.TypeParams().Len() > 0
}

// hasGenericMethod reports whether i is a constraint, or has a method whose signature contains a type parameter.
func hasGenericMethod(i *types.Interface) bool {
	for method := range i.Methods() {
		if isGeneric(method.Signature().Recv().Type()) {
			return true
		}
	}
	return !i.IsMethodSet()
}

package main

import (
	"go/ast"
	"go/types"
	"regexp"
	"strings"

	"golang.org/x/tools/go/analysis"
)

var tickers = &analysis.Analyzer{
	Name: "tickers",
	Doc:  "report tickers in the code of a node, each of which would wake it apart from the beat of package sleep",
	Run:  findTickers,
}

var (
	// ofNode matches the packages of the layers that run in a node.
	ofNode = regexp.MustCompile(`^grapevine/(agent|gateway|kv|internal/base)(/|$)`)
	// exemption is the comment that allows a ticker on its line.
	exemption = regexp.MustCompile(`^//vet:ticker \S`)
)

func findTickers(pass *analysis.Pass) (any, error) {
	if !ofNode.MatchString(pass.Pkg.Path()) || strings.HasSuffix(pass.Pkg.Name(), "test") {
		return nil, nil
	}
	for _, file := range pass.Files {
		if !strings.HasSuffix(pass.Fset.File(file.Pos()).Name(), "_test.go") {
			checkFile(pass, file)
		}
	}
	return nil, nil
}

func checkFile(pass *analysis.Pass, file *ast.File) {
	line := func(n ast.Node) int { return pass.Fset.Position(n.Pos()).Line }
	exempt := map[int]bool{}
	for _, group := range file.Comments {
		for _, comment := range group.List {
			if exemption.MatchString(comment.Text) {
				exempt[line(comment)] = true
			}
		}
	}
	for n := range ast.Preorder(file) {
		name, isName := n.(*ast.Ident)
		if isName && startsTicker(pass.TypesInfo.Uses[name]) && !exempt[line(name)] {
			pass.Reportf(name.Pos(), "time.%s wakes the node on its own: use sleep.After or sleep.AtMost, or end the line with //vet:ticker REASON", name.Name)
		}
	}
}

func startsTicker(object types.Object) bool {
	f, isFunc := object.(*types.Func)
	return isFunc && (f.FullName() == "time.Tick" || f.FullName() == "time.NewTicker")
}

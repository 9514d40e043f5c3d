package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"testing"

	"golang.org/x/tools/go/analysis"
)

// fakeTime imports a small package in place of the standard library's time.
type fakeTime struct{ t *testing.T }

func (f fakeTime) Import(path string) (*types.Package, error) {
	return check(f.t, path, "time.go", "package time; func Tick(int) int; func NewTicker(int) int; func After(int) int").Pkg, nil
}

func check(t *testing.T, path, name, source string) *analysis.Pass {
	pass := &analysis.Pass{Fset: token.NewFileSet(), TypesInfo: &types.Info{Uses: map[*ast.Ident]types.Object{}}}
	file, err := parser.ParseFile(pass.Fset, name, source, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	pass.Files = []*ast.File{file}
	config := types.Config{Importer: fakeTime{t}}
	pass.Pkg, err = config.Check(path, pass.Fset, pass.Files, pass.TypesInfo)
	if err != nil {
		t.Fatal(err)
	}
	return pass
}

func TestTickers(t *testing.T) {
	const source = `
import clock "time"
var a = clock.Tick(1)
var b = clock.NewTicker
var c = clock.Tick(1) //vet:ticker it has a reason
var d = clock.Tick(1) //vet:ticker
var e = clock.After(1) + Tick()
func Tick() int { return 0 }`
	for _, c := range []struct {
		path, pkg, file string
		want            []int
	}{
		{"grapevine/agent", "agent", "a.go", []int{3, 4, 6}},
		{"grapevine/kv/gossip", "gossip", "a.go", []int{3, 4, 6}},
		{"grapevine/agent", "agent", "a_test.go", nil},
		{"grapevine/agent/agenttest", "agenttest", "a.go", nil},
		{"grapevine/announce", "announce", "a.go", nil},
	} {
		var lines []int
		pass := check(t, c.path, c.file, "package "+c.pkg+source)
		pass.Report = func(d analysis.Diagnostic) { lines = append(lines, pass.Fset.Position(d.Pos).Line) }
		if _, err := tickers.Run(pass); err != nil || !slices.Equal(lines, c.want) {
			t.Errorf("%s/%s: lines %v, want %v; error %v", c.path, c.file, lines, c.want, err)
		}
	}
}

package main

import (
	"bytes"
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strings"
)

// A change is one fault that can be switched on.
type change struct {
	number int
	pkg    string // import path
	file   string
	line   int
	what   string
}

func (c change) String() string { return fmt.Sprintf("%s:%d: %s", c.file, c.line, c.what) }

// An edit replaces the bytes from start to end. Edits add no line, so positions in messages stay true.
type edit struct {
	start, end int
	text       string
	// order sorts the edits of one position: inner nodes close first, and outer nodes open first.
	order int
}

// A rewriter puts all possible changes of one file behind switches.
type rewriter struct {
	source  []byte
	file    *token.File
	next    change // what the following change has in common with the others
	changes []change
	edits   []edit
}

// rewrite returns the source with its switches, and their changes, which are numbered from first.number.
func rewrite(source []byte, first change, switches string) ([]byte, []change, error) {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, first.file, source, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil || ast.IsGenerated(file) {
		return source, nil, err
	}
	r := rewriter{source: source, file: positions.File(file.Pos()), next: first}
	ast.Inspect(file, r.visit)
	if len(r.changes) == 0 {
		return source, nil, nil
	}
	r.replace(file.Name.End(), file.Name.End(), fmt.Sprintf("; import %q", switches), 0)
	slices.SortFunc(r.edits, func(a, b edit) int {
		return cmp.Or(cmp.Compare(a.start, b.start), cmp.Compare(a.order, b.order))
	})
	var out bytes.Buffer
	copied := 0
	for _, e := range r.edits {
		out.Write(source[copied:e.start])
		out.WriteString(e.text)
		copied = e.end
	}
	out.Write(source[copied:])
	return out.Bytes(), r.changes, nil
}

func (r *rewriter) visit(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.GenDecl:
		return n.Tok != token.CONST
	case *ast.BlockStmt:
		r.statements(n.List)
	case *ast.CaseClause:
		r.statements(n.Body)
	case *ast.CommClause:
		r.statements(n.Body)
	case *ast.IfStmt:
		r.wrap(n.Cond, "negate", "mutant.Not(%d, ", ")")
	case *ast.ReturnStmt:
		for _, result := range n.Results {
			if text := r.text(result); text == "true" || text == "false" {
				r.wrap(result, "negate", "mutant.Not(%d, ", ")")
			}
		}
	case *ast.BinaryExpr:
		r.operator(n)
	}
	return true
}

var (
	boundaries = map[token.Token]string{token.LSS: "Less", token.GTR: "Greater", token.LEQ: "AtMost", token.GEQ: "AtLeast"}
	neutral    = map[token.Token]string{token.LAND: "True", token.LOR: "False"}
)

func (r *rewriter) operator(n *ast.BinaryExpr) {
	if name, ok := boundaries[n.Op]; ok {
		r.wrap(n, "move the boundary of", "mutant."+name+"(%d, ", ")")
		r.replace(n.OpPos, n.OpPos+token.Pos(len(n.Op.String())), ",", 0)
	}
	if name, ok := neutral[n.Op]; ok {
		for _, operand := range []ast.Expr{n.X, n.Y} {
			if chain, ok := operand.(*ast.BinaryExpr); !ok || chain.Op != n.Op {
				r.wrap(operand, "ignore", "mutant."+name+"(%d, ", ")")
			}
		}
	}
}

// kept matches the calls that are never removed. Only the race detector would miss a lock, tests don't compare log lines, and a
// function may have to end with its panic.
var kept = regexp.MustCompile(`^(defer )?(panic|[\w.]+\.R?(Lock|Unlock)|[\w.]*(?i:log|logger)\.(Debug|Info|Warn|Error))\(`)

func (r *rewriter) statements(list []ast.Stmt) {
	for _, statement := range list {
		removable := false
		switch s := statement.(type) {
		case *ast.AssignStmt:
			removable = s.Tok != token.DEFINE
		case *ast.BranchStmt:
			removable = s.Tok == token.BREAK || s.Tok == token.CONTINUE
		case *ast.ExprStmt, *ast.DeferStmt, *ast.IncDecStmt, *ast.SendStmt:
			removable = !kept.MatchString(r.text(s))
		}
		if removable {
			r.wrap(statement, "remove", "if !mutant.On(%d) { ", " }")
		}
	}
}

// wrap adds a change of node. The format before receives its number.
func (r *rewriter) wrap(node ast.Node, verb, before, after string) {
	c := r.next
	r.next.number++
	c.line = r.file.Line(node.Pos())
	firstLine, _, _ := strings.Cut(r.text(node), "\n")
	c.what = fmt.Sprintf("%s `%.100s`", verb, firstLine)
	r.changes = append(r.changes, c)
	r.replace(node.Pos(), node.Pos(), fmt.Sprintf(before, c.number), c.number)
	r.replace(node.End(), node.End(), after, -c.number)
}

func (r *rewriter) replace(start, end token.Pos, text string, order int) {
	r.edits = append(r.edits, edit{r.file.Offset(start), r.file.Offset(end), text, order})
}

func (r *rewriter) text(node ast.Node) string {
	return string(r.source[r.file.Offset(node.Pos()):r.file.Offset(node.End())])
}

package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strings"
)

const (
	hiddenStatement = "a statement is hidden in the head of this if: put it on its own line"
	manyAssignments = "three or more assignments in one: put each on its own line"
	mixedOperators  = "&& is mixed with || without brackets: add them, or name the parts"
	manyTerms       = "a condition has four or more terms: name its parts"
)

type finding struct {
	start, end token.Pos
	problem    string
}

func check(file *ast.File) (found []finding) {
	var mixedUntil token.Pos // a chain of || is reported once
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.IfStmt:
			if n.Init != nil && !servesCondition(n.Init, n.Cond) {
				found = append(found, finding{n.Pos(), n.Pos(), hiddenStatement})
			}
		case *ast.AssignStmt:
			if len(n.Rhs) >= 3 && !isRotation(n) {
				found = append(found, finding{n.Pos(), n.TokPos, manyAssignments})
			}
		case *ast.ValueSpec:
			if len(n.Values) >= 3 {
				found = append(found, finding{n.Pos(), n.Pos(), manyAssignments})
			}
		case *ast.BinaryExpr:
			isMixed := n.Op == token.LOR && (isAnd(n.X) || isAnd(n.Y))
			if isMixed && n.Pos() >= mixedUntil {
				found = append(found, finding{n.Pos(), n.End(), mixedOperators})
				mixedUntil = n.End()
			}
		}
	}
	return found
}

// checkTerms finds the conditions that have four or more terms.
func checkTerms(file *ast.File) (found []finding) {
	var reportedUntil token.Pos // the parts of a reported condition are not reported again
	for node := range ast.Preorder(file) {
		e, ok := node.(ast.Expr)
		if ok && e.Pos() >= reportedUntil && countTerms(e) >= 4 {
			found = append(found, finding{e.Pos(), e.End(), manyTerms})
			reportedUntil = e.End()
		}
	}
	return found
}

// countTerms returns the number of operands that && and || join, including those in brackets and negations.
func countTerms(e ast.Expr) int {
	switch n := ast.Unparen(e).(type) {
	case *ast.UnaryExpr:
		return countTerms(n.X)
	case *ast.BinaryExpr:
		if n.Op == token.LAND || n.Op == token.LOR {
			return countTerms(n.X) + countTerms(n.Y)
		}
	}
	return 1
}

// servesCondition reports whether the statement in the head of an if declares something that the condition uses. An
// assignment outlives the if, so it is accepted only in the usual forms "err = f(); err != nil" and "v, ok = m[k]; ok".
func servesCondition(statement ast.Stmt, condition ast.Expr) bool {
	assignment, ok := statement.(*ast.AssignStmt)
	if !ok {
		return false
	}
	used := func(target ast.Expr) bool { return uses(condition, target) }
	if !slices.ContainsFunc(assignment.Lhs, used) {
		return false
	}
	if assignment.Tok == token.DEFINE {
		return true
	}
	if len(assignment.Rhs) > 1 {
		return false
	}
	return len(assignment.Lhs) > 1 || isError(assignment.Lhs[0])
}

func isError(target ast.Expr) bool {
	name := types.ExprString(target)
	return name == "err" || strings.HasSuffix(name, ".err") || strings.HasSuffix(name, "Err")
}

// uses reports whether target occurs in e. The name of a field is no use of a variable with that name.
func uses(e, target ast.Expr) bool {
	text := types.ExprString(target)
	fields := map[ast.Expr]bool{}
	for node := range ast.Preorder(e) {
		if selector, ok := node.(*ast.SelectorExpr); ok {
			fields[selector.Sel] = true
		}
		if part, ok := node.(ast.Expr); ok && !fields[part] && types.ExprString(part) == text {
			return true
		}
	}
	return false
}

// isRotation reports whether an assignment only exchanges the values of its targets.
func isRotation(a *ast.AssignStmt) bool {
	return a.Tok == token.ASSIGN && slices.Equal(sortedTexts(a.Lhs), sortedTexts(a.Rhs))
}

func sortedTexts(list []ast.Expr) (texts []string) {
	for _, e := range list {
		texts = append(texts, types.ExprString(e))
	}
	slices.Sort(texts)
	return texts
}

func isAnd(e ast.Expr) bool {
	binary, ok := e.(*ast.BinaryExpr)
	return ok && binary.Op == token.LAND
}

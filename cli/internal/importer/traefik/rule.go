package traefik

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strconv"
	"strings"
)

// maxAlternatives limits the number of routes for one rule, which can grow exponentially with the rule's length.
const maxAlternatives = 256

// Limits of a rule and of a path in it, in bytes. Their conversion takes quadratic time.
const (
	maxRule = 64 << 10
	maxPath = 4 << 10
)

// matcher is one call in a rule, such as Host(`example.com`).
type matcher struct {
	name    string // in lower case
	args    []string
	negated bool
}

// alternatives is a rule in disjunctive normal form. A request matches if it meets all matchers of one alternative.
type alternatives [][]matcher

var errTooComplex = fmt.Errorf("it has more than %d alternatives; split the router", maxAlternatives)

// parseRule parses a rule. Rules are Go expressions in both versions of the syntax.
func parseRule(rule string) (alternatives, error) {
	if len(rule) > maxRule {
		return nil, fmt.Errorf("it is longer than the limit of %d bytes; split the router", maxRule)
	}
	e, err := parser.ParseExpr(rule)
	if err != nil {
		return nil, err
	}
	return normalize(e, false)
}

func normalize(e ast.Expr, negated bool) (alternatives, error) {
	switch e := ast.Unparen(e).(type) {
	case *ast.CallExpr:
		return call(e, negated)
	case *ast.UnaryExpr:
		if e.Op == token.NOT {
			return normalize(e.X, !negated)
		}
	case *ast.BinaryExpr:
		if e.Op != token.LAND && e.Op != token.LOR {
			break
		}
		left, err := normalize(e.X, negated)
		if err != nil {
			return nil, err
		}
		right, err := normalize(e.Y, negated)
		if err != nil {
			return nil, err
		}
		return combine(left, right, (e.Op == token.LAND) != negated)
	}
	return nil, errors.New("expected matchers such as Host(`example.com`), with &&, || and ! as operators")
}

// combine returns left && right if both is set, and otherwise left || right.
func combine(left, right alternatives, both bool) (all alternatives, err error) {
	switch {
	case !both && len(left) == 1 && len(right) == 1 && areSameList(left[0], right[0]):
		return alternatives{{{name: left[0][0].name, args: slices.Concat(left[0][0].args, right[0][0].args)}}}, nil
	case !both:
		all = slices.Concat(left, right)
	case len(left)*len(right) > maxAlternatives:
		return nil, errTooComplex
	default:
		for _, a := range left {
			for _, b := range right {
				all = append(all, slices.Concat(a, b))
			}
		}
	}
	if len(all) > maxAlternatives {
		return nil, errTooComplex
	}
	return all, nil
}

// areSameList reports whether two alternatives are values for the same list of a route, such as its hosts.
func areSameList(a, b []matcher) bool {
	return len(a) == 1 && len(b) == 1 && a[0].name == b[0].name && !a[0].negated && !b[0].negated &&
		slices.Contains([]string{"host", "method", "clientip"}, a[0].name)
}

func call(e *ast.CallExpr, negated bool) (all alternatives, err error) {
	name, ok := e.Fun.(*ast.Ident)
	if !ok || len(e.Args) == 0 {
		return nil, errors.New("a matcher needs a name and an argument")
	}
	m := matcher{name: strings.ToLower(name.Name), negated: negated}
	for _, arg := range e.Args {
		literal, ok := arg.(*ast.BasicLit)
		if !ok || literal.Kind != token.STRING {
			return nil, fmt.Errorf("the arguments of %s must be in backticks", name)
		}
		text, _ := strconv.Unquote(literal.Value) // the parser has checked it
		m.args = append(m.args, text)
	}
	if m.name != "path" && m.name != "pathprefix" {
		return alternatives{{m}}, nil
	}
	// In the syntax v2, these matchers accept several paths. A route has only one.
	for _, arg := range m.args {
		if len(arg) > maxPath {
			return nil, fmt.Errorf("a path is longer than the limit of %d bytes", maxPath)
		}
		all = append(all, []matcher{{m.name, []string{arg}, negated}})
	}
	if negated {
		all = alternatives{slices.Concat(all...)}
	}
	return all, nil
}

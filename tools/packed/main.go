// Packed reports lines that do several things at once. It reads only syntax, so it also sees files for other systems.
//
//	packed [-terms] -base COMMIT [DIR...]
//
// Run it in the project's root. It checks the lines that differ from COMMIT, including uncommitted and untracked files,
// and all lines of the production files in each DIR. A source archive has no history, so only DIR is checked there.
// With -terms, it reports conditions with four or more terms instead, so that this rule can have another COMMIT.
package main

import (
	"errors"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

func main() {
	base := flag.String("base", "HEAD", "check the lines that differ from this `commit`")
	terms := flag.Bool("terms", false, "check only the number of terms in conditions")
	flag.Parse()
	rules := check
	if *terms {
		rules = checkTerms
	}
	if err := run(os.Stdout, rules, *base, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "packed:", err)
		os.Exit(1)
	}
}

type checker func(*ast.File) []finding

func run(out io.Writer, rules checker, base string, dirs []string) error {
	selected := selection{}
	_, err := os.Stat(".git")
	if errors.Is(err, fs.ErrNotExist) {
		fmt.Fprintln(out, "packed: this is not a git clone, so changed lines are unknown: checking only the packages", dirs)
	} else if err := selected.addChanges(base); err != nil {
		return err
	}
	for _, dir := range dirs {
		if err := selected.addPackage(dir); err != nil {
			return err
		}
	}

	count := 0
	for _, path := range slices.Sorted(maps.Keys(selected)) {
		if slices.Contains(strings.Split(path, "/"), "testdata") {
			continue
		}
		reports, err := checkFile(rules, path, selected[path])
		if err != nil {
			return err
		}
		for _, report := range reports {
			fmt.Fprintln(out, report)
		}
		count += len(reports)
	}
	if count > 0 {
		return fmt.Errorf("lines to unpack: %d", count)
	}
	return nil
}

// checkFile returns a report for each finding that touches one of the spans.
func checkFile(rules checker, path string, spans []span) (reports []string, err error) {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, filepath.FromSlash(path), nil, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil || ast.IsGenerated(file) {
		return nil, err
	}
	for _, f := range rules(file) {
		start := positions.Position(f.start)
		lines := span{start.Line, positions.Position(f.end).Line}
		if slices.ContainsFunc(spans, lines.overlaps) {
			reports = append(reports, fmt.Sprintf("%s: %s", start, f.problem))
		}
	}
	return reports, nil
}

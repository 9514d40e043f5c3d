package main

import (
	"bytes"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/tools/mutate/mutant"
)

//go:embed mutant/mutant.go
var switchesSource []byte

// A listed is a package as go list prints it.
type listed struct {
	ImportPath, Dir           string
	GoFiles                   []string
	TestGoFiles, XTestGoFiles []string
	Module                    struct{ Path, Dir string }
}

func list(ctx context.Context, patterns []string) (packages []listed, err error) {
	out, err := goCommand(ctx, append([]string{"list", "-json=ImportPath,Dir,GoFiles,TestGoFiles,XTestGoFiles,Module"}, patterns...)...)
	if err != nil {
		return nil, err
	}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p listed
		if err := decoder.Decode(&p); err != nil {
			return nil, err
		}
		packages = append(packages, p)
	}
	if len(packages) == 0 {
		return nil, fmt.Errorf("no package matches %s", strings.Join(patterns, " "))
	}
	return packages, nil
}

func goCommand(ctx context.Context, args ...string) ([]byte, error) {
	out, err := exec.CommandContext(ctx, "go", args...).Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		return nil, fmt.Errorf("go %s: %w\n%s", args[0], err, failed.Stderr)
	}
	return out, err
}

// An overlay has the contents that the compiler sees in place of files. The project's own files are never written.
type overlay map[string][]byte

// instrument puts all changes of the packages behind switches. The result doesn't depend on the seed, so Go's cache keeps it.
func instrument(packages []listed) (overlay, []change, error) {
	module := packages[0].Module
	files := overlay{filepath.Join(module.Dir, "mutant", "mutant.go"): switchesSource}
	var changes []change
	for _, p := range packages {
		for _, name := range p.GoFiles {
			path := filepath.Join(p.Dir, name)
			source, err := os.ReadFile(path)
			if err != nil {
				return nil, nil, err
			}
			first := change{number: len(changes) + 1, pkg: p.ImportPath, file: strings.TrimPrefix(path, module.Dir+"/")}
			source, more, err := rewrite(source, first, module.Path+"/mutant")
			if err != nil {
				return nil, nil, err
			}
			files[path] = source
			changes = append(changes, more...)
		}
	}
	if len(changes) >= mutant.Limit {
		return nil, nil, fmt.Errorf("%d changes are too many for one build: name fewer packages", len(changes))
	}
	return files, changes, nil
}

// write stores the overlay in dir, and returns the file for the flag -overlay.
func (o overlay) write(dir string) (string, error) {
	replace := map[string]string{}
	for path, source := range o {
		replace[path] = filepath.Join(dir, fmt.Sprint(len(replace), ".go"))
		if err := os.WriteFile(replace[path], source, 0o600); err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, text, 0o600)
}

// compile builds the tests of the packages in dir.
func compile(ctx context.Context, dir string, files overlay, packages []listed) (tests []*test, err error) {
	overlayFile, err := files.write(dir)
	if err != nil {
		return nil, err
	}
	for i, p := range packages {
		if len(p.TestGoFiles)+len(p.XTestGoFiles) == 0 {
			continue
		}
		program := filepath.Join(dir, fmt.Sprint(i, ".test"))
		if _, err := goCommand(ctx, "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", overlayFile, "-o", program, p.ImportPath); err != nil {
			return nil, err
		}
		command := exec.CommandContext(ctx, program, "-test.list", "^(Test|Fuzz)")
		command.Dir = p.Dir
		names, err := command.Output()
		if err != nil {
			return nil, fmt.Errorf("list the tests of %s: %w", p.ImportPath, err)
		}
		for _, name := range slices.Sorted(strings.FieldsSeq(string(names))) {
			tests = append(tests, &test{pkg: p.ImportPath, dir: p.Dir, program: program, name: name})
		}
	}
	return tests, nil
}

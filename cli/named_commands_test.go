package cli

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"grapevine/cli/internal/command"
	"grapevine/internal/testing/testutil"
)

// namedCommand matches the word before "agent", and the words after it up to a punctuation mark.
var namedCommand = regexp.MustCompile("(?:^|(\\w*)[\\s(`\"])agent ([a-z](?:[^,;:()|&`\"\n.]|[.:,]\\w)*)")

// beforeNoun has the words after which "agent" is a running node, and no command.
var beforeNoun = strings.Fields("the an this that its no another each every one same other older newer new local running any own which whose")

// The end of a command in a sentence is unknown, and programs append arguments, so their number is not checked.
func TestCommandsInMessagesExist(t *testing.T) {
	testutil.Slow(t)
	root, found := tree(), 0
	eachStringLiteral(t, func(file, text string) {
		for _, match := range namedCommand.FindAllStringSubmatch(text, -1) {
			if slices.Contains(beforeNoun, strings.ToLower(match[1])) {
				continue
			}
			for line := range strings.SplitSeq(match[2], " agent ") {
				found++
				_, err := command.Parse(root, withoutProse(strings.Fields(line)))
				if err != nil && strings.Contains(err.Error(), "there is no ") {
					t.Errorf("%s: %q: %v", file, match[0], err)
				}
			}
		}
	})
	if found < 300 {
		t.Errorf("found only %d commands", found)
	}
}

// withoutProse cuts off the rest of the sentence, and what follows a placeholder for a command or a flag.
func withoutProse(words []string) []string {
	for i, word := range words {
		isPlaceholder := strings.HasPrefix(word, "--%") || (i == 1 && word[0] == '%')
		if isPlaceholder || slices.Contains([]string{"and", "or", "with", "without", "to", "if", "is", "was", "has", "at"}, word) {
			return words[:i]
		}
	}
	return words
}

// eachStringLiteral visits the strings of the program's own source files.
func eachStringLiteral(t *testing.T, visit func(file, text string)) {
	module := os.DirFS("..")
	scan := func(path string, _ fs.DirEntry, err error) error {
		// The words in guesses are wrong on purpose.
		skipped := strings.Contains(path, "test") || path == "cli/internal/command/arguments.go"
		if err != nil || skipped || !strings.HasSuffix(path, ".go") {
			return err
		}
		source, err := fs.ReadFile(module, path)
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(path, -1, len(source)), source, nil, 0)
		for _, kind, literal := s.Scan(); kind != token.EOF; _, kind, literal = s.Scan() {
			if kind == token.STRING && strings.Contains(literal, "agent ") {
				text, _ := strconv.Unquote(literal)
				visit(path, text)
			}
		}
		return err
	}
	for _, folder := range []string{"agent", "announce", "cli", "gateway", "internal", "kv"} {
		if err := fs.WalkDir(module, folder, scan); err != nil {
			t.Fatal(err)
		}
	}
}

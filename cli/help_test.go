package cli

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"

	urfave "github.com/urfave/cli/v2"

	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
)

// printed runs a command that needs no agent.
func printed(args ...string) (exit int, output string) {
	var b strings.Builder
	exit = runProgram(context.Background(), (&command.Program{Stdout: &b, Stderr: &b}), args)
	return exit, b.String()
}

func TestOverviewFitsAScreen(t *testing.T) {
	_, text := printed("--help")
	lines := strings.Split(strings.TrimSpace(text), "\n")
	if len(lines) > 50 || slices.ContainsFunc(lines, func(l string) bool { return len(l) > 100 }) {
		t.Errorf("more than 50 lines or 100 columns:\n%s", text)
	}
	for i, name := range []string{"config set", "announce", "maintenance", "token join"} {
		_, commands, _ := strings.Cut(lines[1+i], ":  ")
		first, _, _ := strings.Cut(commands, ", ")
		checkExample(t, name, first)
	}
	for _, name := range command.SubcommandNames(tree()) {
		if n := strings.Count(text, "\n  "+name+" "); n != 1 {
			t.Errorf("%s is listed %d times: name it in one task in help.go", name, n)
		}
	}
}

var exampleWord = regexp.MustCompile(`'[^']*'|\S+`)

// checkExample checks that line is a valid use of the command with the given name, or of one below it.
func checkExample(t *testing.T, name, line string) {
	typed, _, _ := strings.Cut(line, " > ")
	words := exampleWord.FindAllString(typed, -1)
	for i, word := range words {
		words[i] = strings.Trim(word, "'")
	}
	root := tree()
	call, err := command.Parse(root, words[1:])
	if err == nil {
		err = call.Execute(context.Background(), func(*urfave.Context) error { return nil })
	}
	used := strings.Join(call.Path, " ")
	if err == nil && used == "config set" && call.Rest[1][0] != '@' && !strings.Contains(line, "--merge") {
		_, err = spec.Decode(call.Rest[0], []byte(call.Rest[1]), spec.FormAuto)
	}
	if err != nil || words[0] != "agent" || !strings.HasPrefix(used+" ", name+" ") {
		t.Errorf("example of %s: %s: %v", name, line, err)
	}
}

func TestHelpEndsWithValidExamples(t *testing.T) {
	t.Parallel()
	avoided := regexp.MustCompile(`\b(gets|got|[Rr]efus\w+|at once|maintenances|breaks? off)\b|(^|\. )So `)
	var visit func(c command.Command, path []string)
	visit = func(c command.Command, path []string) {
		for _, sub := range c.Subcommands {
			path := append(slices.Clone(path), sub.Name)
			name := strings.Join(path, " ")
			_, text := printed(append([]string{"help"}, path...)...)
			if word := avoided.FindString(text); word != "" {
				t.Errorf("the help of %s says %q: write receives, rejects, immediately, maintenance windows or disconnects", name, word)
			}
			_, examples, _ := strings.Cut(text, "\nexamples:\n")
			if examples == "" {
				t.Errorf("%s has no examples: add some to help.go", name)
			}
			for line := range strings.Lines(examples) {
				checkExample(t, name, line)
			}
			visit(sub, path)
		}
	}
	visit(tree(), nil)
	for name, lines := range help.Examples { // also those of a command that no longer exists
		checkExample(t, name, lines[0])
	}
}

func TestHelpTopics(t *testing.T) {
	for line, want := range map[string]string{
		"help flags": "--addr ADDRESS", "help values": "@FILE", "help exit-codes": "no agent answers", "help exit codes": "128+n",
		"help environment": "AGENT_DATA_DIR", "help config set": "usage: agent config set KEY VALUE",
	} {
		if exit, text := printed(strings.Fields(line)...); exit != 0 || !strings.Contains(text, want) {
			t.Errorf("%s: exit %d, want 0 and %q in:\n%s", line, exit, want, text)
		}
	}
	for line, want := range map[string]string{"help enviroment": `did you mean "environment"`, "values": "there is no command"} {
		if exit, text := printed(strings.Fields(line)...); exit != command.ExitUsage || !strings.Contains(text, want) {
			t.Errorf("%s: exit %d, want 2 and %q in:\n%s", line, exit, want, text)
		}
	}
	_, text := printed("help", "values")
	_, examples, _ := strings.Cut(text, "\nexamples:\n")
	for line := range strings.Lines(examples) {
		checkExample(t, "config set", line)
	}
}

func TestValueThatLooksLikeAFlag(t *testing.T) {
	for line, want := range map[string]string{
		"config set k -5":                    "agent config set k -- -5",
		"config set k -5 --cas 3":            "agent config set k --cas 3 -- -5",
		"config set k -v":                    "agent config set k -- -v",
		"config set k --a=*":                 "agent config set k -- '--a=*'",
		"config set -k v":                    "agent config set -- -k v",
		"config set k -----BEGIN\nprivate\n": "agent config set k -- -----BEGIN...",
		"config set k v -5":                  "",
		"status -5":                          "",
	} {
		exit, text := printed(strings.Split(line, " ")...)
		_, got, _ := strings.Cut(text, "write -- before it: ")
		if got, _, _ = strings.Cut(got, "\n"); exit != command.ExitUsage || got != want || strings.Contains(text, "private") {
			t.Errorf("%q: exit %d, want 2 and %q in:\n%s", line, exit, want, text)
		}
	}
}

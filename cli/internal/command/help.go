package command

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// Help is what the help says besides the descriptions of commands and flags.
type Help struct {
	Uses     string // the lines with which the overview begins
	Tasks    []Task
	Examples map[string][]string // shell command lines, by the command's full name without the program's
	// FlagGroups has the titles that divide long lists of flags, by the command and the group's first flag, as in "run --http".
	FlagGroups map[string]string
}

// Task is a group of top-level commands.
type Task struct {
	Title    string
	Commands []string
}

// Write prints the help that call asks for: the overview, a topic, or the help of a command.
func (h Help) Write(w io.Writer, call Invocation) error {
	var b strings.Builder
	c, full := call.Command, strings.Join(append([]string{ProgramName}, call.Path...), " ")
	if topic, ok := call.topic(); ok {
		_, err := io.WriteString(w, topic.Text(c))
		return err
	}
	fmt.Fprintf(&b, "%s - %s\n", full, c.Usage)
	if len(call.Path) == 0 {
		h.overview(&b, c)
	} else {
		fmt.Fprintf(&b, "\nusage: %s\n", UsageLine(full, c))
		h.command(&b, c, strings.Join(call.Path, " "))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func (h Help) overview(b *strings.Builder, root Command) {
	fmt.Fprintf(b, "%s\nusage: %s, or ", h.Uses, UsageLine(ProgramName, root))
	fmt.Fprintf(b, "%s help COMMAND|%s\n", ProgramName, strings.Join(topicNames(), "|"))
	width := len(slices.MaxFunc(SubcommandNames(root), func(a, b string) int { return len(a) - len(b) }))
	for _, task := range h.Tasks {
		fmt.Fprintf(b, "%s:\n", task.Title)
		for _, name := range task.Commands {
			fmt.Fprintf(b, "  %-*s  %s\n", width, name, root.Subcommand(name).Usage)
		}
	}
}

// groupExamples is the number of subcommands of which the help of a group shows an example.
const groupExamples = 4

// FlagsHint is the paragraph in the help of each command that points to the flags that all commands have.
const FlagsHint = "\n\"" + ProgramName + " help flags\" lists the flags of every command.\n"

func (h Help) command(b *strings.Builder, c Command, name string) {
	if c.Description != "" {
		fmt.Fprintf(b, "\n%s\n", c.Description)
	}
	section(b, "commands:", CommandRows(c, nil))
	own := FlagRows(c.Flags)
	title, first := "flags", 0
	for i, row := range own {
		if next := h.FlagGroups[name+" "+strings.Fields(row[0])[0]]; next != "" {
			section(b, title+":", own[first:i])
			title, first = next, i
		}
	}
	section(b, title+":", own[first:])
	b.WriteString(FlagsHint + "\nexamples:\n")
	examples := h.Examples[name]
	for _, sub := range SubcommandNames(c) {
		if some := h.Examples[name+" "+sub]; len(some) > 0 && len(examples) < groupExamples {
			examples = append(examples, some[0])
		}
	}
	for _, line := range examples {
		fmt.Fprintf(b, "  %s\n", line)
	}
}

func UsageLine(full string, c Command) string {
	if c.IsGroup() {
		return full + " COMMAND"
	}
	return strings.TrimRight(full+" "+c.ArgsUsage, " ") + " [flags]"
}

// section prints a title and aligned rows below it. It prints nothing if there are no rows.
func section(b *strings.Builder, title string, rows [][]string) {
	if len(rows) == 0 {
		return
	}
	fmt.Fprintf(b, "\n%s\n", title)
	width := len(slices.MaxFunc(rows, func(a, b []string) int { return len(a[0]) - len(b[0]) })[0])
	for _, row := range rows {
		writeWrapped(b, fmt.Sprintf("  %-*s ", width, row[0]), row[1])
	}
}

// writeWrapped writes a label and a text, whose further lines are indented by the label's width.
func writeWrapped(w io.Writer, label, text string) {
	line := label
	for word := range strings.FieldsSeq(text) {
		if len(line)+1+len(word) > helpColumns {
			fmt.Fprintln(w, line)
			line = strings.Repeat(" ", len(label))
		}
		line += " " + word
	}
	fmt.Fprintln(w, line)
}

const helpColumns = 120

// CommandRows returns a row for each command below c that can be run, with its arguments.
func CommandRows(c Command, path []string) (rows [][]string) {
	for _, sub := range c.Subcommands {
		name := append(slices.Clip(path), sub.Name)
		if sub.IsGroup() {
			rows = append(rows, CommandRows(sub, name)...)
			continue
		}
		usage := strings.TrimRight(strings.Join(name, " ")+" "+sub.ArgsUsage, " ")
		rows = append(rows, []string{usage, sub.Usage})
	}
	return rows
}

// FlagRows returns the rows for the help. It leaves out the global flags that were added to a command.
func FlagRows(flags []Flag) (rows [][]string) {
	for _, f := range flags {
		if !f.Planned && !f.Global {
			rows = append(rows, flagRow(f))
		}
	}
	return rows
}

// flagRow describes a flag. The name of its value is in backquotes in the usage text.
func flagRow(f Flag) []string {
	var names []string
	for _, name := range f.Names() {
		names = append([]string{dashed(name)}, names...)
	}
	left, text := strings.Join(names, ", "), f.Usage
	if before, rest, ok := strings.Cut(text, "`"); ok {
		placeholder, after, _ := strings.Cut(rest, "`")
		left, text = left+" "+placeholder, before+placeholder+after
	}
	if f.Value != "" {
		text += " (default " + f.Value + ")"
	}
	for _, env := range f.EnvVars {
		text += " [" + env + "]"
	}
	return []string{left, text}
}

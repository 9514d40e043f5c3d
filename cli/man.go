package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"grapevine/cli/internal/command"
)

// manCommand is the name of a hidden command that prints the manual page. packaging/rules.mk uses this command.
const manCommand = "__man"

// writeMan prints the manual page of the program, in the format of man(7).
func writeMan(w io.Writer, root command.Command) error {
	m := &manual{}
	m.line(".TH AGENT 1 \"\" \"Grapevine %s\" \"User Commands\"", roff(thisBuild().Version))
	m.line(".SH NAME\nagent \\- %s", roff(root.Usage))
	m.line(".SH SYNOPSIS\n.B agent\n.I COMMAND\n[flags]")
	m.line(".SH DESCRIPTION")
	m.text("Flags and arguments can be in any order. Everything after -- is an argument. Data goes to the standard output, and everything else to the standard error.")
	m.line(".SH COMMANDS")
	m.commands(root, []string{command.ProgramName})
	m.line(".SH FLAGS OF EVERY COMMAND")
	m.rows(command.FlagRows(command.GlobalFlags))
	m.line(".SH EXIT STATUS")
	m.rows(command.ExitCodes())
	m.line(".SH FILES")
	m.rows([][]string{
		{"/etc/grapevine/gateway.yaml", "configuration of the service"},
		{"/etc/default/grapevine", "environment variables of the service, such as AGENT_JOIN"},
		{"/var/lib/grapevine", "data of the service"},
		{"/run/grapevine/agent.sock", "socket on which the service accepts commands"},
	})
	_, err := io.WriteString(w, m.String())
	return err
}

type manual struct{ strings.Builder }

func (m *manual) line(format string, values ...any) { fmt.Fprintf(m, format+"\n", values...) }

func (m *manual) text(text string) { m.line("%s", roff(text)) }

// commands describes all subcommands of c. For a group such as agent config, it describes the commands in the group
// instead.
func (m *manual) commands(c command.Command, path []string) {
	for _, sub := range c.Subcommands {
		full := append(slices.Clip(path), sub.Name)
		if sub.IsGroup() {
			m.commands(sub, full)
			continue
		}
		m.line(".SS %s", roff(command.UsageLine(strings.Join(full, " "), sub)))
		m.text(strings.ToUpper(sub.Usage[:1]) + sub.Usage[1:] + ".")
		if sub.Description != "" {
			m.line(".PP\n.nf\n%s\n.fi", roff(sub.Description)) // keep the line breaks, because the text may be a table
		}
		m.rows(command.FlagRows(sub.Flags))
		m.line(".PP\nExamples:\n.nf\n%s\n.fi", roff(strings.Join(help.Examples[strings.Join(full[1:], " ")], "\n")))
	}
}

// rows prints a list of names and their descriptions.
func (m *manual) rows(rows [][]string) {
	for _, row := range rows {
		m.line(".TP\n.B %s\n%s", roff(row[0]), roff(row[1]))
	}
}

// roff escapes text for man(7). A line must not begin with a dot or an apostrophe, and an unescaped hyphen could become
// a dash.
func roff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(text)
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if strings.HasPrefix(line, ".") || strings.HasPrefix(line, "'") {
			lines[i] = `\&` + line
		}
	}
	return strings.Join(lines, "\n")
}

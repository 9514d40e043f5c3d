package command

import (
	"strings"
)

// Topic is a subject of agent help that is not a command.
type Topic struct {
	Name string
	Text func(root Command) string
}

func Topics() []Topic {
	return []Topic{
		{"flags", flagsTopic},
		{"values", func(Command) string { return valuesTopic }},
		{"exit-codes", func(Command) string { return sections("", "exit codes:", ExitCodes()) }},
		{"environment", environmentTopic},
	}
}

func topicNames() (names []string) {
	for _, t := range Topics() {
		names = append(names, t.Name)
	}
	return names
}

// topic returns the topic that the command line asks for. "exit codes" is the same as "exit-codes".
func (c *Invocation) topic() (Topic, bool) {
	if c.Help && len(c.Path) == 0 {
		for _, t := range Topics() {
			if t.Name == strings.Join(c.Rest, "-") {
				return t, true
			}
		}
	}
	return Topic{}, false
}

// sections returns text, followed by a section.
func sections(text, title string, rows [][]string) string {
	var b strings.Builder
	b.WriteString(text)
	section(&b, title, rows)
	return strings.TrimPrefix(b.String(), "\n")
}

func flagsTopic(Command) string {
	return sections("Flags and arguments can be in any order. Everything after -- is an argument.\n", "flags of every command:", FlagRows(GlobalFlags))
}

const valuesTopic = `The VALUE of agent config set has one of these forms:
  path=/a,cluster=shop     shorthand
  '{"path":"/a"}'          JSON, if it begins with {, [ or "
  '{path: /a}'             YAML in flow style, with a space after each colon
  text on several lines    YAML
  @FILE                    a file with JSON or YAML
  -                        the standard input, with JSON or YAML
Secrets, and keys outside gateway/, are stored as they are.

shorthand:
  name=value,name=value    fields, all in one argument
  respond.status=204       a dot separates nested fields
  hosts=a.test,hosts=b.test, or hosts=[a.test,b.test]
                           a list
  respond.body=one\,two    \, is a comma
  timeout=null             with --merge, removes the field
  on, off                  the whole value of gateway/maintenance

in all forms:
  500ms, 30s, 5m, 2h       durations
  64KB, 10MB               sizes
  secret:NAME              the secret in the key gateway/secrets/NAME

Quote a value that has spaces, braces, brackets or *. Write -- before a value that begins with a dash.

examples:
  agent config set gateway/routes/shop 'path=/shop/{**rest},backends=http://10.0.0.5:80'
  agent config set gateway/routes/shop @shop.yaml
  agent config set app/offset -- -5
`

func environmentTopic(root Command) string {
	var ofAll, ofRun Table
	for _, f := range GlobalFlags {
		for _, name := range f.EnvVars {
			ofAll.Add(name, "like "+dashed(f.Name))
		}
	}
	ofAll.Add("NO_COLOR", "like --no-color")
	ofAll.Add("RUNTIME_DIRECTORY", "without --addr, a directory in which to look for the agent's socket")
	text := sections("A flag takes precedence over its variable, and the variable over a configuration file.\n", "every command:", ofAll.Rows)
	for _, f := range root.Subcommand("run").Flags {
		if !f.Global {
			ofRun.Add(EnvVariable(f.Name), "like "+dashed(f.Name))
		}
	}
	ofRun.Add("GRAPEVINE_HTTP1_LOOPS", "off disables the event loops that serve busy HTTP/1.1 connections")
	return sections(sections(text, "agent run:", ofRun.Rows), "other commands:", [][]string{
		{"VISUAL, EDITOR", "the editor of agent config edit"},
		{"DOCKER_HOST", "the Docker Engine of agent announce --docker"},
	}) + "\nIn configuration files, ${NAME} is replaced by the variable NAME.\n"
}

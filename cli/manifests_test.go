package cli

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	urfave "github.com/urfave/cli/v2"

	"grapevine/cli/internal/announcecmd"
	"grapevine/cli/internal/command"
	"grapevine/cli/internal/nodecmd"
)

// agentCommand is a command line of the agent from a Kubernetes manifest or a Docker Compose file.
type agentCommand struct {
	words []string
	env   []string // names of the environment variables
}

// agentCommands returns the command lines of all containers that use the agent's image.
func agentCommands(node any) (all []agentCommand) {
	switch node := node.(type) {
	case []any:
		for _, item := range node {
			all = append(all, agentCommands(item)...)
		}
	case map[string]any:
		if strings.Contains(fmt.Sprint(node["image"]), "grapevine:") {
			i := agentCommand{words: []string{"run"}} // the default command of the image
			for _, field := range []string{"args", "command"} {
				if words, ok := node[field].([]any); ok {
					i.words = nil
					for _, word := range words {
						i.words = append(i.words, fmt.Sprint(word))
					}
				}
			}
			if env, ok := node["env"].([]any); ok {
				for _, variable := range env {
					i.env = append(i.env, variable.(map[string]any)["name"].(string))
				}
			}
			if env, ok := node["environment"].(map[string]any); ok {
				for name := range env {
					i.env = append(i.env, name)
				}
			}
			return []agentCommand{i}
		}
		for name, value := range node {
			if !strings.HasPrefix(name, "x-") { // parts with this prefix are templates for other parts
				all = append(all, agentCommands(value)...)
			}
		}
	}
	return all
}

// The agent accepts the command lines in the files for Kubernetes and Docker Compose, and supports the environment
// variables that they set.
func TestManifestsHaveValidCommandLines(t *testing.T) {
	for file, want := range map[string]int{"kubernetes/voters.yaml": 1, "kubernetes/edges.yaml": 1, "compose/compose.yaml": 6, "compose/one-host.yaml": 2} {
		text, err := os.ReadFile("../packaging/" + file)
		if err != nil {
			t.Fatal(err)
		}
		found := 0
		for document := range strings.SplitSeq(string(text), "\n---\n") {
			var content any
			if err := yaml.Unmarshal([]byte(document), &content); err != nil {
				t.Fatalf("%s: %v", file, err)
			}
			for _, i := range agentCommands(content) {
				found++
				root := tree()
				flags := command.AllFlags(*root.Subcommand(i.words[0]))
				for _, name := range i.env {
					flag := strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(name, "AGENT_")), "_", "-")
					if flags[flag].Name == "" {
						t.Errorf("%s: %s: agent %s has no flag --%s", file, name, i.words[0], flag)
					}
				}
				read := map[string]urfave.ActionFunc{
					"run":      func(c *urfave.Context) error { _, err := nodecmd.AgentConfig(c); return err },
					"announce": func(c *urfave.Context) error { _, err := announcecmd.DockerConfig(c); return err },
				}
				call, err := command.Parse(root, i.words)
				if err == nil {
					err = call.Execute(t.Context(), read[call.Command.Name])
				}
				if err != nil {
					t.Errorf("%s: agent %s: %v", file, strings.Join(i.words, " "), err)
				}
			}
		}
		if found != want {
			t.Errorf("%s: %d command lines, want %d", file, found, want)
		}
	}
}

package cli

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	urfave "github.com/urfave/cli/v2"

	"grapevine/agent"
	"grapevine/announce"
	"grapevine/cli/internal/announcecmd"
	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

// isUnbuilt reports whether an error says that this version lacks a feature, rather than that the input is wrong.
func isUnbuilt(text string) bool { return strings.Contains(text, "this version") }

func TestUnbuiltKeysAreReserved(t *testing.T) {
	for _, key := range []string{"gateway/acme", "gateway/config/limits"} {
		if _, err := spec.Decode(key, []byte("{}"), spec.FormJSON); !strings.Contains(fmt.Sprint(err), "later version") {
			t.Errorf("%s: %v", key, err)
		}
	}
}

func fileOf(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "gateway.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// opened starts an agent in memory and returns the error. If the start succeeds, it stops the agent at once.
func opened(t *testing.T, config agent.Config) error {
	t.Helper()
	config.Dev = true
	a := agent.New(config, io.Discard)
	if err := a.Open(t.Context()); err != nil {
		return err
	}
	a.Force()
	ctx, stop := context.WithCancel(t.Context())
	stop()
	if err := a.Run(ctx); err != nil {
		t.Error(err)
	}
	return nil
}

// samples are valid values of flags. All other flags get "1".
var samples = map[string]string{
	"address": "http://127.0.0.1:1", "http": "127.0.0.1:0", "admin": "127.0.0.1:0", "metrics": "127.0.0.1:0", "gossip": "127.0.0.1:0",
	"advertise": "127.0.0.1:1", "join": "127.0.0.1:1", "voter": "auto", "wait": "local", "output": "json", "path": "/x/{**rest}",
	"path-remove-prefix": "/x", "heartbeat": "5s", "drain": "1s", "grace": "1s", "for": "1s", "role": "edge", "addr": "127.0.0.1:1",
}

// This version supports every flag that the help lists. It may reject a value, but not because the flag is for a
// later version.
func TestEveryListedFlagIsSupported(t *testing.T) {
	testutil.Extended(t)
	t.Chdir(t.TempDir())
	t.Setenv("VISUAL", "true") // config edit finds the key that config set has written
	n := startNode(t)
	leaves(tree(), "", func(c command.Command, path string) {
		required, _ := command.Arity(c)
		for _, f := range c.Flags {
			if f.Planned {
				continue
			}
			name, value := f.Name, ""
			if f.TakesValue() {
				value = "1"
				if sample := samples[name]; sample != "" {
					value = sample
				}
				value = "=" + value
			}
			line := path + strings.Repeat(" 1", len(required)) + " --" + name + value
			said := ""
			switch {
			case path == "run":
				said = runs(t, line)
			case path == "announce":
				said = announces(t, line, n.address)
			case name == "addr" || name == "watch" || slices.Contains(unending, path):
				_, err := command.Parse(tree(), words(line))
				said = fmt.Sprint(err)
			default:
				said = n.call(line).stderr
			}
			if isUnbuilt(said) {
				t.Errorf("agent %s: %s", line, said)
			}
		}
	})
}

func runs(t *testing.T, line string) string {
	config, err := configOf(t, line)
	if err == nil {
		config.HTTP, config.Admin = "127.0.0.1:0", "127.0.0.1:0"
		err = opened(t, config)
	}
	return fmt.Sprint(err)
}

// announces makes an announcement with the flags of line, and returns the agent's error or notices.
func announces(t *testing.T, line, agent string) string {
	t.Helper()
	for flag, value := range map[string]string{"route": "x", "path": "/x/{**rest}", "address": "http://127.0.0.1:1"} {
		if !strings.Contains(line, "--"+flag) {
			line += " --" + flag + "=" + value
		}
	}
	root := tree()
	var w announcecmd.Wrapping
	read := func(c *urfave.Context) (err error) {
		w, err = announcecmd.ReadWrapping(c)
		return err
	}
	call, err := command.Parse(root, words(line))
	if err == nil {
		err = call.Execute(context.Background(), read)
	}
	if err != nil {
		return err.Error()
	}
	w.Config.Agent, w.Config.Logger = agent, slog.New(slog.DiscardHandler)
	a, err := announce.Start(t.Context(), w.Config)
	if err != nil {
		return err.Error()
	}
	defer a.Close()
	return strings.Join(a.Status().Notices, "\n")
}

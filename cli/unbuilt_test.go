package cli

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"reflect"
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

//go:generate go test -run ^TestUnbuiltPageIsCurrent$ -update

const unbuiltPage = "../docs/reference/not-yet.md"

// unbuiltKeys lists in Markdown the keys that this version refuses.
var unbuiltKeys = []string{"`gateway/acme` and the keys below it", "`gateway/config/limits`"}

// isUnbuilt reports whether an error says that this version lacks a feature, rather than that the input is wrong.
func isUnbuilt(text string) bool { return strings.Contains(text, "this version") }

// The page lists the features that the program rejects. The test tries them to find out.
func TestUnbuiltPageIsCurrent(t *testing.T) {
	var b strings.Builder
	b.WriteString("# Not in this version\n\nMade by `make generate` from what the program refuses by name. Nothing of it is ignored silently.\n")
	list := func(title string, lines []string) {
		if len(lines) > 0 {
			fmt.Fprintf(&b, "\n## %s\n\n- %s\n", title, strings.Join(lines, "\n- "))
		}
	}
	list("In a file or as a key", unbuiltKeys)
	list("Listeners", unbuiltListeners(t))
	list("Flags, and their environment variables", unbuiltFlags())
	if *update {
		if err := os.WriteFile(unbuiltPage, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if now, err := os.ReadFile(unbuiltPage); err != nil || string(now) != b.String() {
		t.Errorf("%s is outdated (%v); run make generate", unbuiltPage, err)
	}
}

func TestUnbuiltKeysAreReserved(t *testing.T) {
	for _, line := range unbuiltKeys {
		key := strings.Split(line, "`")[1]
		if _, err := spec.Decode(key, []byte("{}"), spec.FormJSON); !strings.Contains(fmt.Sprint(err), "later version") {
			t.Errorf("%s: %v", key, err)
		}
	}
}

// unbuiltListeners tries each listener of the static file, plain and with TLS. It returns those that this version lacks.
func unbuiltListeners(t *testing.T) (lines []string) {
	shape := reflect.TypeFor[spec.Listeners]()
	for i := range shape.NumField() {
		name, _, _ := strings.Cut(shape.Field(i).Tag.Get("json"), ",")
		if name == "socket" {
			continue
		}
		for _, address := range []string{"127.0.0.1:0", "https://127.0.0.1:0"} {
			err := opened(t, agent.Config{ConfigFiles: []string{fileOf(t, "listeners: {"+name+": '"+address+"'}")}})
			if err == nil || !isUnbuilt(err.Error()) {
				continue
			}
			if address == "127.0.0.1:0" {
				lines = append(lines, "`listeners."+name+"`")
				break
			}
			lines = append(lines, "`listeners."+name+"` with `https://`, in the file and as a flag")
		}
	}
	return lines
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

func unbuiltFlags() (flags []string) {
	lacking, having := map[string][]string{}, map[string][]string{} // commands, by the flag's name
	all := 0
	leaves(tree(), "", func(c command.Command, path string) {
		all++
		for _, f := range c.Flags {
			by := lacking
			if !f.Planned {
				by = having
			}
			by[f.Name] = append(by[f.Name], "`agent "+path+"`")
		}
	})
	for _, name := range slices.Sorted(maps.Keys(lacking)) {
		of := strings.Join(lacking[name], ", ")
		if with := having[name]; len(lacking[name])+len(with) == all {
			of = "all commands"
			if len(with) > 0 {
				of += " except " + strings.Join(with, " and ")
			}
		}
		flags = append(flags, fmt.Sprintf("`--%s` of %s", name, of))
	}
	return flags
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

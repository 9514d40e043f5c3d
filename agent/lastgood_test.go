package agent_test

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/agent"
	"grapevine/agent/api"
	"grapevine/internal/testing/testutil"
)

// A node that starts with invalid files serves the last good configuration, and reports this until a reload accepts the
// files.
func TestKeepLastGood(t *testing.T) {
	c := config(t)
	c.KeepLastGood = true
	good := "node: {region: eu}\nroutes: {a: {path: /a, backends: [\"" + backend(t, "a") + "\"], description: 'what $${this} is'}}\nconfig: {ready: {paths: {live: [/up]}}}\n"
	path := file(t, "gateway.yaml", "routes: [")
	c.ConfigFiles = []string{path}
	if problem := fails(t, c, 3); !strings.Contains(problem, "gateway.yaml:1") || !strings.Contains(problem, "no saved configuration to fall back to") {
		t.Errorf("%s: the error does not mention that there is no saved configuration", problem)
	}
	write(t, path, good)
	if err := start(t, c).stopped(); err != nil {
		t.Fatal(err)
	}
	saved := filepath.Join(c.DataDir, "last-good.json")
	if info, err := os.Stat(saved); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("%v, %v; want a file for its owner alone", info, err)
	}

	for name, broken := range map[string]string{
		"not YAML": "routes: [", "a fault in a route": "routes: {a: {path: /a, backends: [\"http://a\"], cors: {}}}", "a listener": "listeners: {http: 'https://*:1'}", "cut short": "",
	} {
		write(t, path, broken)
		n := start(t, c)
		if r := n.get("http", "/a"); r.body != "a /a" || n.get("http", "/up").status != 200 {
			t.Errorf("%s: the last good route returned %s", name, r)
		}
		s := decode[api.Status](t, n.get("admin", "/v1/status"))
		if s.LastGood == nil || !strings.Contains(s.LastGood.Error, "gateway.yaml:1") || s.Region != "eu" {
			t.Errorf("%s: the status says %+v", name, s)
		}
		testutil.Contains(t, n.get("admin", "/metrics").body, "grapevine_configuration_last_good 1")
		testutil.Contains(t, n.log.String(), "serving the last good configuration")
		if n.Reload() == nil || decode[api.Status](t, n.get("admin", "/v1/status")).LastGood == nil {
			t.Errorf("%s: an invalid file was accepted", name)
		}
		write(t, path, good)
		if err := n.Reload(); err != nil {
			t.Fatal(err)
		}
		if s := decode[api.Status](t, n.get("admin", "/v1/status")); s.LastGood != nil {
			t.Errorf("%s: after a valid file the status is %+v", name, s)
		}
		testutil.Contains(t, n.get("admin", "/metrics").body, "grapevine_configuration_last_good 0")
		if err := n.stopped(); err != nil {
			t.Error(err)
		}
	}

	c.KeepLastGood = false
	write(t, path, "routes: [")
	fails(t, c, 3)
}

// startedOnce returns the settings of a stopped node with KeepLastGood that has accepted its directory. a.yaml and b.yaml
// each have a route, and blank.yaml is empty.
func startedOnce(t *testing.T) agent.Config {
	t.Helper()
	c := config(t)
	c.KeepLastGood = true
	c.ConfigDir = filepath.Dir(file(t, "blank.yaml", ""))
	write(t, filepath.Join(c.ConfigDir, "a.yaml"), "routes: {a: {path: /a, respond: {}}}")
	write(t, filepath.Join(c.ConfigDir, "b.yaml"), "routes: {b: {path: /b, respond: {}}}")
	if err := start(t, c).stopped(); err != nil {
		t.Fatal(err)
	}
	return c
}

func wantEmptied(t *testing.T, action string, err error) {
	t.Helper()
	const want = "a.yaml:1:1: is empty, and was not before: if that is intended, write routes: {}"
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%s: got %v, want %q", action, err, want)
	}
}

func TestKeepLastGoodRefusesAnEmptiedFile(t *testing.T) {
	c := startedOnce(t)
	emptied := filepath.Join(c.ConfigDir, "a.yaml")
	write(t, emptied, "")
	wantEmptied(t, "check", agent.CheckStart(c, io.Discard))

	n := start(t, c)
	if r := n.get("http", "/a"); r.status != 200 {
		t.Errorf("the route of the emptied file: got %s, want 200", r)
	}
	wantEmptied(t, "reload after the start", n.Reload())

	write(t, emptied, "routes: {}")
	if err := n.Reload(); err != nil {
		t.Fatal(err)
	}
	if r := n.get("http", "/a"); r.status != 404 {
		t.Errorf("the removed route: got %s, want 404", r)
	}
}

func TestEmptiedFileIsFoundByAnotherSpellingOfItsPath(t *testing.T) {
	c := startedOnce(t)
	t.Chdir(c.ConfigDir)
	c.ConfigDir = "."
	write(t, "a.yaml", "")
	wantEmptied(t, "check", agent.CheckStart(c, io.Discard))
}

// Earlier releases have saved no names of files.
func TestLastGoodWithoutNamesRefusesFilesThatAreAllEmpty(t *testing.T) {
	c := startedOnce(t)
	write(t, filepath.Join(c.DataDir, "last-good.json"), `{"routes":{}}`)
	if err := agent.CheckStart(c, io.Discard); err != nil {
		t.Errorf("unchanged files: %v", err)
	}
	write(t, filepath.Join(c.ConfigDir, "a.yaml"), "")
	write(t, filepath.Join(c.ConfigDir, "b.yaml"), "")
	wantEmptied(t, "check", agent.CheckStart(c, io.Discard))
}

func TestDamagedLastGoodMattersOnlyBesideAnEmptyFile(t *testing.T) {
	c := startedOnce(t)
	write(t, filepath.Join(c.DataDir, "last-good.json"), "{")
	if err := agent.CheckStart(c, io.Discard); err == nil || !strings.Contains(err.Error(), "write routes: {}") {
		t.Errorf("with an empty file: got %v, want a remedy", err)
	}
	write(t, filepath.Join(c.ConfigDir, "blank.yaml"), "routes: {}")
	if err := agent.CheckStart(c, io.Discard); err != nil {
		t.Errorf("without one: %v", err)
	}
}

func TestKeepLastGoodAcceptsIntendedChanges(t *testing.T) {
	for name, change := range map[string]func(c *agent.Config, a string) error{
		"a file that was always empty": func(*agent.Config, string) error { return nil },
		"a deleted file":               func(_ *agent.Config, a string) error { return os.Remove(a) },
		"a new empty file":             func(_ *agent.Config, a string) error { return os.WriteFile(a+".yaml", nil, 0o600) },
		"a first start": func(c *agent.Config, a string) error {
			c.DataDir = config(t).DataDir
			return os.Truncate(a, 0)
		},
		"a start without the flag": func(c *agent.Config, a string) error {
			c.KeepLastGood = false
			return os.Truncate(a, 0)
		},
	} {
		c := startedOnce(t)
		if err := change(&c, filepath.Join(c.ConfigDir, "a.yaml")); err != nil {
			t.Fatal(err)
		}
		if err := agent.CheckStart(c, io.Discard); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

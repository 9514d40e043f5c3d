package agent_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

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
		if s.LastGood == nil || !strings.Contains(s.LastGood.Error, "gateway.yaml:1") && broken != "" || s.Region != "eu" {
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

package reach

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLocate(t *testing.T) {
	if _, err := os.Stat("/run/grapevine/agent.sock"); err == nil {
		t.Skip("an agent runs on this host")
	}
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("RUNTIME_DIRECTORY", filepath.Join(dir, "run")+":/elsewhere")
	t.Setenv("AGENT_ADDR", "")
	service := filepath.Join(dir, "run", "agent.sock")
	find := func(want string, missing ...string) {
		t.Helper()
		p, err := Locate("--addr", "")
		if err != nil || p.String() != want || strings.Join(p.Missing, " ") != strings.Join(missing, " ") {
			t.Errorf("%s, without %v, %v; want %s, without %v", p, p.Missing, err, want, missing)
		}
	}
	find("http://127.0.0.1:8500", "grapevine-data/agent.sock", service, "/run/grapevine/agent.sock")
	touch(t, service)
	find("unix://"+service, "grapevine-data/agent.sock")
	touch(t, "grapevine-data/agent.sock")
	find("unix://grapevine-data/agent.sock")
	t.Setenv("AGENT_ADDR", "http://h:1")
	find("http://h:1")
	t.Setenv("AGENT_ADDR", "h")
	if p, err := Locate("--addr", ""); err == nil || !strings.HasPrefix(err.Error(), `AGENT_ADDR "h": `) {
		t.Errorf("%s, %v", p, err)
	}
}

func touch(t *testing.T, path string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

// Other is only set if Locate returns the socket in the working directory and another agent's socket exists, too.
func TestLocateNamesTheOther(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("AGENT_ADDR", "")
	t.Setenv("RUNTIME_DIRECTORY", filepath.Join(dir, "run"))
	service := filepath.Join(dir, "run", "agent.sock")
	for _, test := range []struct{ socket, other string }{
		{service, ""},
		{"grapevine-data/agent.sock", service},
	} {
		if err := os.MkdirAll(filepath.Dir(test.socket), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(test.socket, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if p, err := Locate("--addr", ""); err != nil || p.Address != test.socket || p.Other != test.other {
			t.Errorf("%+v, %v; want %+v", p, err, test)
		}
	}
}

func TestAddresses(t *testing.T) {
	for _, test := range []struct{ address, network, dial string }{
		{"unix:///a/b.sock", "unix", "/a/b.sock"},
		{"unix://b.sock", "unix", "b.sock"},
		{"http://h:1", "tcp", "h:1"},
		{"http://h", "tcp", "h:80"},
		{"http://[::1]/", "tcp", "[::1]:80"},
		{"127.0.0.1:8500", "tcp", "127.0.0.1:8500"},
		{"localhost:8500", "tcp", "localhost:8500"},
		{"[::1]:8500", "tcp", "[::1]:8500"},
		{":8500", "tcp", "127.0.0.1:8500"},
		{"/run/a.sock", "unix", "/run/a.sock"},
		{"https://h", "tcp", "h:443"},
	} {
		p, err := Locate("--addr", test.address)
		if err != nil || p.Network != test.network || p.Address != test.dial {
			t.Errorf("%s: %+v, %v", test.address, p, err)
		}
	}
	for _, address := range []string{"unix://", "h", "h:x", "h:1/x", "u@h:1", "::1:99999", "ftp://h", "http://", "http://u@h", "http://h/x", "http://h?x", "http://h:x"} {
		if p, err := Locate("--addr", address); err == nil || !strings.HasPrefix(err.Error(), `--addr "`+address+`": `) {
			t.Errorf("%q: %+v, %v; want an error that names it", address, p, err)
		}
	}
}

func TestCredentialsNeverCrossTheNetworkWithoutTLSByDefault(t *testing.T) {
	for address, want := range map[string]string{
		"192.0.2.1:8500":        "https://192.0.2.1:8500",
		"[2001:db8::1]:8500":    "https://[2001:db8::1]:8500",
		"node-1:8500":           "https://node-1:8500",
		"http://192.0.2.1:8500": "http://192.0.2.1:8500",
		"127.0.0.2:8500":        "http://127.0.0.2:8500",
		"[::1]:8500":            "http://[::1]:8500",
		"LocalHost:8500":        "http://LocalHost:8500",
		":8500":                 "http://127.0.0.1:8500",
		"/run/agent:8500":       "unix:///run/agent:8500",
	} {
		t.Setenv("AGENT_ADDR", address)
		for _, given := range []string{address, ""} {
			if got, err := LocateFor("--addr", given, true); err != nil || got.String() != want {
				t.Errorf("%q with AGENT_ADDR=%s: got %s, %v; want %s", given, address, got, err, want)
			}
		}
		if got, err := LocateFor("--addr", address, false); err != nil || strings.HasPrefix(got.String(), "https:") {
			t.Errorf("%s without credentials: got %s, %v", address, got, err)
		}
	}
}

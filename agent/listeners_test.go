package agent_test

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/agent"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

// occupied returns an address on which another listener is open.
func occupied(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener.Addr().String()
}

// The error names all addresses that are in use, and no listener stays open.
func TestAllOccupiedAddressesAreReported(t *testing.T) {
	c := config(t)
	c.Metrics = "127.0.0.1:0"
	other := start(t, c)

	c = config(t)
	free := porttest.Reserve(t)
	c.HTTP, c.Admin, c.Metrics, c.Socket = occupied(t), free, other.Addresses()["metrics"], other.Addresses()["socket"]
	message := fails(t, c, 1)
	testutil.Contains(t, message, c.HTTP, "--http", c.Metrics, "--metrics", c.Socket, "--socket", "another agent is listening on it")
	if strings.Count(message, "already in use") != 2 || strings.Contains(message, "--admin") {
		t.Error(message)
	}
	listener, err := net.Listen("tcp", free)
	if err != nil {
		t.Fatalf("the free address is still in use: %v", err)
	}
	listener.Close()
	if r := other.get("socket", "/alive"); r.status != 200 {
		t.Errorf("the other agent returned %s", r)
	}
	// The data directory is unlocked as well.
	c.HTTP, c.Metrics, c.Socket = "127.0.0.1:0", "", ""
	start(t, c)
}

func TestAddressFormats(t *testing.T) {
	for _, address := range []string{"http://*:0", "http://+:0/", "*:0", "+:0", ":0", "http://127.0.0.1:0", "localhost:0", "[::1]:0", "http://[::1]:0"} {
		t.Run(address, func(t *testing.T) {
			if strings.Contains(address, "::1") {
				testutil.NeedsIPv6(t)
			}
			c := config(t)
			c.HTTP = address
			n := start(t, c)
			if r := n.get("http", "/alive"); r.status != 200 {
				t.Errorf("%s: %s", address, r)
			}
		})
	}
}

func TestInvalidListeners(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*agent.Config)
		code   int
		parts  []string
	}{
		"no port":             {func(c *agent.Config) { c.HTTP = "127.0.0.1" }, 2, []string{`--http "127.0.0.1"`, "port"}},
		"large port":          {func(c *agent.Config) { c.HTTP = ":65536" }, 2, []string{`--http ":65536"`}},
		"other scheme":        {func(c *agent.Config) { c.HTTP = "ftp://*:80" }, 2, []string{`--http "ftp://*:80"`}},
		"https":               {func(c *agent.Config) { c.HTTP = "https://*:8443" }, 2, []string{"--http", "without TLS", "--https"}},
		"http for TLS":        {func(c *agent.Config) { c.HTTPS = "http://*:8443" }, 2, []string{"--https", "with TLS", "--http "}},
		"dev, open HTTPS":     {func(c *agent.Config) { c.Dev, c.DataDir, c.HTTPS = true, "", ":8443" }, 2, []string{"--https", "--dev"}},
		"foreign HTTPS":       {func(c *agent.Config) { c.HTTPS = "192.0.2.1:0" }, 1, []string{`https listener "192.0.2.1:0"`, "--https"}},
		"foreign address":     {func(c *agent.Config) { c.HTTP = "192.0.2.1:0" }, 1, []string{`http listener "192.0.2.1:0"`, "--http"}},
		"API without TLS":     {func(c *agent.Config) { c.Admin, c.Insecure = "0.0.0.0:8500", true }, 2, []string{`--admin "0.0.0.0:8500"`, "--admin-cert", "loopback"}},
		"API in memory":       {func(c *agent.Config) { c.Admin, c.Dev, c.DataDir = ":8500", true, "" }, 2, []string{`--admin ":8500"`, "--admin-cert", "loopback"}},
		"bad gossip":          {func(c *agent.Config) { c.Gossip = "7946" }, 2, []string{"--gossip"}},
		"bad node":            {func(c *agent.Config) { c.Node = "node one" }, 2, []string{`--node "node one"`}},
		"bad region":          {func(c *agent.Config) { c.Region = "-" }, 2, []string{`--region "-"`}},
		"dev, open proxy":     {func(c *agent.Config) { c.Dev, c.DataDir, c.HTTP = true, "", ":8080" }, 2, []string{"--http", "--dev"}},
		"dev, open metrics":   {func(c *agent.Config) { c.Dev, c.DataDir, c.Metrics = true, "", "*:9090" }, 2, []string{"--metrics", "--dev"}},
		"dev, data directory": {func(c *agent.Config) { c.Dev = true }, 2, []string{"--data-dir", "--dev"}},
		"long socket":         {func(c *agent.Config) { c.Socket = "/tmp/" + strings.Repeat("s", 100) }, 1, []string{"--socket", "105 bytes"}},
		"socket nowhere":      {func(c *agent.Config) { c.Socket = "/nowhere/s" }, 1, []string{`"/nowhere/s"`, "--socket", "no such file"}},
		"several":             {func(c *agent.Config) { c.HTTP, c.Admin, c.Node = "x", "y", "z z" }, 2, []string{"--http", "--admin", "--node"}},
	} {
		t.Run(name, func(t *testing.T) {
			config := config(t)
			c.change(&config)
			testutil.Contains(t, fails(t, config, c.code), c.parts...)
		})
	}
}

func TestInvalidAddressInFile(t *testing.T) {
	c := config(t)
	c.Admin, c.Insecure = "", true
	c.ConfigFiles = []string{file(t, "gateway.yaml", "listeners:\n  admin: 0.0.0.0:8500\n")}
	testutil.Contains(t, fails(t, c, 3), "gateway.yaml:2:", "admin", "loopback")
}

// A flag takes precedence over the file, and the file over the default. An empty flag counts as not set.
func TestFlagTakesPrecedenceOverFile(t *testing.T) {
	c := config(t)
	free := porttest.Reserve(t)
	c.Admin, c.Node, c.Region = "", "", "west"
	c.ConfigFiles = []string{file(t, "gateway.yaml", "node: {name: from-file, region: east}\nlisteners: {http: \""+occupied(t)+"\", admin: \""+free+"\"}\n")}
	n := start(t, c)
	if n.Addresses()["admin"] != free {
		t.Errorf("addresses %v, want admin from the file: %s", n.Addresses(), free)
	}
	testutil.Contains(t, n.get("admin", "/v1/status").body, `"name":"from-file"`, `"region":"west"`)
}

func TestSocketOfDeadAgentIsReplaced(t *testing.T) {
	c := config(t)
	mkdir(t, c.DataDir)
	path := filepath.Join(c.DataDir, "agent.sock")
	dead, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		t.Fatal(err)
	}
	dead.SetUnlinkOnClose(false)
	dead.Close()
	write(t, path+".new", "left by a crash")
	n := start(t, c)
	if r := n.get("socket", "/alive"); r.status != 200 {
		t.Errorf("the socket returned %s", r)
	}
}

func TestOtherFileAtSocketPathStays(t *testing.T) {
	c := config(t)
	c.Socket = file(t, "precious", "data")
	testutil.Contains(t, fails(t, c, 1), c.Socket, "not a socket", "--socket")
	if data, err := os.ReadFile(c.Socket); err != nil || string(data) != "data" {
		t.Errorf("the file is %q: %v", data, err)
	}
}

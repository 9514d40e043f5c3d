package examples

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"grapevine/internal/testing/testutil"
)

// need skips the test unless a program is installed. dotnet counts only with an SDK that can build the example.
func need(t *testing.T, program string) {
	t.Helper()
	if program == "go" {
		return
	}
	path := testutil.Tool(t, program)
	if program != "dotnet" {
		return
	}
	sdks, err := exec.Command(path, "--list-sdks").Output()
	if err != nil || !strings.Contains("\n"+string(sdks), "\n10.") {
		testutil.Missing(t, "dotnet has no SDK 10")
	}
}

// dotnetDir has the built example. TestMain removes it.
var dotnetDir string

var buildDotnet = sync.OnceValues(func() (output []byte, err error) {
	if dotnetDir, err = os.MkdirTemp("", "dotnet"); err != nil {
		return nil, err
	}
	return exec.Command("dotnet", "build", "dotnet", "--disable-build-servers", "--artifacts-path", dotnetDir).CombinedOutput()
})

func dotnetService(t *testing.T, port string) *exec.Cmd {
	if output, err := buildDotnet(); err != nil {
		t.Fatalf("dotnet build: %v\n%s", err, output)
	}
	return exec.Command(testutil.Tool(t, "dotnet"), filepath.Join(dotnetDir, "bin/warehouse/debug/warehouse.dll"), "--urls", "http://127.0.0.1:"+port)
}

func TestDotnetSettingsAndHealth(t *testing.T) {
	t.Parallel()
	need(t, "dotnet")
	dir := socketDir(t)
	startAgent(t, dir, freePort(t))
	socket, down := filepath.Join(dir, "grapevine-data", "agent.sock"), filepath.Join(dir, "down")
	start := func(settings ...string) *testutil.Process {
		cmd := dotnetService(t, freePort(t))
		for _, setting := range settings {
			cmd.Args = append(cmd.Args, "--Pragmatic:Agent:Announce:"+setting)
		}
		return run(t, cmd, "AGENT_ADDR=unix://"+socket, "DownFile="+down)
	}
	await := func(text string) {
		testutil.Eventually(t, text, func() bool {
			list, _ := askAgent(t.Context(), socket, "/v1/instances")
			return strings.Contains(string(list), text)
		})
	}
	misspelled := start("RequiresAuth=true")
	if err := misspelled.Wait(); err == nil || !strings.Contains(misspelled.Log.String(), "requiresAuth") {
		t.Errorf("a misspelled field: %v", err)
	}
	must(t, os.WriteFile(down, nil, 0o600))
	service := start("Address=", "Methods=", "Heartbeat=500ms", "RequireAuth=True", "Weight=3", "Hosts:0=a.test", "Labels:weight=low", "Claims:0:Type=role", "Version=1")
	testutil.Eventually(t, "two failed checks", func() bool { return strings.Count(service.Log.String(), "status Unhealthy") >= 2 })
	if strings.Contains(service.Log.String(), `"accepted"`) {
		t.Error("the service was announced before it passed a check")
	}
	must(t, os.Remove(down))
	await(`"healthy"`)
	must(t, os.WriteFile(down, nil, 0o600))
	await(`"unhealthy"`)
	must(t, os.Remove(down))
	await(`"healthy"`)
}

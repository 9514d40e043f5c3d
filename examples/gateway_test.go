package examples

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

// A custom gateway serves the routes of operators and of announced services. If the agent is killed, it continues, even
// after its own restart, and follows the agent again when that is back.
func TestGateway(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	dir, port, mine := t.TempDir(), freePort(t), freePort(t)
	agent := startAgent(t, dir, port)
	socket := filepath.Join(dir, "grapevine-data", "agent.sock")
	env := "AGENT_ADDR=unix://" + socket
	embed := func() *testutil.Process {
		p := run(t, exec.Command(programs.Path(t, "gateway"), "-listen", "127.0.0.1:"+mine, "-data", filepath.Join(dir, "mine.db")), env)
		awaitReady(t, p, mine)
		return p
	}
	gateway := embed()

	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, "backend "+r.URL.Path) }))
	defer backend.Close()
	set := func(id string) {
		t.Helper()
		cmd := exec.Command(agent.Path, "config", "set", "gateway/routes/"+id, "path=/"+id+"/{**rest},backends="+backend.URL)
		cmd.Env = append(cmd.Environ(), env)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", cmd, err, out)
		}
	}
	set("one")
	served(t, mine, "/one/x", "backend /one/x", waitTimeout)
	address := freePort(t)
	service := run(t, all[0].command(t, address), env)
	awaitServing(t, service, socket, "http://127.0.0.1:"+address)
	served(t, mine, "/warehouse/x", "hello from go: /x\n", waitTimeout)

	end(t, agent, syscall.SIGKILL)
	for range 20 {
		served(t, mine, "/one/x", "backend /one/x", 0)
		served(t, mine, "/warehouse/x", "hello from go: /x\n", 0)
	}
	if err := end(t, gateway, syscall.SIGTERM); err != nil {
		t.Errorf("the gateway exited with %v\n%s", err, gateway.Log)
	}
	gateway = embed()
	served(t, mine, "/one/x", "backend /one/x", 0)
	served(t, mine, "/warehouse/x", "hello from go: /x\n", 0)

	agent = runAgent(t, dir, port)
	set("two")
	served(t, mine, "/two/x", "backend /two/x", waitTimeout)
	served(t, mine, "/warehouse/x", "hello from go: /x\n", 0)

	awaitServing(t, service, socket, "http://127.0.0.1:"+address)
	if err := end(t, service, syscall.SIGTERM); err != nil {
		t.Errorf("the service exited with %v\n%s", err, service.Log)
	}
	served(t, mine, "/warehouse/x", "", waitTimeout)
	if err := end(t, gateway, syscall.SIGTERM); err != nil {
		t.Errorf("the gateway exited with %v\n%s", err, gateway.Log)
	}
}

// served waits until a gateway responds as wanted, with the header of the custom step. If within is 0, the first response
// must be right. The body is only compared for successful responses.
func served(t *testing.T, port, path, want string, within time.Duration) {
	t.Helper()
	client := &http.Client{Timeout: waitTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	for begin := time.Now(); ; {
		response, err := client.Get("http://127.0.0.1:" + port + path)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
		if response.Header.Get("X-Served-By") != "my-gateway" {
			t.Errorf("the response to %s lacks the header of the custom step: %v", path, response.Header)
		}
		if response.StatusCode == http.StatusOK && string(body) == want || want == "" && response.StatusCode != http.StatusOK {
			if within > 0 {
				t.Logf("%s: expected response after %v", path, time.Since(begin).Round(time.Millisecond))
			}
			return
		}
		if time.Since(begin) >= within {
			t.Fatalf("%s: %d %q after %v, want %q", path, response.StatusCode, body, within, want)
		}
		<-time.After(10 * time.Millisecond)
	}
}

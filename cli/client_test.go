package cli

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"

	"grapevine/agent/operation"
	"grapevine/cli/internal/command"
	"grapevine/internal/base/reach"
)

func TestExitCodesOfProblems(t *testing.T) {
	for _, test := range []struct {
		status int
		code   string
		exit   int
	}{
		{400, "bad_key", command.ExitInvalid},
		{401, "unauthorized", command.ExitDenied},
		{403, "forbidden_host", command.ExitDenied},
		{404, "not_found", command.ExitNotFound},
		{405, "method_not_allowed", command.ExitFailure},
		{410, "compacted", command.ExitNotFound},
		{412, "conflict", command.ExitConflict},
		{413, "too_large", command.ExitInvalid},
		{415, "unsupported_content_type", command.ExitFailure},
		{422, "invalid", command.ExitInvalid},
		{500, "internal", command.ExitFailure},
		{503, "no_quorum", command.ExitNoQuorum},
		{503, "no_leader", command.ExitNoQuorum},
		{503, "read_only", command.ExitFailure},
		{507, "disk_full", command.ExitFailure},
		{409, "refused", command.ExitFailure},
		{504, "timeout", command.ExitFailure},
		{508, "loop_detected", command.ExitFailure},
	} {
		body := `{"code":"` + test.code + `","detail":"it is so","key":"app/x","nothingWritten":true}`
		address := answering(t, test.status, "application/problem+json", body)
		r := call("", "config", "set", "app/x", "1", "--addr", address)
		want := "error: app/x: it is so. Nothing was written.\ntry: agent config list --long app/x\n"
		if test.code == "unauthorized" {
			want = "error: app/x: it is so. Nothing was written.\ntry: --api-token-file FILE with a token from agent token create, which needs access to the API of a node\n"
		}
		if test.exit == command.ExitNoQuorum {
			want = "error: app/x: it is so. Nothing was written.\ntry: agent members\n"
		}
		if test.exit == command.ExitNotFound && test.code == "not_found" || test.exit == command.ExitConflict {
			want = "error: app/x: it is so. Nothing was written.\ntry: agent config list app/\n"
		}
		if test.exit == command.ExitInvalid {
			want = "error: app/x: it is so. Nothing was written.\n"
		}
		if r.exit != test.exit || r.stderr != want {
			t.Errorf("%d %s: exit %d, want %d\n%s", test.status, test.code, r.exit, test.exit, r.stderr)
		}
	}
}

func TestNotAnAgent(t *testing.T) {
	for _, test := range []struct {
		status           int
		mime, body, want string
	}{
		{404, "text/html", "<h1>", "GET /v1/status: the response is not from an agent: 404 Not Found"},
		{302, "text/plain", "", "GET /v1/status: the response is not from an agent: 302 Found"},
		{500, "application/problem+json", "{", "GET /v1/status: the response is not from an agent: 500 Internal Server Error"},
		{200, "text/html", "<h1>", "GET /v1/status: the response is not from an agent: invalid character '<'"},
	} {
		r := call("", "status", "--addr", answering(t, test.status, test.mime, test.body))
		if r.exit == 0 || !strings.Contains(r.stderr, test.want) {
			t.Errorf("%d %s: exit %d\n%s", test.status, test.body, r.exit, r.stderr)
		}
	}
}

func TestWriteThatIsNotLiveInTime(t *testing.T) {
	address := answering(t, 202, "application/json", `{"key":"app/x","rev":"1.7","value":1,"applied":{"nodes":0,"of":1}}`)
	r := call("", "config", "set", "app/x", "1", "--addr", address)
	want := "app/x = 1\nerror: revision 7: not live on this node in time. The change was written.\ntry: agent status\n"
	if r.exit != command.ExitWait || r.stderr != want {
		t.Errorf("exit %d\n%s", r.exit, r.stderr)
	}
}

// If the response to a write is lost, the error says that the change may have been written.
func TestLostAnswers(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		if r.URL.Query().Get("message") == "hang" || r.Method == http.MethodGet {
			<-r.Context().Done()
		}
		panic(http.ErrAbortHandler)
	}))
	t.Cleanup(server.Close)
	for _, test := range []struct {
		line string
		exit int
		want string
	}{
		{"config set app/x 1", command.ExitFailure, "the connection broke before a response arrived: EOF. The change may have been written.\ntry: agent config list --long app/x\n"},
		{"config set app/x 1 --timeout 20ms --wait none -m hang", command.ExitFailure, "no answer within 20ms. The change may have been written.\ntry: agent config list --long app/x\n"},
		{"config set app/x 1 --timeout 20ms -m hang", command.ExitFailure, "no answer within 40ms. The change may have been written.\ntry: agent config list --long app/x\n"},
		{"config set app/x 1 --dry-run", command.ExitUnreachable, "the connection broke before a response arrived: EOF. Nothing was written.\n"},
		{"status --timeout 20ms", command.ExitUnreachable, "no answer within 20ms\ntry: a longer --timeout\n"},
		{"config watch app --timeout 20ms", command.ExitUnreachable, "no answer within 20ms\ntry: a longer --timeout\n"},
	} {
		r := call("", append(words(test.line), "--addr", server.URL)...)
		if r.exit != test.exit || r.stderr != "error: "+server.URL+": "+test.want {
			t.Errorf("%s: exit %d, want %d\n%swant %s", test.line, r.exit, test.exit, r.stderr, test.want)
		}
	}
}

func TestInterruptedCommands(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	t.Cleanup(server.Close)
	for _, test := range []struct{ line, want string }{
		{"status", ""},
		{"config set app/x 1", "error: " + server.URL + ": interrupt before a response arrived. The change may have been written.\ntry: agent config list --long app/x\n"},
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(command.Interrupted{Signal: syscall.SIGINT})
		var stderr strings.Builder
		p := &command.Program{Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: &stderr}
		exit := runProgram(ctx, p, append(words(test.line), "--addr", server.URL))
		if exit != 130 || stderr.String() != test.want {
			t.Errorf("%s: exit %d\n%q", test.line, exit, stderr.String())
		}
	}
}

func TestUnreachableAgent(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("AGENT_ADDR", "")
	listener, err := net.Listen("unix", "stale.sock")
	if err != nil {
		t.Fatal(err)
	}
	listener.(*net.UnixListener).SetUnlinkOnClose(false)
	listener.Close()
	r := call("", "config", "set", "a", "b", "--addr", "unix://stale.sock")
	want := "error: no agent answers at unix://stale.sock: connection refused. Nothing was written.\n" +
		"try: agent run, or name the agent with --addr or AGENT_ADDR\n"
	if r.exit != command.ExitUnreachable || r.stderr != want {
		t.Errorf("exit %d\n%s", r.exit, r.stderr)
	}
	p := reach.Address{Network: "tcp", Address: "127.0.0.1:1", Base: "http://127.0.0.1:1", Missing: []string{"grapevine-data/agent.sock"}}
	_, err = command.NewClient(p, 1e9).Do(t.Context(), command.Request{Endpoint: operation.Endpoint{Method: "GET", Path: "/"}})
	var b strings.Builder
	command.AsFailure(err).Tell(&b, command.Style{}, command.Reads)
	want = "error: no agent answers at http://127.0.0.1:1: connection refused\n  there is no socket at grapevine-data/agent.sock\n" +
		"try: agent run, or name the agent with --addr or AGENT_ADDR\n"
	if b.String() != want {
		t.Errorf("got %s", b.String())
	}
}

func TestVerbosePrintsRequests(t *testing.T) {
	n := startNode(t)
	r := n.must("config list app -v")
	if !strings.Contains(r.stderr, "GET http://agent/v1/kv?prefix=app: 200 OK in ") {
		t.Errorf("-v says %q", r.stderr)
	}
}

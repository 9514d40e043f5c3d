package cli

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/cli/internal/command"
)

// All errors in the flags of agent announce are reported together.
func TestInvalidAnnounceFlags(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"none.yaml": "node: {name: a}\n", "bad.yaml": "announce: {routeId: a, path: x}\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, test := range []struct {
		line string
		exit int
		want []string
	}{
		{"announce --path /x -- true", command.ExitUsage, []string{"--address, --port or --address-template is missing", "--route is missing"}},
		{
			"announce --port 0 --drain 0s --wait-http x --weight -1 --heartbeat soon", command.ExitUsage,
			[]string{`--drain "0s"`, `--port "0"`, `--wait-http "x"`, `--weight "-1"`, `--heartbeat "soon"`, "--route is missing", "--path is missing"},
		},
		{"announce --host a.test --port 1", command.ExitUsage, []string{"announce: --route is missing\n"}},
		{"announce --port 1 --address http://a:1", command.ExitUsage, []string{"--address and --port: both set the address of the service; use one of them"}},
		{"announce --address http://a:1 --wait-http /x --wait-host a/b", command.ExitUsage, []string{`--wait-host: host "a/b" is not a valid name or address`}},
		{"announce --address-template http://${NOT_SET_ANYWHERE}:1", command.ExitUsage, []string{"NOT_SET_ANYWHERE is not set"}},
		{"announce --config /nowhere", command.ExitUsage, []string{`--config "/nowhere"`}},
		{"announce --config " + dir + "/none.yaml", command.ExitInvalid, []string{"has no section announce"}},
		{"announce --config " + dir + "/bad.yaml", command.ExitInvalid, []string{"bad.yaml:1:"}},
		{"announce -f " + dir, command.ExitInvalid, []string{"bad.yaml:1:"}},
		{"announce --docker --route x --port 1 --region eu --drain never ls", command.ExitUsage, []string{
			"--route can't be combined with --docker: use labels", "--port can't be combined", `--drain "never"`, `"ls": --docker announces containers`,
		}},
		{"announce --tunnel --fallback-addr ftp://x", command.ExitUsage, []string{"--tunnel needs the address of a running service", `--fallback-addr "ftp://x"`}},
		{"announce --fallback-addr unix://x", command.ExitUsage, []string{"--fallback-addr: needs --tunnel"}},
		{"announce --docker-network wide", command.ExitUsage, []string{"--docker-network: needs --docker"}},
		{"announce -o json", command.ExitUsage, []string{"--output json"}},
		{"instances drain shop", command.ExitUsage, []string{`"shop": write ROUTE/INSTANCE, for example warehouse/7f3a`}},
		{"instances drain shop/a/b", command.ExitUsage, []string{`"shop/a/b"`}},
	} {
		var said bytes.Buffer
		if exit := Main(strings.Fields(test.line), strings.NewReader(""), io.Discard, &said); exit != test.exit {
			t.Errorf("%s: exit %d, want %d: %s", test.line, exit, test.exit, &said)
		}
		for _, want := range test.want {
			if !strings.Contains(said.String(), want) {
				t.Errorf("%s: %s does not contain %q", test.line, &said, want)
			}
		}
	}
}

// Flags after the command of agent announce belong to that command.
func TestAnnouncePassesFlagsToItsCommand(t *testing.T) {
	for _, line := range []string{"announce --route x ./server --version 2 -v", "announce --route x -- ./server --version 2 -v", "--quiet announce --route x ./server --version 2 -v"} {
		call, err := command.Parse(tree(), strings.Fields(line))
		if want := []string{"./server", "--version", "2", "-v"}; err != nil || !slices.Equal(call.Rest, want) {
			t.Errorf("%s: the command is %q, %v", line, call.Rest, err)
		}
	}
}

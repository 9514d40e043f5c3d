package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	urfave "github.com/urfave/cli/v2"

	"grapevine/agent/api"
	"grapevine/cli/internal/command"
)

func TestParseCommandLines(t *testing.T) {
	for _, test := range []struct{ line, want string }{
		{"config set k v --dry-run", "config set --dry-run -- k v"},
		{"config set --dry-run k v", "config set --dry-run -- k v"},
		{"--dry-run config set k v", "config set --dry-run -- k v"},
		{"config --dry-run set k v", "config set --dry-run -- k v"},
		{"config set k --cas 3 v", "config set --cas=3 -- k v"},
		{"--cas 3 config set k v", "config set --cas=3 -- k v"},
		{"config set k v --cas=3", "config set --cas=3 -- k v"},
		{"config set k v -cas 3", "config set --cas=3 -- k v"},
		{"config set k v --cas -", "config set --cas=- -- k v"},
		{"config set k v -m --cas", "config set --message=--cas -- k v"},
		{"config set k v -m a=b", "config set --message=a=b -- k v"},
		{"config set k v --message=", "config set --message= -- k v"},
		{"config set k -", "config set -- k -"},
		{"config set k -- --dry-run", "config set -- k --dry-run"},
		{"config set -- k -5", "config set -- k -5"},
		{"config set k -- --", "config set -- k --"},
		{"config get help", "config get -- help"},
		{"config get config", "config get -- config"},
		{"config list", "config list --"},
		{"config list -o json app", "config list --output=json -- app"},
		{"-o json config list app", "config list --output=json -- app"},
		{"-o yaml config list -o json", "config list --output=yaml --output=json --"},
		{"config delete -r a --yes", "config delete --recursive --yes -- a"},
		{"config validate -f a.yaml b.yaml c.yaml", "config validate --file=a.yaml -- b.yaml c.yaml"},
		{"routes explain -H a --client c / -H b", "routes explain --header=a --client=c --header=b -- /"},
		{"run --dev --http :80", "run --dev --http=:80 --"},
		{"--node b config set k v", "config set --node=b -- k v"},
		{"run --node b", "run --node=b --"},
		{"join a:1 b:2 -q c:3", "join --quiet -- a:1 b:2 c:3"},
		{"force-leave a -y", "force-leave --yes -- a"},
		{"completion bash", "completion -- bash"},
		{"routes", "routes list --"},
		{"token -o json", "token list --output=json --"},
		{"config set --dry-run=false k v", "config set --dry-run=false -- k v"},
	} {
		call, err := command.Parse(tree(), strings.Fields(test.line))
		if got := strings.Join(call.Words()[1:], " "); err != nil || got != test.want {
			t.Errorf("%s\n got %s (%v)\nwant %s", test.line, got, err, test.want)
		}
	}
}

func TestEmptyWordsAreArguments(t *testing.T) {
	call, err := command.Parse(tree(), []string{"config", "set", "k", "", "--message", ""})
	want := []string{"agent", "config", "set", "--message=", "--", "k", ""}
	if err != nil || !slices.Equal(call.Words(), want) {
		t.Errorf("got %q (%v), want %q", call.Words(), err, want)
	}
}

// A new flag of a command that changes something must be a limit, or be listed here.
func TestLimitsOfChangesAreNeverIgnoredSilently(t *testing.T) {
	t.Parallel()
	others := strings.Fields(`message reason wait body grace drain deadline retry-after canary canary-period canary-timeout confirm-within
		max-error-increase max-errors max-slowdown max-latency secrets-key key password-file`)
	var visit func(c command.Command, path []string)
	visit = func(c command.Command, path []string) {
		for _, sub := range c.Subcommands {
			visit(sub, append(slices.Clone(path), sub.Name))
		}
		if call := (command.Invocation{Command: c}); call.Effect() == command.Reads {
			return
		}
		required, _ := command.Arity(c)
		notes := func(want string, words ...string) {
			line := slices.Concat(path, required, words)
			call, err := command.Parse(tree(), line)
			if got := call.IgnoredLimits(); err != nil || len(got) != 1 || !strings.Contains(got[0], want) {
				t.Errorf("%q: got %q and the error %v, want a notice with %q", line, got, err, want)
			}
		}
		for _, f := range c.Flags {
			name := f.Name
			isGlobal := command.Command{Flags: command.GlobalFlags}.HasFlag(name)
			if f.TakesValue() && !f.Repeated && !isGlobal && !slices.Contains(others, name) {
				notes("is empty", "--"+name, "")
				notes("takes one value", "--"+name, "a", "--"+name, "b")
			}
		}
	}
	visit(tree(), nil)
}

func TestEmptyLimitsOfAChange(t *testing.T) {
	agent := newPrepared(t, map[string]any{"PUT /v1/kv/app/a": api.Written{}})
	for _, test := range []struct {
		line []string
		exit int
		want string
	}{
		{[]string{"config", "set", "app/a", "1", "--cas", "", "--wait", "none"}, 0, "notice: --cas is empty"},
		{[]string{"maintenance", "on", "", "--yes"}, command.ExitUsage, "CLUSTER: is empty"},
	} {
		var out strings.Builder
		exit := Main(append(test.line, "--addr", agent.address), strings.NewReader(""), &out, &out)
		if exit != test.exit || !strings.Contains(out.String(), test.want) {
			t.Errorf("%q: got exit %d and %q, want %d and %q", test.line, exit, out.String(), test.exit, test.want)
		}
	}
}

func TestFailedOutputAfterAChange(t *testing.T) {
	agent := newPrepared(t, map[string]any{"PUT /v1/kv/app/a": api.Written{}})
	closed, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	closed.Close()
	var stderr strings.Builder
	exit := Main([]string{"config", "set", "app/a", "1", "-o", "json", "--addr", agent.address}, strings.NewReader(""), closed, &stderr)
	if exit != command.ExitFailure || !strings.Contains(stderr.String(), "The change was written.") {
		t.Errorf("got exit %d and %q, want 1 and that the change was written", exit, stderr.String())
	}
}

func TestInvalidCommandLines(t *testing.T) {
	for _, test := range []struct{ line, want string }{
		{"", "agent needs a command: run, proxy, init, announce, instances, config, routes, canary, maintenance, clusters, status, events, problems, top, tail, reload, restart, drain, undrain, members, join, leave, force-leave, reachability, raft, snapshot, token, keyring, alarms, doctor, debug, certs, consumers, sessions, block, cache, tls, version, completion"},
		{"maintenance", "maintenance needs a command: on, off, status"},
		{"rollback 4", `agent: there is no command "rollback"; use agent config rollback`},
		{"diff", `agent: there is no command "diff"; use agent config diff`},
		{"export", `agent: there is no command "export"; use agent config export`},
		{"confg", `agent: there is no command "confg" (did you mean "config"?)`},
		{"config ste k v", `config: there is no command "ste" (did you mean "set"?)`},
		{"config get", "config get: KEY is missing"},
		{"config set k", "config set: VALUE is missing"},
		{"config set k a b", `config set: unexpected argument "b"; quote a value that has spaces`},
		{"config set k path=/a cluster=c", `config set: unexpected argument "cluster=c"; write fields in one argument, as name=value,name=value`},
		{"config set k path=/a, cluster=c", `config set: unexpected argument "cluster=c"; write fields in one argument, as name=value,name=value`},
		{"status now", `status: unexpected argument "now"; quote a value that has spaces`},
		{"status a=b", `status: unexpected argument "a=b"; quote a value that has spaces`},
		{"config set k v --dryrun", `config set: there is no flag --dryrun (did you mean "--dry-run"?)`},
		{"config set k v --dry-rn --dry-run", `config set: there is no flag --dry-rn (did you mean "--dry-run"?)`},
		{"config get k --dry-run", "config get: there is no flag --dry-run"},
		{"config set k -5", "config set: there is no flag -5"},
		{"config set k v --cas", "config set: --cas needs a value"},
		{"config get k -o", "config get: -o needs a value"},
		{"config get k --nonsense", "config get: there is no flag --nonsense"},
		{"--adr x config get k", `agent: there is no flag --adr (did you mean "--addr"?)`},
		{"snapshot", "snapshot needs a command: save, restore, inspect"},
		{"join", "join: ADDRESS is missing"},
		{"force-leave", "force-leave: NODE is missing"},
		{"raft", "raft needs a command: list-peers, transfer-leadership, promote, demote, recover"},
		{"raft transfer", `raft: there is no command "transfer" (did you mean "transfer-leadership"?)`},
		{"raft transfer-leadership a b", `raft transfer-leadership: unexpected argument "b"; quote a value that has spaces`},
		{"token create", "token create: NAME is missing"},
		{"leave --node x", "leave: there is no flag --node"},
		{"snapshot save", "snapshot save: FILE is missing"},
		{"routes explain", "routes explain: URL is missing"},
		{"routes explain GET / /", `routes explain: unexpected argument "/"; quote a value that has spaces`},
		{"routes explain / -H", "routes explain: -H needs a value"},
		{"raft recover node", `raft recover: unexpected argument "node"; quote a value that has spaces`},
		{"run gateway.yaml", `run: unexpected argument "gateway.yaml"; did you mean --config gateway.yaml?`},
		{"status --token-file x", "status: --token-file is not in this version"},
		{"help confg", `agent: there is no command "confg" (did you mean "config"?)`},
	} {
		call, err := command.Parse(tree(), strings.Fields(test.line))
		if err == nil || err.Error() != test.want || command.ExitCode(err) != command.ExitUsage {
			t.Errorf("%s\n got %v (exit %d, as %q)\nwant %s", test.line, err, command.ExitCode(err), call.Words(), test.want)
		}
	}
}

func TestHelpNeedsNoArguments(t *testing.T) {
	for _, line := range []string{
		"--help", "-h", "help", "config --help", "help config", "config get --help", "help config get",
		"config get -h", "config set k --help", "config get a b c --help", "--help config get",
	} {
		call, err := command.Parse(tree(), strings.Fields(line))
		if err != nil || !call.Help {
			t.Errorf("%s: help %t, error %v", line, call.Help, err)
		}
	}
}

// A flag may precede its command, so either all commands give it a value or none does.
func TestFlagsTakeAValueEverywhereOrNowhere(t *testing.T) {
	takes := map[string]bool{}
	walk(tree(), func(c command.Command) {
		seen := map[string]bool{}
		for _, f := range c.Flags {
			for _, name := range f.Names() {
				if before, known := takes[name]; known && before != f.TakesValue() {
					t.Errorf("--%s takes a value in one command and none in another", name)
				}
				if seen[name] {
					t.Errorf("%s has --%s twice", c.Name, name)
				}
				takes[name], seen[name] = f.TakesValue(), true
			}
		}
	})
}

func walk(c command.Command, visit func(command.Command)) {
	visit(c)
	for _, sub := range c.Subcommands {
		walk(sub, visit)
	}
}

// Parsing the parsed command line again gives the same result, and no word is lost.
func FuzzUnderstand(f *testing.F) {
	for _, line := range []string{
		"config set k v --dry-run", "--cas 3 config set -- k -v", "config get -o=json k --at 1.2", "config list --", "run --dev",
		"help config", "config set k - -m --", "-- config get x",
	} {
		f.Add(strings.ReplaceAll(line, " ", "\x00"))
	}
	f.Fuzz(func(t *testing.T, line string) {
		args := strings.Split(line, "\x00")
		call, err := command.Parse(tree(), args)
		if err != nil || call.Help {
			return
		}
		again, err := command.Parse(tree(), call.Words()[1:])
		if err != nil || !slices.Equal(again.Words(), call.Words()) {
			t.Errorf("%q is parsed as %q, and that as %q (%v)", args, call.Words(), again.Words(), err)
		}
		var parsed []string
		err = call.Execute(t.Context(), func(c *urfave.Context) error { parsed = c.Args().Slice(); return nil })
		if err == nil && !slices.Equal(parsed, call.Rest) {
			t.Errorf("%q: the arguments are %q, but the command got %q", args, call.Rest, parsed)
		}
	})
}

package cli

import (
	"context"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	urfave "github.com/urfave/cli/v2"

	"grapevine/agent"
	"grapevine/cli/internal/command"
	"grapevine/cli/internal/nodecmd"
)

// configOf returns the configuration that `run` with these arguments would pass to the agent.
func configOf(t *testing.T, line string) (config agent.Config, err error) {
	t.Helper()
	root := tree()
	read := func(c *urfave.Context) error {
		config, err = nodecmd.AgentConfig(c)
		return err
	}
	call, err := command.Parse(root, words(line))
	if err != nil {
		return config, err
	}
	return config, call.Execute(context.Background(), read)
}

func TestFlagsOverrideEnvironment(t *testing.T) {
	for name, value := range map[string]string{
		"AGENT_DATA_DIR": "/env", "AGENT_NODE": "env", "AGENT_HTTP": "", "AGENT_DEV": "true", "AGENT_CONFIG": "a,b.yaml",
	} {
		t.Setenv(name, value)
	}
	config, err := configOf(t, "run --node flag --http= --socket s --admin a --metrics m --gossip g --region r")
	if err != nil {
		t.Fatal(err)
	}
	if config.DataDir != "/env" || config.Node != "flag" || config.HTTP != "" || !config.Dev || config.Socket != "s" ||
		config.Admin != "a" || config.Metrics != "m" || config.Gossip != "g" || config.Region != "r" ||
		!slices.Equal(config.ConfigFiles, []string{"a,b.yaml"}) {
		t.Errorf("%+v", config)
	}
	if config, err := configOf(t, "run -f d -f e.yaml"); err != nil || !slices.Equal(config.ConfigFiles, []string{"d", "e.yaml"}) {
		t.Errorf("-f: got %v, %v", config.ConfigFiles, err)
	}
	config, err = configOf(t, "run --dev=false --config-dir d")
	if err != nil || config.Dev || config.ConfigDir != "d" || config.ConfigFiles != nil {
		t.Errorf("%+v, %v", config, err)
	}
	config, err = configOf(t, "run --config x,y.yaml --config z.yaml")
	if err != nil || !slices.Equal(config.ConfigFiles, []string{"x,y.yaml", "z.yaml"}) {
		t.Errorf("%+v, %v", config, err)
	}
}

func TestSettingsOfACluster(t *testing.T) {
	for name, value := range map[string]string{
		"AGENT_JOIN": "env:1", "AGENT_TOKEN_FILE": "/env", "AGENT_VOTER": "no", "AGENT_ADOPT": "1",
	} {
		t.Setenv(name, value)
	}
	config, err := configOf(t, "run --join 'a:1, [::1]:2,' --join c:3 --advertise d --insecure --voter yes")
	if err != nil || !slices.Equal(config.Join, []string{"a:1", "[::1]:2", "c:3"}) || config.TokenFile != "/env" ||
		config.Advertise != "d" || config.Voter != agent.VoterYes || !config.Adopt || !config.Insecure {
		t.Errorf("%+v, %v", config, err)
	}
	config, err = configOf(t, "run --join= --token-file file --adopt=false")
	if err != nil || !slices.Equal(config.Join, []string{"env:1"}) || config.TokenFile != "file" || config.Adopt || config.Voter != agent.VoterNo {
		t.Errorf("%+v, %v", config, err)
	}
}

func TestGraceSetting(t *testing.T) {
	t.Setenv("AGENT_GRACE", "7s")
	for line, want := range map[string]time.Duration{"run": 7 * time.Second, "run --grace 1m": time.Minute, "run --grace 0": -1, "run --grace=0s": -1} {
		if config, err := configOf(t, line); err != nil || config.Grace != want {
			t.Errorf("%s: %v, %v; want %v", line, config.Grace, err, want)
		}
	}
}

func TestRunWithoutSettings(t *testing.T) {
	config, err := configOf(t, "run")
	config.Version, config.Build = "", ""
	if err != nil || !reflect.DeepEqual(config, agent.Config{}) {
		t.Errorf("%+v, %v", config, err)
	}
}

func TestInvalidSettings(t *testing.T) {
	for _, test := range []struct{ env, line, want string }{
		{"AGENT_DEV=maybe", "run", `AGENT_DEV="maybe": neither true nor false`},
		{"AGENT_JOIN=x", "run", `--join "x": neither a join token nor host:port`},
		{"AGENT_JOIN=a:1,b", "run", `--join "b": neither a join token nor host:port`},
		{"NO=", "run --join :7946", `--join ":7946": neither a join token nor host:port`},
		{"NO=", "run --join a:0", `--join "a:0": neither a join token nor host:port`},
		{"AGENT_INSECURE=si", "run", `AGENT_INSECURE="si": neither true nor false`},
		{"NO=", "run --adopt=si", `invalid boolean value "si" for -adopt`},
		{"AGENT_GRACE=5", "run", `--grace "5": not a duration from 0s to 24h`},
		{"NO=", "run --grace=-5s", `--grace "-5s": not a duration from 0s to 24h`},
		{"NO=", "run --grace 25h", `--grace "25h": not a duration from 0s to 24h`},
		{"NO=", "run --bootstrap-expect 0", `--bootstrap-expect "0": not a number of nodes`},
		{"AGENT_BOOTSTRAP_EXPECT=three", "run", `--bootstrap-expect "three": not a number of nodes`},
		{"NO=", "run --https :0 --cert a --cert b --key c", "--cert is given 2 times and --key 1 times"},
		{"AGENT_KEY=c", "run --https :0", "--cert is given 0 times and --key 1 times"},
		{"AGENT_CONFIG_DIR=d", "run --config f --config-dir d", "--config and --config-dir: give files or a directory, not both"},
		{"AGENT_ADDR=nonsense", "status", `--addr "nonsense": not like`},
		{"NO=", "run -o json", "run: --output json: this command does not support --output"},
		{"NO=", "completion bash -o json", "completion: --output json: this command does not support --output"},
		{"NO=", "completion tcsh", `completion: unknown shell "tcsh"`},
		{"NO=", "status -o xml", `--output "xml": not one of table, json, yaml, jsonl, name`},
		{"NO=", "status --timeout 5", `--timeout "5": not a duration above zero`},
		{"NO=", "status --timeout=-5s", `--timeout "-5s": not a duration above zero`},
		{"NO=", "status --quiet=maybe", `invalid boolean value "maybe" for -quiet`},
	} {
		t.Run(test.line, func(t *testing.T) {
			name, value, _ := strings.Cut(test.env, "=")
			t.Setenv(name, value)
			r := call("", words(test.line)...)
			if r.exit != command.ExitUsage || !strings.Contains(r.stderr, test.want) || !strings.Contains(r.stderr, "--help\n") || r.stdout != "" {
				t.Errorf("exit %d\n%s%s", r.exit, r.stdout, r.stderr)
			}
		})
	}
}

func TestRunReturnsExitCode(t *testing.T) {
	t.Chdir(t.TempDir())
	r := call("", "run", "--config", "missing.yaml")
	if r.exit != command.ExitInvalid || !strings.Contains(r.stderr, "missing.yaml") {
		t.Errorf("%+v", r)
	}
}

// If there is no usable last good configuration, the error says why, in addition to the faults of the file.
func TestRunReportsUnusableLastGood(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("gateway.yaml", []byte("routs: {}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r := call("", "run", "--config", "gateway.yaml", "--data-dir", "data", "--keep-last-good")
	want := "error: gateway.yaml:1:1: unknown field \"routs\" (did you mean \"routes\"?); see agent config fields\n" +
		"  --keep-last-good: there is no saved configuration to fall back to: data/last-good.json does not exist: no start with this flag has accepted a file yet\n"
	if r.exit != command.ExitInvalid || r.stderr != want {
		t.Errorf("exit %d\n%s", r.exit, r.stderr)
	}
}

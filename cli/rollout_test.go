package cli

import (
	"strings"
	"testing"

	"grapevine/cli/internal/command"
	"grapevine/internal/testing/testutil"
)

// Package cli/agent has the tests of canaries, which need a cluster.

func TestRolloutFlags(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for flags, want := range map[string]string{
		"--manual":                          "--manual: needs --canary",
		"--canary 10% --confirm-within 5m":  "--canary and --confirm-within can't be used together",
		"--canary 101%":                     `--canary "101%": a percentage must be above 0% and up to 100%`,
		"--canary NaN%":                     `--canary "NaN%": a percentage must be above 0% and up to 100%`,
		"--canary=":                         `--canary "": must be a percentage such as 10%, or nodes such as gw-1,gw-2`,
		"--confirm-within 5":                `--confirm-within "5": must be a duration from 1s to 24h, such as 5m`,
		"--confirm-within 25h":              `--confirm-within "25h": must be a duration from 1s to 24h, such as 5m`,
		"--canary 10% --max-errors 0.05":    `--max-errors "0.05": must be a percentage above 0% and up to 100%, such as 2%`,
		"--canary 10% --max-slowdown 1":     `--max-slowdown "1": must be a factor from 1.1 to 100`,
		"--canary 10% --canary-timeout 30s": "--canary-timeout 30s: must exceed --canary-period, which is 1m0s, by at least 5s",
	} {
		for _, write := range []string{"config set gateway/routes/a path=/a,respond.body=a ", "config delete gateway/routes/a ", "config apply -f - "} {
			if r := n.callWith(shopFile, write+flags); r.exit != command.ExitUsage || !strings.Contains(r.stderr, "error: "+want) {
				t.Errorf("%s%s: exit %d, %s; want %s", write, flags, r.exit, r.stderr, want)
			}
		}
	}
	if r := n.callWith(shopFile, "config apply -f - --canary 10%"); r.exit != command.ExitFailure || !strings.Contains(r.stderr, "use --canary 100% or --confirm-within instead") {
		t.Errorf("a canary on one node: exit %d, %s", r.exit, r.stderr)
	}
	if r := n.must("config list -o name"); strings.TrimSpace(r.stdout) != "" {
		t.Errorf("keys were written: %s", r.stdout)
	}
}

func TestConfirmWithin(t *testing.T) {
	testutil.Extended(t)
	n := startNode(t)
	want := func(line string, exit int, part string) {
		t.Helper()
		if r := n.callWith(shopFile, line); r.exit != exit || !strings.Contains(r.stdout+r.stderr, part) {
			t.Fatalf("%s: exit %d, want %d and %q:\n%s%s", line, r.exit, exit, part, r.stdout, r.stderr)
		}
	}
	want("config confirm", command.ExitNotFound, "no change waits for a confirmation")
	want("config set gateway/secrets/a value=a --confirm-within 1h", command.ExitInvalid, "is never reverted automatically")
	want("config apply -f - --confirm-within 1h -o name", 0, "gateway/routes/blog\ngateway/routes/shop\n")
	want("status", 0, "unless you run agent config confirm: gateway/routes/blog, gateway/routes/shop")
	want("config apply -f -", 0, "is still reverted, unless you run agent config confirm")
	want("config diff -f - --prune", 0, "is still reverted, unless you run agent config confirm")
	n.must("config set gateway/routes/pruned path=/pruned,respond.body=a")
	want("config apply -f - --prune --yes", 0, "is still reverted, unless you run agent config confirm")
	want("config set app/a 1 --confirm-within 1h", command.ExitFailure, "is not confirmed yet")
	want("config delete gateway/routes/blog", 0, "gateway/routes/blog: keeps this value even if revision 1 is not confirmed")
	want("config confirm --id another", command.ExitNotFound, "is unknown")
	want("config confirm --dry-run", 0, "would be confirmed")
	want("config confirm -m works", 0, "gateway/routes/shop: confirmed")
	want("config history", 0, "confirmed revision 1: works")

	want("config delete gateway/routes/shop --confirm-within 1s", 0, ": 1 key deleted")
	testutil.Eventually(t, "the route is back", func() bool { return n.call("config get gateway/routes/shop").exit == 0 })
	want("config confirm", command.ExitNotFound, "reverted revision 6, which was not confirmed within 1s")
	testutil.Eventually(t, "the event", func() bool { return strings.Contains(n.must("events").stdout, "change.reverted") })
}

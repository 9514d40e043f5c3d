package cli

import (
	"regexp"
	"strings"
	"testing"

	"grapevine/cli/internal/command"
)

func TestRefusedWriteSucceedsWithTheFlagThatItNames(t *testing.T) {
	const backend, reports = ",backends=http://127.0.0.1:1", ",backends=http://127.0.0.1:2"
	export := fileOf(t, "routes: {export: {path: /reports/export, backends: ['http://127.0.0.1:2']}}")
	t.Setenv("VISUAL", "sed -i.old s/admin/office/")
	t.Setenv("TMPDIR", t.TempDir()) // config edit keeps the text of a refused write
	n := startNode(t)
	n.must("config set gateway/routes/site path=/{**r}" + backend)
	n.must("config set gateway/routes/reports path=/reports/{**r},ipDenyList=192.0.2.0/24" + reports)
	for _, line := range []string{
		"config set gateway/routes/export path=/reports/export" + reports,
		"config set --merge gateway/routes/export path=/reports/export" + reports,
		"config set gateway/routes/admin path=/admin/{**r}" + backend,
		"config delete gateway/routes/admin",
		"config edit gateway/routes/admin",
		"config apply -f " + export,
	} {
		n.call("config delete gateway/routes/export")
		n.must("config set gateway/routes/admin --accept requests_opened:gateway/routes/site path=/admin/{**r},ipAllowList=10.0.0.0/8" + backend)
		r := n.call(line)
		flag := regexp.MustCompile(`--accept \w+:[\w/]+`).FindString(r.stderr)
		if r.exit != command.ExitInvalid || flag == "" || !strings.Contains(r.stderr, "Nothing was written.") {
			t.Fatalf("%s: exit %d, want a refusal:\n%s", line, r.exit, r.stderr)
		}
		n.must(line + " " + flag)
	}
	n.must("config delete gateway/routes/export")
	const announced = "config apply refuses this change without --accept restriction_bypassed:gateway/routes/export"
	if r := n.call("config diff -f " + export); !strings.Contains(r.stderr, announced) {
		t.Errorf("config diff doesn't say %q:\n%s", announced, r.stderr)
	}
}

package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cli/internal/command"
	"grapevine/internal/testing/testutil"
)

const bookingRoute = `'path=/booking/{**catch-all},pathRemovePrefix=/booking,backends=http://127.0.0.1:5010'`

func TestSetPrintsValueAndReceipt(t *testing.T) {
	n := startNode(t)
	line := "config set gateway/config/logging level:debug,format=json"
	n.call(line).check(t, line, 0, "",
		"gateway/config/logging = {\"format\":\"json\",\"level\":\"debug\"}\nrevision 1, live on this node in N ms\n")

	line = "config set app/x hello --wait none -q"
	n.call(line).check(t, line, 0, "", "")

	line = "config set app/x hello --wait none"
	n.call(line).check(t, line, 0, "", "app/x = \"hello\"\nrevision 3, committed\n")

	line = "config set app/x {} --wait 50% -o json"
	n.call(line).check(t, line, 0, `{
  "key": "app/x",
  "rev": "1.4",
  "value": {},
  "applied": {
    "nodes": 1,
    "of": 1,
    "ms": N
  },
  "dryRun": false,
  "notices": []
}
`, "app/x = {}\nrevision 4, live on this node in N ms\n")

	line = "config set gateway/routes/Booking " + bookingRoute + " -o name"
	if r := n.call(line); r.exit != 0 || r.stdout != "gateway/routes/booking\n" {
		t.Errorf("%s: %+v", line, r)
	}
}

// Shorthand replaces the whole value, which is easy to forget.
func TestSetNamesRemovedFields(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.must("config set gateway/config/tenancy domain=localhost,header=X-Org")
	const tenancy = "config set gateway/config/tenancy override=allowlist"
	const removed = "notice: gateway/config/tenancy: removed: domain, header (this write replaces the whole value)\n"
	for _, line := range []string{tenancy + " --dry-run", tenancy} {
		if r := n.must(line); !strings.Contains(r.stderr, removed) {
			t.Errorf("%s: %s", line, r.stderr)
		}
	}
	n.must("config set gateway/clusters/a destinations.x.address=http://127.0.0.1:1,destinations.x.weight=2")
	for line, want := range map[string]bool{
		"config set gateway/clusters/a destinations.x.address=http://127.0.0.1:2": true,
		`config set gateway/config/tenancy '{"domain":"localhost"}'`:              false, // obviously a whole value
		"config set gateway/config/tenancy domain=localhost,override=allowlist":   false,
		"config set gateway/tenants/acme hosts=acme.test --dry-run":               false,
	} {
		if r := n.must(line); strings.Contains(r.stderr, "removed: ") != want {
			t.Errorf("%s: %s", line, r.stderr)
		}
	}
}

func TestSetMerge(t *testing.T) {
	n := startNode(t)
	for _, test := range []struct {
		line, value string
		exit        int
	}{
		{"domain=localhost", `{"domain":"localhost"}`, 0}, // the key is new
		{"override=allowlist", `{"domain":"localhost","override":"allowlist"}`, 0},
		{`'{"override":null,"required":true}'`, `{"domain":"localhost","required":true}`, 0},
		{"required=false --dry-run", `{"domain":"localhost"}`, 0},
		{"override=null,required=null --dry-run", `{"domain":"localhost"}`, 0},
		{"domian=x", "", command.ExitInvalid},
		{"domain=x --cas 1", "", command.ExitConflict},
		{"domain=x --create", "", command.ExitUsage},
	} {
		r := n.call("config set --merge gateway/config/tenancy " + test.line)
		if r.exit != test.exit || !strings.Contains(r.stderr, "gateway/config/tenancy = "+test.value+"\n") && test.exit == 0 || strings.Contains(r.stderr, "removed: ") {
			t.Errorf("%s: exit %d, %s", test.line, r.exit, r.stderr)
		}
	}
}

// Commands such as agent config set only change the store. If a configuration file defines the key, the message
// contains the position in the file.
func TestKeysInFiles(t *testing.T) {
	file := filepath.Join(t.TempDir(), "gw.yaml")
	const content = `config:
  errorPages: {pages: {404: {html: a}, 5xx: {html: b}}}
routes:
  api: {path: /api, respond: {}}
`
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	n := startNode(t, file)
	for _, row := range []struct {
		line, want string
		exit       int
	}{
		{"config get gateway/routes/api", `error: key "gateway/routes/api": is defined in FILE:4, and not in the store` + "\n", command.ExitNotFound},
		{"config delete gateway/routes/api", `error: key "gateway/routes/api": is defined in FILE:4, and not in the store. Nothing was written.` + "\n", command.ExitNotFound},
		{"config set --merge gateway/routes/api order=5", "notice: gateway/routes/api: replaces the whole value in FILE:4\n" + `gateway/routes/api = {"order":5,"path":"/api","respond":{}}`, 0},
		{"config set --merge gateway/config/errorPages pages.404.html=c", "notice: gateway/config/errorPages: replaces the whole value in FILE:2\n", 0},
		{"config set gateway/config/errorPages pages.404.html=c,pages.5xx.html=b", "gateway/config/errorPages = ", 0}, // no notice, because this replaces a value in the store
	} {
		r := n.call(row.line)
		if want := strings.ReplaceAll(row.want, "FILE", file); r.exit != row.exit || !strings.HasPrefix(r.stderr, want) {
			t.Errorf("%s: exit %d\n%s\nwant %d and %s", row.line, r.exit, r.stderr, row.exit, want)
		}
	}
}

// config delete -r accepts a prefix with a slash at the end, like config list.
func TestDeletePrefixWithSlash(t *testing.T) {
	n := startNode(t)
	n.must("config set app/a/b 1")
	if r := n.must("config delete -r app/a/ --yes"); !strings.Contains(r.stderr, "app/a: 1 key deleted") {
		t.Error(r.stderr)
	}
}

// With --merge, null removes a field even if the key is new.
func TestSetMergeNull(t *testing.T) {
	n := startNode(t)
	for _, test := range []struct{ line, value string }{
		{"--merge gateway/routes/a path=/,backends=http://127.0.0.1:1,description=null,limits.maxConcurrent=null", `{"backends":["http://127.0.0.1:1"],"path":"/"}`},
		{"--merge gateway/routes/a description=text,limits.maxConcurrent=5", `{"backends":["http://127.0.0.1:1"],"description":"text","limits":{"maxConcurrent":5},"path":"/"}`},
		{"--merge gateway/routes/a description=null", `{"backends":["http://127.0.0.1:1"],"limits":{"maxConcurrent":5},"path":"/"}`},
		{"gateway/routes/a path=/,backends=http://127.0.0.1:1,description=null", `{"backends":["http://127.0.0.1:1"],"description":"null","path":"/"}`},
	} {
		if r := n.must("config set " + test.line); !strings.Contains(r.stderr, "gateway/routes/a = "+test.value+"\n") {
			t.Errorf("%s\n%s", test.line, r.stderr)
		}
	}
}

// The manual shows settings in YAML's flow style.
func TestSetMergeInFlowStyle(t *testing.T) {
	n := startNode(t)
	n.must("config set gateway/routes/a path=/,backends=http://127.0.0.1:1")
	r := n.must("config set --merge gateway/routes/a '{limits: {maxConcurrent: 5}}'")
	testutil.Contains(t, r.stderr, `{"backends":["http://127.0.0.1:1"],"limits":{"maxConcurrent":5},"path":"/"}`)
}

// A value that has no effect together with the other keys is stored with a notice.
func TestSetNotesWhatHasNoEffect(t *testing.T) {
	n := startNode(t)
	n.must("config set gateway/config/tenancy domain=localhost")
	n.must("config set gateway/clusters/acme-shop destinations.x.address=http://127.0.0.1:1")
	for line, notice := range map[string]string{
		"config set gateway/tenants/acme clusters.shpoc=acme-shop": `clusters.shpoc "acme-shop": has no effect: no route forwards to a cluster of this name`,
		"config set gateway/config/identity trustHeaders=true":     "trustHeaders: has no effect: trustedProxies in gateway/config/headers lists no proxy",
	} {
		if r := n.must(line); !strings.Contains(r.stderr, notice) {
			t.Errorf("%s: %s", line, r.stderr)
		}
	}
}

func TestDryRunWritesNothing(t *testing.T) {
	n := startNode(t)
	n.must("config set app/x 1")
	for _, line := range []string{
		"config set app/x 2 --dry-run", "--dry-run config set app/x 2", "config set app/x 2 --dry-run --cas 1",
		"config delete app/x --dry-run", "config delete -r app --dry-run",
	} {
		r := n.must(line)
		if !strings.Contains(r.stderr, "dry run") || !strings.Contains(r.stderr, "othing was written") {
			t.Errorf("%s: %s", line, r.stderr)
		}
	}
	if r := n.must("config get app/x"); r.stdout != "1\n" {
		t.Errorf("after dry runs the value is %q", r.stdout)
	}
	if r := n.call("config set app/x 2 --dry-run --cas 7"); r.exit != command.ExitConflict {
		t.Errorf("a dry run must check --cas: %+v", r)
	}
}

func TestValuesComeFromArgumentsFilesAndStdin(t *testing.T) {
	t.Chdir(t.TempDir())
	n := startNode(t)
	if err := os.WriteFile("booking.yaml", []byte("path: /booking/{**rest}\nbackends:\n- http://127.0.0.1:5010\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct{ stdin, line, value string }{
		{"", "config set gateway/config/logging level=debug", `{"level":"debug"}`},
		{"level=warn", "config set gateway/config/logging -", `{"level":"warn"}`},
		{"level: info\nformat: text\n", "config set gateway/config/logging -", `{"format":"text","level":"info"}`},
		{`{"Level":"error"}`, "config set gateway/config/logging -", `{"level":"error"}`},
		{"", "config set gateway/config/logging 'level: info\nformat: json'", `{"format":"json","level":"info"}`},
		{"", `config set gateway/config/logging '{"level":"warn"}'`, `{"level":"warn"}`},
		{"", "config set gateway/routes/booking @booking.yaml", `{"backends":["http://127.0.0.1:5010"],"path":"/booking/{**rest}"}`},
		{"raw: [ \n", "config set app/raw -", `"raw: [ \n"`},
		{"", "config set app/raw a=b,c", `"a=b,c"`},
		{"", "config set app/raw ''", `""`},
	} {
		r := n.callWith(test.stdin, test.line)
		if _, got, _ := strings.Cut(strings.SplitN(r.stderr, "\n", 2)[0], " = "); r.exit != 0 || got != test.value {
			t.Errorf("%s: exit %d, stored %s, want %s\n%s", test.line, r.exit, got, test.value, r.stderr)
		}
	}
}

func TestRefusedWrites(t *testing.T) {
	n := startNode(t)
	n.must("config set app/x 1")
	n.must("config set app/x 2")
	for _, test := range []struct {
		line   string
		exit   int
		stderr string
	}{
		{
			"config set gateway/routes/booking path=/x,backends=http://10.0.0.5:80,ordr=1", command.ExitInvalid,
			"error: gateway/routes/booking: unknown field \"ordr\" (did you mean \"order\"?); see agent config fields routes. Nothing was written.\n",
		},
		{"config set app/x 3 --cas 1", command.ExitConflict, "error: key \"app/x\": is at revision 1.2, so the condition does not hold. Nothing was written.\ntry: agent config list --long app/x\n"},
		{"config set app/x 3 --create", command.ExitConflict, "error: key \"app/x\": is at revision 1.2, so the condition does not hold. Nothing was written.\ntry: agent config list --long app/x\n"},
		{"config set app/y 3 --cas 1", command.ExitConflict, "error: key \"app/y\": does not exist, so the condition does not hold. Nothing was written.\ntry: agent config list app/\n"},
		{"config set app/x 3 --cas x", command.ExitUsage, "error: --cas: revision \"x\": want a number such as 1842, or epoch.number such as 1.1842. Nothing was written.\ntry: agent config set --help\n"},
		{"config set app/x 3 --cas 1 --create", command.ExitUsage, "error: config set: --create and --cas can't be used together. Nothing was written.\ntry: agent config set --help\n"},
		{"config set app/x 3 --wait 0%", command.ExitUsage, "error: --wait \"0%\": want none, local, all or a share from 1% to 100%. Nothing was written.\ntry: agent config set --help\n"},
		{"config set app/../x 3", command.ExitInvalid, "error: key \"app/../x\": has the segment \"..\", which has a special meaning in paths. Nothing was written.\n"},
		{"config set app/x @missing", command.ExitInvalid, "error: missing: no such file or directory. Nothing was written.\n"},
		{"config set _meta/x 1", command.ExitInvalid, ""},
		{"config set gateway/route/x on", command.ExitInvalid, ""},
		{"config delete app/z", command.ExitNotFound, "error: key \"app/z\": not found at revision 1.2. Nothing was written.\ntry: agent config list app/\n"},
		{"config delete app/x --cas 1", command.ExitConflict, "error: key \"app/x\": is at revision 1.2, so the condition does not hold. Nothing was written.\ntry: agent config list --long app/x\n"},
		{"config delete -r app --cas 1", command.ExitUsage, "error: config delete: --cas compares one key, and can't be used with -r. Nothing was written.\ntry: agent config delete --help\n"},
		{"config delete -r nothing --yes", command.ExitNotFound, "error: nothing: no such key, and none below it. Nothing was written.\ntry: agent config list\n"},
		{"config delete -r app", command.ExitRefused, "error: delete app: 1 key? Refused without --yes, because there is no terminal to confirm on. Nothing was written.\n"},
	} {
		r := n.call(test.line)
		if r.exit != test.exit || test.stderr != "" && r.stderr != test.stderr || !strings.Contains(r.stderr, "Nothing was written.") {
			t.Errorf("%s\nexit %d, want %d\n got %swant %s", test.line, r.exit, test.exit, r.stderr, test.stderr)
		}
	}
	if r := n.must("config list -o json"); strings.Count(r.stdout, `"key"`) != 1 || !strings.Contains(r.stdout, `"modRev": "1.2"`) {
		t.Errorf("after the refused writes, the store has\n%s", r.stdout)
	}
}

func TestNoticesArePrinted(t *testing.T) {
	n := startNode(t)
	r := n.must("config set gateway/config/timeouts timeout=10m,cap=5m")
	if !strings.HasPrefix(r.stderr, "notice: gateway/config/timeouts: timeout") {
		t.Errorf("stderr: %s", r.stderr)
	}
}

func TestAllFaultsArePrinted(t *testing.T) {
	n := startNode(t)
	r := n.call("config set gateway/routes/booking 'path=x,backend=y,order=z'")
	lines := strings.Split(strings.TrimSpace(r.stderr), "\n")
	if r.exit != command.ExitInvalid || len(lines) < 4 || !strings.HasSuffix(lines[0], "faults. Nothing was written.") {
		t.Errorf("exit %d\n%s", r.exit, r.stderr)
	}
}

func TestGet(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.must(`config set app/doc '{"b":{"c":1},"a":"<&>"}' -m 'the first'`)
	n.must("config set app/doc 2")
	n.callWith("no newline", "config set app/text -")
	n.callWith("\xff\x00", "config set app/bytes -")
	for _, test := range []struct{ line, stdout string }{
		{"config get app/doc", "2\n"},
		{"config get app/doc --at 1", "{\n  \"b\": {\n    \"c\": 1\n  },\n  \"a\": \"<&>\"\n}\n"},
		{"config get app/doc --at 1.1 -o jsonl", `{"b":{"c":1},"a":"<&>"}` + "\n"},
		{"config get app/doc --at 1 -o yaml", "b:\n  c: 1\na: <&>\n"},
		{"config get app/doc -o name", "app/doc\n"},
		{"config get app/text", "no newline"},
		{"config get app/text -o json", "\"no newline\"\n"},
		{"config get app/bytes", "\xff\x00"},
		{"config get app/doc --at 1 --detail", "" +
			"key       app/doc\n" +
			"class     operator\n" +
			"revision  1\n" +
			"created   at revision 1\n" +
			"version   1\n" +
			"by        USER\n" +
			"node      test\n" +
			"at        TIME\n" +
			"message   the first\n" +
			"\n" +
			"{\n  \"b\": {\n    \"c\": 1\n  },\n  \"a\": \"<&>\"\n}\n"},
		{"config get app/text --detail -o jsonl", `{"key":"app/text","value":"no newline","encoding":"text","class":"operator",` +
			`"modRev":"1.3","createRev":"1.3","version":1,"by":"USER","node":"test","at":"TIME"}` + "\n"},
	} {
		n.call(test.line).check(t, test.line, 0, test.stdout, "")
	}
	line := "config get app/none"
	n.call(line).check(t, line, command.ExitNotFound, "", "error: key \"app/none\": not found at revision 1.4\ntry: agent config list app/\n")
	line = "config get app/doc --at x"
	if r := n.call(line); r.exit != command.ExitInvalid || !strings.Contains(r.stderr, `revision "x"`) {
		t.Errorf("%s: %+v", line, r)
	}
}

func TestList(t *testing.T) {
	n := startNode(t)
	line := "config list"
	n.call(line).check(t, line, 0, "", "no keys at revision 0\n")
	line = "config list -o json"
	n.call(line).check(t, line, 0, "[]\n", "")
	n.must("config set app/b 2")
	n.must("config set app/a '{\"x\": 1}' -m why")
	n.must("config set apple 3")
	for _, test := range []struct{ line, stdout string }{
		{"config list -o name", "app/a\napp/b\napple\n"},
		{"config list app -o name", "app/a\napp/b\n"},
		{"config list app/ -o name", "app/a\napp/b\n"},
		{"config list app", "KEY    REV  AGE  BY\napp/a  2    0s   USER\napp/b  1    0s   USER\n"},
		{"config list app --values", "" +
			"KEY    REV  AGE  BY    VALUE\n" +
			"app/a  2    0s   USER  {\"x\":1}\n" +
			"app/b  1    0s   USER  2\n"},
		{"config list app/a -o jsonl", `{"key":"app/a","value":{"x":1},"class":"operator","modRev":"1.2","createRev":"1.2","version":1,"by":"USER","node":"test","reason":"why","at":"TIME"}` + "\n"},
	} {
		n.call(test.line).check(t, test.line, 0, test.stdout, "")
	}
	if r := n.must("config list --long"); !strings.Contains(r.stdout, "MESSAGE") || !strings.Contains(r.stdout, "why") {
		t.Errorf("config list --long:\n%s", r.stdout)
	}
	line = "config list none"
	n.call(line).check(t, line, 0, "", "no keys under none at revision 3\n")
}

func TestDelete(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.must("config set app/a 1")
	n.must("config set app/b 1")
	n.must("config set app/b/c 1")
	n.must("config set apple 1")
	line := "config delete app/a"
	n.call(line).check(t, line, 0, "", "app/a: 1 key deleted\nrevision 5, live on this node in N ms\n")
	line = "config delete app/b -r --dry-run"
	n.call(line).check(t, line, 0, "", "app/b: 2 keys would be deleted; this was a dry run, nothing was written\n")
	line = "config delete app -r --yes"
	n.call(line).check(t, line, 0, "", "app: 2 keys deleted\nrevision 6, live on this node in N ms\n")
	if r := n.must("config list -o name"); r.stdout != "apple\n" {
		t.Errorf("left: %s", r.stdout)
	}
}

func TestFirstMergeGetsTheNoticesOfItsText(t *testing.T) {
	n := startNode(t)
	n.must("config set gateway/config/defaults profile=resilient")
	n.want("config set --merge gateway/clusters/shop resilience.circuitBreaker=off", 0, "useDefaults")
}

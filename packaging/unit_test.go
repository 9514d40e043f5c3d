package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

// maxExposure is the highest accepted score of "systemd-analyze security", from 0 (safe) to 10.
const maxExposure = 2.0

func needAnalyze(t *testing.T) {
	t.Helper()
	testutil.Tool(t, "systemd-analyze")
}

func TestServiceIsHardened(t *testing.T) {
	needAnalyze(t)
	out := run(t, ".", "systemd-analyze", "security", "--offline=yes", "--no-pager", "grapevine.service")
	found := regexp.MustCompile(`Overall exposure level for grapevine.service: ([0-9.]+)`).FindStringSubmatch(out)
	if found == nil {
		t.Fatalf("no result in\n%s", out)
	}
	if exposure, err := strconv.ParseFloat(found[1], 64); err != nil || exposure > maxExposure {
		t.Errorf("the exposure level is %s, want at most %v; see systemd-analyze security --offline=yes packaging/grapevine.service", found[1], maxExposure)
	}
}

// systemd accepts all settings of the unit.
func TestServiceIsValid(t *testing.T) {
	needAnalyze(t)
	text, err := os.ReadFile("grapevine.service")
	if err != nil {
		t.Fatal(err)
	}
	copied := filepath.Join(t.TempDir(), "grapevine.service")
	// systemd-analyze checks that the program exists, so the copy of the unit contains /bin/true.
	if err := os.WriteFile(copied, []byte(strings.ReplaceAll(string(text), "/usr/bin/grapevine", "/bin/true")), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("systemd-analyze", "verify", "--man=no", copied).CombinedOutput()
	if err != nil || strings.Contains(string(out), "grapevine.service") {
		t.Errorf("systemd-analyze verify: %v\n%s", err, out)
	}
}

// The examples in the comments of gateway.yaml are valid if all of them are enabled together.
func TestExamplesInConfiguration(t *testing.T) {
	text, err := os.ReadFile("gateway.yaml")
	if err != nil {
		t.Fatal(err)
	}
	example := regexp.MustCompile(`(?m)^( *)# ( *(- )?[a-z]+:.*)$`)
	if n := len(example.FindAll(text, -1)); n < 10 {
		t.Errorf("%d lines of examples were found", n)
	}
	for _, data := range [][]byte{text, example.ReplaceAll(text, []byte("$1$2"))} {
		if _, err := spec.ParseFiles(spec.Input{Name: "gateway.yaml", Data: data}); err != nil {
			t.Errorf("%v in\n%s", err, data)
		}
	}
}

// make try-systemd shows the effects of these settings.
func TestServiceSurvivesFailures(t *testing.T) {
	text, err := os.ReadFile("grapevine.service")
	if err != nil {
		t.Fatal(err)
	}
	unit := map[string]string{}
	for line := range strings.SplitSeq(string(text), "\n") {
		name, value, _ := strings.Cut(line, "=")
		unit[name] = value
	}
	for name, want := range map[string]string{"RestartPreventExitStatus": "3 11", "StartLimitIntervalSec": "0", "RuntimeDirectoryPreserve": "yes"} {
		if unit[name] != want {
			t.Errorf("%s: got %q, want %q", name, unit[name], want)
		}
	}
	if n, _ := strconv.Atoi(unit["FileDescriptorStoreMax"]); n < 2*spec.MaxListeners+2 {
		t.Errorf("systemd keeps %d sockets, too few to replace %d named listeners", n, spec.MaxListeners)
	}
}

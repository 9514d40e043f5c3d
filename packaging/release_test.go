package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/testing/testutil"
)

func TestVersionsRankAsCommitsDo(t *testing.T) {
	testutil.Tool(t, "dpkg")
	previous := "0.0.0"
	for _, described := range []string{"v1.1.0", "v1.2.0-rc.1", "v1.2.0-rc.1-3-g1a63fd8", "v1.2.0-rc.2", "v1.2.0-rc.10", "v1.2.0", "v1.2.0-3-g1a63fd8", "v1.2.1"} {
		version := strings.TrimSpace(run(t, ".", "./version", described))
		run(t, ".", "dpkg", "--compare-versions", previous, "lt", version)
		previous = version
	}
}

func TestOutdatedGoIsRefused(t *testing.T) {
	testutil.UsesSources(t)
	// The script stands in for go. It is an argument of sh, because a file that was just written may be busy.
	script := filepath.Join(t.TempDir(), "go")
	err := os.WriteFile(script, []byte(`if [ "$1" = env ]; then echo "$CURRENT"; else test -n "$LISTED" && echo "go $LISTED"; fi`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	const listed = "1.25.14 1.26rc1 1.26.0 1.26.9 1.26.10 1.27.0 1.28rc1"
	for _, test := range []struct {
		current, listed, want string
		refused               bool
	}{
		{"go1.26.10", listed, "", false},
		{"go1.27.0", listed, "", false},
		{"go1.26.9", listed, "GOTOOLCHAIN=go1.26.10", true},
		{"go1.26.0-X:jsonv2", listed, "GOTOOLCHAIN=go1.26.10", true},
		{"go1.25.14", listed, "GOTOOLCHAIN=go1.27.0", true},
		{"go1.26.11", listed, "can't tell", false},
		{"go1.26.0", "", "can't tell", false},
	} {
		cmd := exec.Command("./check-go")
		cmd.Env = append(os.Environ(), "GO=sh "+script, "CURRENT="+test.current, "LISTED="+test.listed)
		out, err := cmd.CombinedOutput()
		refused := err != nil
		if refused != test.refused || !strings.Contains(string(out), test.want) {
			t.Errorf("%+v: got %v and %q", test, err, out)
		}
	}
}

func TestBillsOfMaterialsCoverUnpackedFiles(t *testing.T) {
	testutil.Tool(t, "dpkg-deb")
	dir := t.TempDir()
	// The stand-in for syft lists the directory that it gets.
	run(t, dir, "sh", "-ec", `
		umask 022
		echo 'ls "${2#dir:}" >"${8#spdx-json=}"' >syft
		mkdir -p root/DEBIAN
		touch root/program
		printf 'Package: a\nVersion: 1\nArchitecture: all\nMaintainer: a\nDescription: a\n' >root/DEBIAN/control
		dpkg-deb --build root a.deb
		tar -C root -czf a.tar.gz program`)
	run(t, dir, "env", "SYFT=sh syft", filepath.Join(repository(t), "packaging/sbom"), "v1.2.0", "a.deb", "a.tar.gz")
	for _, bill := range []string{"a.deb.spdx.json", "a.tar.gz.spdx.json"} {
		if got := run(t, dir, "cat", bill); got != "program\n" {
			t.Errorf("%s: syft has seen %q, want the program", bill, got)
		}
	}
}

func TestReleaseNeedsTheSignatureOfTheChart(t *testing.T) {
	dir := t.TempDir()
	// All tools are stand-ins. Only the signature of the chart can fail.
	run(t, dir, "sh", "-ec", `
		mkdir -p bin/dist tools
		echo signed >bin/dist/SHA256SUMS.sigstore.json
		tool() { printf '#!/bin/sh\n%s\n' "$2" >tools/$1; chmod +x tools/$1; }
		digest=sha256:$(printf %064d 0)
		tool docker "echo '\"containerimage.digest\": $digest' >bin/pushed/image.json"
		tool helm "echo Digest: $digest"
		tool cosign 'case "$*" in */charts/*) test -e sigstore-is-up ;; esac'
		tool gh 'touch released'
		ln -s "$0/packaging/rules.mk" .
		printf 'GO = true\ninclude rules.mk\n' >Makefile
		mkdir packaging
		ln -s ../tools/helm packaging/check-go`, repository(t))
	const publish = `PATH=$PWD/tools:$PATH make publish REGISTRY=example.test VERSION=v1.2.0 DOCKER=docker`
	for attempt := range 2 {
		if got := run(t, dir, "sh", "-c", publish+` >&2; test ! -e released || echo released`); got != "" {
			t.Fatalf("attempt %d has created the release without the chart's signature", attempt+1)
		}
	}
	run(t, dir, "sh", "-ec", "touch sigstore-is-up; "+publish+"; test -e released; test -s bin/pushed/chart")
}

func TestReleaseIsCheckedWithTheGoThatBuildsIt(t *testing.T) {
	var versions []string
	for _, file := range []string{"../Dockerfile", "../.github/workflows/release.yaml"} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range regexp.MustCompile(`(?:GO_VERSION=|go-version: ")([0-9.]+)`).FindAllSubmatch(text, -1) {
			versions = append(versions, string(match[1]))
		}
	}
	if len(versions) != 3 || slices.Min(versions) != slices.Max(versions) {
		t.Errorf("got the versions %q, want the same for the image, the checks and the archives", versions)
	}
}

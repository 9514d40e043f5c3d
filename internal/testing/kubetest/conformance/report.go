//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

const (
	httpProfile = "GATEWAY-HTTP"
	grpcProfile = "GATEWAY-GRPC"
	// minExtended is the number of extended tests of httpProfile that must pass.
	minExtended = 40

	beginMark = `<!-- conformance: begin. Written by "make conformance-kubernetes UPDATE=1"; do not edit. -->`
	endMark   = `<!-- conformance: end -->`
)

// report is the part of the suite's ConformanceReport that we use.
type report struct {
	Version  string `yaml:"gatewayAPIVersion"`
	Channel  string `yaml:"gatewayAPIChannel"`
	Profiles []profile
}

type profile struct {
	Name           string
	Core, Extended results
}

// results omits the tests of unsupported features.
type results struct {
	Statistics struct {
		Passed  int `yaml:"Passed"`
		Failed  int `yaml:"Failed"`
		Skipped int `yaml:"Skipped"`
	}
	Failed      []string `yaml:"failedTests"`
	Skipped     []string `yaml:"skippedTests"`
	Supported   []string `yaml:"supportedFeatures"`
	Unsupported []string `yaml:"unsupportedFeatures"`
}

// judge prints the report, and updates the manual only if the run passes.
func judge(t *testing.T, file string) {
	data, err := os.ReadFile(file)
	must(t, err)
	var r report
	must(t, yaml.Unmarshal(data, &r))
	fmt.Print(r.markdown())
	must(t, r.check())
	if *update == "" || t.Failed() {
		return
	}
	page, err := os.ReadFile(*update)
	must(t, err)
	before, rest, _ := strings.Cut(string(page), beginMark)
	_, after, found := strings.Cut(rest, endMark)
	if !found {
		t.Fatalf("%s lacks the lines %s and %s", *update, beginMark, endMark)
	}
	must(t, os.WriteFile(*update, []byte(before+beginMark+"\n\n"+r.markdown()+"\n"+endMark+after), 0o644))
}

// profile returns no results for a profile that is missing.
func (r report) profile(name string) profile {
	if i := slices.IndexFunc(r.Profiles, func(p profile) bool { return p.Name == name }); i >= 0 {
		return r.Profiles[i]
	}
	return profile{Name: name}
}

func (r report) check() (err error) {
	for _, name := range []string{httpProfile, grpcProfile} {
		if core := r.profile(name).Core; core.Statistics.Passed == 0 || core.Statistics.Passed < core.total() {
			err = errors.Join(err, fmt.Errorf("%s: %s core tests pass, want all", name, core))
		}
	}
	if passed := r.profile(httpProfile).Extended.Statistics.Passed; passed < minExtended {
		err = errors.Join(err, fmt.Errorf("%s: %d extended tests pass, want at least %d", httpProfile, passed, minExtended))
	}
	return err
}

func (r results) total() int { return r.Statistics.Passed + r.Statistics.Failed + r.Statistics.Skipped }

func (r results) String() string { return fmt.Sprint(r.Statistics.Passed, " of ", r.total()) }

func (r report) markdown() string {
	text := fmt.Sprintf("Gateway API %s, %s channel, with `agent %s`.\n", r.Version, r.Channel, strings.Join(agentArgs(), " "))
	text += "The suite runs an extended test only if its features are supported.\n\n"
	text += "| profile | core tests passed | extended tests passed |\n|---|---|---|\n"
	var supported, unsupported, failed []string
	for _, p := range []profile{r.profile(httpProfile), r.profile(grpcProfile)} {
		text += fmt.Sprintf("| %s | %s | %s |\n", p.Name, p.Core, p.Extended)
		supported, unsupported = append(supported, p.Extended.Supported...), append(unsupported, p.Extended.Unsupported...)
		failed = slices.Concat(failed, p.Core.Failed, p.Core.Skipped, p.Extended.Failed, p.Extended.Skipped)
	}
	return text + list("Supported extended features", supported) + list("Unsupported extended features", unsupported) + list("Failed or skipped tests", failed)
}

func list(title string, names []string) string {
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	return "\n" + title + ": `" + strings.Join(slices.Compact(names), "`, `") + "`.\n"
}

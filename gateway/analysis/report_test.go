package analysis

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
)

func TestReferenceHasEveryRule(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/findings.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range rules {
		if row := fmt.Sprintf("| `%s` | %s |", r.code, r.severity); !strings.Contains(string(page), row) {
			t.Errorf("the reference lacks %s", row)
		}
	}
}

func TestTokensSeeWarningsWithoutOtherKeys(t *testing.T) {
	report := rule{code: "c", severity: finding.Warning}.report([]effect{
		{Fault: spec.Fault{Key: "own/a", Problem: "whole"}},
		{Fault: spec.Fault{Key: "own/b", Value: "foreign", Problem: "opens foreign"}, others: []string{"foreign"}, remedy: "close foreign"},
		{Fault: spec.Fault{Key: "foreign", File: "foreign.yaml", Problem: "opens own/c"}, others: []string{"own/c"}},
		{Fault: spec.Fault{Key: "foreign", Problem: "alone"}},
	}).Visible(func(key string) bool { return strings.HasPrefix(key, "own/") })
	if len(report) != 3 || report[0].Text != "whole" || report[2].Severity != finding.Warning || strings.Contains(fmt.Sprint(report), "foreign") {
		t.Errorf("got %v", report)
	}
}

func TestLimitsHideNoWarning(t *testing.T) {
	var faults []spec.Fault
	for i := range MaxFindings + 1 {
		faults = append(faults, spec.Fault{Key: "k", Problem: fmt.Sprint(i)})
	}
	mixed := append(Of(RequestsTaken, faults[1:]...), Of(RestrictionEnded, faults[0])...)
	if mixed.Findings()[0].Code != RestrictionEnded || mixed.Notices()[0] != faults[0] {
		t.Error("the warning is not the first finding")
	}
	if found := Of(RestrictionEnded, faults...).Findings(); len(found) != MaxFindings || found[MaxFindings-1].Code != NotReviewed {
		t.Errorf("got %d findings, and the last is %v", len(found), found[len(found)-1])
	}
}

package analysis

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/xslices"
)

const (
	// MaxFindings limits the findings in a response, and maxNotices its lines.
	MaxFindings = 1000
	maxNotices  = 20
	// maxEqual is the number of equal findings that still get a line each.
	maxEqual = 3
)

// Report has the findings of a review.
type Report []Result

// Result is a finding about one key, in two forms: the Finding for programs, and the Notice that commands print.
type Result struct {
	finding.Finding
	Notice spec.Fault
}

// Of returns the report for faults that the caller has found. code must be a constant of this package.
func Of(code string, faults ...spec.Fault) Report {
	i := slices.IndexFunc(rules, func(r rule) bool { return r.code == code })
	return rules[i].report(effectsOf(faults))
}

// report converts what a rule has found into results with the rule's code, severity and remedy.
func (r rule) report(found []effect) (report Report) {
	for _, e := range found {
		f := finding.Finding{Code: cmp.Or(e.code, r.code), Severity: cmp.Or(e.severity, r.severity), Keys: append([]string{e.Key}, e.others...)}
		f.Remedy, f.Opens = e.remedy, e.opens
		if e.code == "" {
			f.Remedy = cmp.Or(e.remedy, r.remedy)
		}
		report = append(report, NewResult(f, e.Fault))
	}
	return report
}

// withoutRepeated removes each strict finding whose key already has a warning about the same problem, so that one --accept is
// enough.
func (r Report) withoutRepeated() Report {
	warned := map[[2]string]bool{}
	for _, f := range r {
		switch {
		case OpensAccess(f.Finding):
			warned[[2]string{demandsReduced, f.Keys[0]}] = true
		case f.Code == requirementRefuses:
			warned[[2]string{requestsUnserved, f.Keys[0]}] = true
		}
	}
	return slices.DeleteFunc(r, func(f Result) bool { return warned[[2]string{f.Code, f.Keys[0]}] })
}

// NewResult returns the Result for f and its notice. It sets the text of f from the notice, and appends the remedy of f to the
// notice.
func NewResult(f finding.Finding, notice spec.Fault) Result {
	f.Text = spec.Fault{Field: notice.Field, Value: notice.Value, Problem: notice.Problem}.Error()
	if f.Remedy != "" {
		notice.Problem += "; " + f.Remedy
	}
	return Result{f, notice}
}

// Visible returns the findings that a token may see if it is limited to the keys for which owns returns true. Findings about
// other keys are left out. If a finding names both kinds of keys, the other keys are removed, and its text is replaced by a
// general one.
func (r Report) Visible(owns func(key string) bool) (visible Report) {
	for _, f := range r {
		own := xslices.Without(f.Keys, func(key string) bool { return key != "" && !owns(key) })
		switch len(own) {
		case len(f.Keys):
			visible = append(visible, f)
		case 0:
		default:
			hidden := finding.Finding{Code: f.Code, Severity: f.Severity, Keys: own, Remedy: "a token without prefixes shows the details"}
			problem := "has the finding " + f.Code + " together with a key of another owner"
			if f.Severity == finding.Critical && f.Code != guardConflict && f.Code != tenantShared {
				problem = "the change lets requests reach a protected backend without its restrictions, together with a key of another owner"
			}
			if f.Code == requirementRefuses && own[0] == f.Keys[0] { // the 403 tells as much, but not which demand has failed
				problem = "its requests always receive 403, because they can't meet a requirement of another owner"
			}
			visible = append(visible, NewResult(hidden, spec.Fault{Key: own[0], Problem: problem}))
		}
	}
	return visible
}

// split divides the results by severity, and removes duplicates. warnings has the critical findings, and then the warnings.
// others has the strict findings, and then the rest.
func (r Report) split() (warnings, others Report) {
	var critical, strict Report
	seen := map[spec.Fault]bool{}
	for _, f := range r {
		switch {
		case seen[f.Notice]:
		case f.Severity == finding.Critical:
			critical = append(critical, f)
		case IsStrict(f.Code):
			strict = append(strict, f)
		case f.Severity == finding.Info:
			others = append(others, f)
		default:
			warnings = append(warnings, f)
		}
		seen[f.Notice] = true
	}
	return append(critical, warnings...), append(strict, others...)
}

// Findings returns up to MaxFindings, the warnings first. If it leaves out warnings, the last one says so.
func (r Report) Findings() (found []finding.Finding) {
	warnings, others := r.split()
	if len(warnings) > MaxFindings {
		warnings = append(warnings[:MaxFindings-1], Of(NotReviewed, spec.Fault{Problem: "there are too many warnings to list: make the change in several steps"})...)
	}
	for _, f := range append(warnings, others...) {
		found = append(found, f.Finding)
	}
	return xslices.First(found, MaxFindings)
}

// Notices returns the lines to print, the warnings first. Many findings that differ only in key and value share a line.
func (r Report) Notices() (notices spec.Faults) {
	var texts []string
	equal := map[string]spec.Faults{}
	for _, f := range slices.Concat(r.split()) {
		text := f.Notice.Field + f.Notice.Problem
		if len(f.Keys) > 1 { // one route may do the same to forty others
			text = strings.Replace(text, strconv.Quote(path.Base(f.Keys[1])), "", 1)
		}
		if equal[text] == nil {
			texts = append(texts, text)
		}
		equal[text] = append(equal[text], f.Notice)
	}
	for _, text := range texts {
		lines := equal[text]
		if n := len(lines); n > maxEqual {
			lines[0].Problem += fmt.Sprintf(" (%d findings like this, the last in %s)", n, lines[n-1].Key)
			lines = lines[:1]
		}
		notices = append(notices, lines...)
	}
	if more := len(notices) - maxNotices; more > 0 {
		return append(notices[:maxNotices], spec.Fault{Problem: fmt.Sprintf("%d or more further findings", more)})
	}
	return notices
}

// Faults returns the notices of all findings, in the order of their keys.
func (r Report) Faults() (faults spec.Faults) {
	for _, f := range slices.Concat(r.split()) {
		faults = append(faults, f.Notice)
	}
	plan.SortFaults(faults)
	return faults
}

// Package reporttest records what a source reports, for tests.
package reporttest

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"grapevine/gateway/discovery"
	"grapevine/internal/testing/testutil"
)

// Watch has the reports of one watch as text. An error begins with "error: ". A list has the form
// "[ID ADDRESS WEIGHT STATUS REGION VERSION, ...]", and is followed by " skipped: " and its entry errors, if any.
type Watch struct {
	Stop func()
	t    testing.TB

	mu      sync.Mutex // guards the fields below
	reports []string
	awaited int // the number of reports that Await has passed
}

// Start watches target until the end of the test.
func Start[T comparable](t testing.TB, source discovery.Source[T], target T) *Watch {
	w := &Watch{t: t}
	w.Stop = source.Watch(target, w.record)
	t.Cleanup(func() {
		w.Stop()
		if t.Failed() {
			t.Logf("reports for %v:\n%s", target, strings.Join(slices.Compact(w.All()), "\n"))
		}
	})
	return w
}

func (w *Watch) record(list []discovery.Instance, err error) {
	var items []string
	for _, i := range list {
		status := []string{"healthy", "degraded", "draining", "unhealthy"}[i.Status]
		if i.Priority > 0 {
			status += fmt.Sprint("@", i.Priority)
		}
		item := fmt.Sprintln(i.ID, net.JoinHostPort(i.Host, fmt.Sprint(i.Port)), i.Weight, status, i.Region, i.Version)
		items = append(items, strings.TrimSpace(item))
	}
	text := "[" + strings.Join(items, ", ") + "]"
	if _, valid := errors.AsType[discovery.EntryErrors](err); valid {
		text += " skipped: " + err.Error()
	} else if err != nil {
		text = "error: " + err.Error()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reports = append(w.reports, text)
}

// All returns the reports so far.
func (w *Watch) All() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.reports)
}

// Next waits for the report after the last one that Next or Await has returned.
func (w *Watch) Next() string {
	w.t.Helper()
	return w.Await("")
}

// Await is like Next, but skips reports until one contains part.
func (w *Watch) Await(part string) (report string) {
	w.t.Helper()
	testutil.Eventually(w.t, "a report with "+part, func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		for w.awaited < len(w.reports) {
			report = w.reports[w.awaited]
			w.awaited++
			if strings.Contains(report, part) {
				return true
			}
		}
		return false
	})
	return report
}

// NeverEmpty fails the test if an empty list has been reported.
func (w *Watch) NeverEmpty() {
	w.t.Helper()
	if slices.ContainsFunc(w.All(), func(report string) bool { return strings.HasPrefix(report, "[]") }) {
		w.t.Error("an empty list was reported")
	}
}

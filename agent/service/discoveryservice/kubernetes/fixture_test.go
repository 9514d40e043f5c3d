package kubernetes

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"grapevine/agent/kubernetes/kube"
	"grapevine/gateway/discovery"
	"grapevine/internal/testing/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func open(t testing.TB, kubeconfig string) *Source {
	t.Helper()
	client, err := kube.Load(kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	source := New(client)
	t.Cleanup(source.Close)
	return source
}

// describe formats a report as one line.
func describe(list []discovery.Instance, err error) string {
	_, valid := errors.AsType[discovery.EntryErrors](err)
	if err != nil && !valid {
		return "error: " + err.Error()
	}
	var parts []string
	for _, i := range list {
		status := []string{"", "degraded", "draining", "unhealthy"}[i.Status]
		words := []string{i.ID, net.JoinHostPort(i.Host, fmt.Sprint(i.Port)), i.Scheme, i.Region, status}
		parts = append(parts, strings.Join(slices.DeleteFunc(words, func(w string) bool { return w == "" }), " "))
	}
	if valid {
		parts = append(parts, "skipped: "+err.Error())
	}
	return strings.Join(parts, "; ")
}

// reports records those of one target.
type reports struct {
	t    *testing.T
	log  testutil.Log
	stop func()
}

func watch(t *testing.T, source *Source, target Target) *reports {
	r := &reports{t: t}
	r.stop = source.Watch(target, func(list []discovery.Instance, err error) { fmt.Fprintln(&r.log, describe(list, err)) })
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("reports of %v:\n%s", target, &r.log)
		}
	})
	return r
}

func (r *reports) all() []string {
	lines := strings.Split(r.log.String(), "\n")
	return lines[:len(lines)-1]
}

// await waits until want is the latest report.
func (r *reports) await(want string) {
	r.t.Helper()
	testutil.Eventually(r.t, fmt.Sprintf("the list %q", want), func() bool {
		all := r.all()
		return len(all) > 0 && all[len(all)-1] == want
	})
}

func (r *reports) awaitError(parts ...string) {
	r.t.Helper()
	testutil.Eventually(r.t, fmt.Sprintf("an error with %q", parts), func() bool { return len(r.log.Lines(append(parts, "error: ")...)) > 0 })
}

func (r *reports) awaitSkipped(parts ...string) {
	r.t.Helper()
	testutil.Eventually(r.t, fmt.Sprintf("skipped entries with %q", parts), func() bool { return len(r.log.Lines(append(parts, "skipped: ")...)) > 0 })
}

// wantOnly checks the lists that follow the first skip reports.
func (r *reports) wantOnly(skip int, lists ...string) {
	r.t.Helper()
	for _, got := range r.all()[skip:] {
		if !strings.HasPrefix(got, "error: ") && !slices.Contains(lists, got) {
			r.t.Errorf("got the list %q, want one of %q", got, lists)
		}
	}
}

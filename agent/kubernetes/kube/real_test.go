//go:build linux

package kube

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/internal/testing/kubetest"
	"grapevine/internal/testing/testutil"
)

func TestRealAPIServer(t *testing.T) {
	testutil.Slow(t)
	server := kubetest.Start(t)
	c := load(t, server.Kubeconfig)
	const path = "/api/v1/namespaces/default/secrets"
	do := func(want int, method, path string, in, out any) {
		t.Helper()
		if err := c.Do(t.Context(), method, path, in, out); StatusCode(err) != want || want == 0 && err != nil {
			t.Fatalf("got %v, want the code %d", err, want)
		}
	}
	named := func(name string) map[string]any { return map[string]any{"metadata": map[string]any{"name": name}} }

	var stored map[string]any
	do(404, "GET", path+"/a", nil, nil)
	do(0, "POST", path, named("a"), nil)
	do(409, "POST", path, named("a"), nil)
	do(0, "GET", path+"/a", nil, &stored)
	stored["stringData"] = map[string]string{"key": "value"}
	do(0, "PUT", path+"/a", stored, nil)
	do(409, "PUT", path+"/a", stored, nil)

	for i := range pageSize {
		do(0, "POST", path, named(fmt.Sprint("s", i)), nil)
	}
	var r recorder
	f := follower[thing]{client: c, what: Collection{APIVersion: "v1", Resource: "secrets", Namespace: "default"}, store: &r}
	if err := f.list(t.Context()); err != nil || len(r.calls) != pageSize+1 {
		t.Fatalf("got %d objects and %v, want %d", len(r.calls), err, pageSize+1)
	}

	// A new process doesn't have the changes from before its start, and responds with 410.
	server.Delete("{apiVersion: v1, kind: Secret, metadata: {name: a}}")
	server.Restart()
	r.calls = nil
	testutil.Eventually(t, "the watch to expire", func() bool { return f.watch(t.Context(), false) == nil })
	if f.version != "" || len(r.calls) > 0 {
		t.Errorf("got the version %q and the calls %q, want a new list", f.version, strings.Join(r.calls, " "))
	}
}

package api_test

import (
	"slices"
	"testing"
)

func TestWriteIsRefusedWithoutTheDefaultVersion(t *testing.T) {
	const (
		shop    = "PATCH clusters/shop "
		one     = "destinations.one.address=http://127.0.0.1:9001,destinations.one.version=v1"
		two     = "destinations.two.address=http://127.0.0.1:9002,destinations.two.version=v2"
		missing = "version_missing:gateway/clusters/shop"
	)
	n := startNode(t)
	n.mustChange("PUT clusters/shop versions.default=v1", shop+one+","+two)
	for _, change := range []string{"versions.default=v3", "destinations.one=null", "destinations.one.status=draining", "destinations.one.weight=0"} {
		if got := refusedNames(t, n.change(shop+change, "")); !slices.Equal(got, []string{missing}) {
			t.Errorf("%s: refused for %q, want %s", change, got, missing)
		}
	}
	if r := n.change(shop+"versions.default=v3", missing); r.status != 200 {
		t.Fatalf("an accepted write: %d %s", r.status, r.body)
	}
	n.mustChange(shop+"destinations.two.weight=2", shop+"versions.default=v2")

	rollback := n.change("POST rollback?to=3 {}", "")
	if rollback.status != 200 {
		t.Fatalf("a rollback: %d %s", rollback.status, rollback.body)
	}
	wantText(t, rollback, "no running instance has this version")
}

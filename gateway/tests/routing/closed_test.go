package routing_test

import (
	"fmt"
	"testing"

	"grapevine/gateway/gatewaytest"
)

func TestClosedRoutesKeepTheirReason(t *testing.T) {
	f := gatewaytest.Start(t, "")
	put := func(id, owner, reason string) {
		f.Put("gateway/routes/"+id, fmt.Sprintf(`{"managedBy":%q,"description":"%s","labels":{"closed":"true"},"path":"/%s","respond":{"status":503}}`, owner, reason, id))
	}
	put("a1", "Ingress a/b", "an earlier reason")
	put("a1", "Ingress a/b", `no Secret\u001b[2J\n`)
	put("a2", "Ingress a/b", "the same resource")
	put("a3", "", "an operator's label")
	for i := range 22 {
		put(fmt.Sprint("b", i), fmt.Sprint("Ingress b/", i), "")
	}
	const want = `no Secret\x1b[2J\n`
	if e := f.Explain("/a1"); e.Closed != want || e.Status != 503 {
		t.Errorf("explain has %d %q, want %q", e.Status, e.Closed, want)
	}
	if e := f.Explain("/a3"); e.Closed != "" {
		t.Errorf("an operator's route is closed: %q", e.Closed)
	}
	if first, more := f.Gateway.Table().Closed(); len(first) != 20 || more != 3 || first[0].Reason != want || first[1].ManagedBy != "Ingress b/0" {
		t.Errorf("got %+v and %d more", first, more)
	}
}

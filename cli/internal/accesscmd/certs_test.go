package accesscmd

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"grapevine/agent/api"
	"grapevine/cli/internal/command"
)

func TestShareCertificates(t *testing.T) {
	shop := api.ClientCertificate{Name: "shop", Source: "gateway/certs/shop", Fingerprint: "1"}
	renewed := api.ClientCertificate{Name: "main", Source: "/etc/main.pem", Fingerprint: "3"}
	old := api.ClientCertificate{Name: "main", Source: "/etc/main.pem", Fingerprint: "2"}
	answer := func(node string, certificates ...api.ClientCertificate) nodeCertificates {
		return nodeCertificates{command.NodeResponse{Node: node}, api.ClientCertificateList{Certificates: certificates}}
	}
	got := shareCertificates([]nodeCertificates{answer("a", shop, old), answer("b", shop, renewed), answer("c", shop, renewed)})
	want := []sharedCertificate{{old, []string{"a"}}, {renewed, []string{"b", "c"}}, {shop, []string{"a", "b", "c"}}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestExpiry(t *testing.T) {
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, test := range []struct {
		at   time.Time
		want string
	}{
		{now.Add(49 * time.Hour), "2027-01-03, in 2d01h"},
		{now.Add(-time.Hour), "expired 1h00m ago"},
	} {
		if got := expiry(test.at, now); got != test.want {
			t.Errorf("got %q, want %q", got, test.want)
		}
	}
}

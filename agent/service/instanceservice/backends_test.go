package instanceservice

import (
	"slices"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

func TestBackendNoticesHideOtherOwnersAndNameUnsureGateways(t *testing.T) {
	refusing := []gateway.HostBackend{{Address: "http://a", Cluster: "shop"}, {Address: "http://b", Cluster: "secret"}}
	all := Reports{Silent: []string{"silent"}, Gateways: []GatewayReport{
		{Name: "one", Tried: &gateway.TriedBackends{Refusing: refusing}},
		{Name: "two", Tried: &gateway.TriedBackends{Refusing: refusing[:1], Partial: true}},
		{Name: "fine", Tried: &gateway.TriedBackends{}},
	}}
	notices := all.backendNotices(func(cluster string) bool { return cluster == "shop" })
	want := []string{
		"gateway/maintenance these backends don't accept connections from one: those of another owner's cluster",
		"gateway/maintenance/shop these backends don't accept connections from one, two: http://a",
		" could not check that all backends accept connections from silent, two",
	}
	if got := xslices.Map(notices, func(f spec.Fault) string { return f.Key + " " + f.Problem }); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

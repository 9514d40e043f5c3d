package requirement

import (
	"testing"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

func TestOriginOfAKubernetesService(t *testing.T) {
	c := &plan.Cluster{Policy: &spec.Cluster{
		Meta:     spec.Meta{Labels: map[string]string{ServicePortLabel: "9091"}},
		Discover: &spec.Discover{Kubernetes: &spec.KubernetesService{Namespace: "auth", Service: "login", Port: "web"}},
	}}
	for host, want := range map[string]string{
		"login.auth.svc:9091":               "http://login.auth.svc:9091",
		"login.auth.svc.cluster.local:9091": "http://login.auth.svc.cluster.local:9091",
		"login.auth.svc":                    "",
		"login.auth.svc:19091":              "",
		"login.team.svc:9091":               "",
		"other.auth.svc:9091":               "",
		"{host}":                            "",
	} {
		if got := originOf(c, host); got != want {
			t.Errorf("with the Host %s: got %q, want %q", host, got, want)
		}
	}
}

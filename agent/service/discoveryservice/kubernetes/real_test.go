//go:build linux

package kubernetes

import (
	"fmt"
	"net"
	"os"
	"testing"

	"grapevine/internal/testing/kubetest"
	"grapevine/internal/testing/testutil"
)

// role has the documented rule, for one service account.
func role(account, verbs string) string {
	return fmt.Sprintf(`
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: discovery}
rules: [{apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [%s]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: discovery}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: discovery}
subjects: [{kind: ServiceAccount, namespace: default, name: %s}]
`, verbs, account)
}

func TestRealAPIServer(t *testing.T) {
	testutil.Slow(t)
	if !kubetest.InNamespace(t) {
		return
	}
	server := kubetest.Start(t)
	set := func(name string, endpoints ...kubetest.Endpoint) {
		t.Helper()
		server.SetEndpointSlice(kubetest.EndpointSlice{Name: name, Service: "web", Ports: []kubetest.Port{{Name: "http", Port: 8080}}, Endpoints: endpoints})
	}
	set("v4", kubetest.Endpoint{Address: "192.0.2.10", Pod: "a", Zone: "east"})
	set("v6", kubetest.Endpoint{Address: "2001:db8::10", Pod: "a", Zone: "east"}, kubetest.Endpoint{Address: "2001:db8::11", Pod: "b"})
	kubeconfig := server.KubeconfigFor("unknown")
	rotate := func(account string) {
		t.Helper()
		if err := os.WriteFile(kubeconfig+".token", []byte(server.Token("default", account)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	source := open(t, kubeconfig)
	web := watch(t, source, Target{"default", "web", "http"})
	web.awaitError("401 Unauthorized")

	rotate("first")
	web.awaitError("cannot list", `bind a Role in namespace "default" with the rule {apiGroups: ["discovery.k8s.io"], resources: ["endpointslices"], verbs: [list, watch]}`)
	server.Apply(role("first", "list"))
	web.awaitError("cannot watch")
	server.Apply(role("first", "list, watch"))
	web.await("a 192.0.2.10:8080 east; b [2001:db8::11]:8080")
	watch(t, source, Target{"default", "missing", ""}).await("")
	watch(t, source, Target{"default", "web", "80"}).awaitSkipped(`only "http" (8080)`)
	wantReachable(t, "192.0.2.10:8080", "[2001:db8::11]:8080")

	set("more", kubetest.Endpoint{Address: "192.0.2.12", Pod: "c", Terminating: true})
	web.await("a 192.0.2.10:8080 east; b [2001:db8::11]:8080; c 192.0.2.12:8080 draining")
	server.DeleteEndpointSlice("default", "v6")
	const kept = "a 192.0.2.10:8080 east; c 192.0.2.12:8080 draining"
	web.await(kept)

	rotate("second")
	server.Apply(role("second", "list, watch"))
	before := len(web.all())
	server.Stop()
	web.awaitError("connection refused")
	server.Restart()
	web.await(kept)
	set("more")
	web.await("a 192.0.2.10:8080 east")
	web.wantOnly(before, kept, "a 192.0.2.10:8080 east")
}

func wantReachable(t *testing.T, addresses ...string) {
	t.Helper()
	for _, address := range addresses {
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		conn, err := net.Dial("tcp", address)
		l.Close()
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
	}
}

//go:build !portable

package main

import (
	"bytes"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/kubetest"
	"grapevine/internal/testing/testutil"
)

func ingressTo(name, path, service string) string {
	return fmt.Sprintf(`
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: %s, annotations: {owner: team}}
spec:
  ingressClassName: grapevine
  rules:
    - http: {paths: [{path: %s, pathType: Prefix, backend: {service: {name: %s, port: {number: 80}}}}]}
`, name, path, service)
}

const secureIngress = `
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata: {name: grapevine}
spec: {controller: grapevine.example/gateway}
---
apiVersion: v1
kind: Secret
metadata: {name: shop}
type: kubernetes.io/tls
data: {tls.crt: %s, tls.key: %s}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: secure, annotations: {nginx.ingress.kubernetes.io/no-such-thing: "1"}}
spec:
  ingressClassName: grapevine
  tls: [{hosts: [shop.test], secretName: shop}]
  rules:
    - host: shop.test
      http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web-0, port: {number: 80}}}}]}
`

// The first node is the leader, and has neither the controller nor credentials.
// GRAPEVINE_LONG raises the request rate.
func TestIngressController(t *testing.T) {
	testutil.Slow(t)
	t.Setenv("GRAPEVINE_PROGRAMS", binaries(t)) // the namespace has no network to build them with
	if !kubetest.InNamespace(t) {
		return
	}
	server := kubetest.Start(t)
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	server.Kubectl("", "create", "clusterrolebinding", "gateway", "--clusterrole=cluster-admin", "--serviceaccount=default:gateway")
	token := server.Token("default", "gateway")
	configs := []string{"", server.KubeconfigFor(token), server.KubeconfigFor(token)}
	start := func(i int, dir string, flags ...string) *clusterNode {
		if t.Setenv("KUBECONFIG", configs[i]); i > 0 {
			flags = append(flags, "--kubernetes-controller", "--kubernetes-publish", "gateway.test")
		}
		return startNode(t, fmt.Sprint("node-", i+1), dir, append(flags, "--gossip", fmt.Sprint("127.0.0.1:", 7001+i), "--https", fmt.Sprint("127.0.0.1:", 8441+i))...)
	}
	nodes := []*clusterNode{start(0, t.TempDir())}
	for i := 1; i < 3; i++ {
		nodes = append(nodes, start(i, t.TempDir(), "--join", nodes[0].token("voter")))
	}
	nodes[0].await("all voters", func(s clusterStatus) bool { return s.Voters == 3 })
	const services = 6
	for i := range services {
		name, address := fmt.Sprint("web-", i), fmt.Sprint("192.0.2.", i+1)
		startPod(t, name, fmt.Sprint(address, ":", podPort))
		if _, _, err := server.Request("POST", "/api/v1/namespaces/default/services", map[string]any{
			"metadata": map[string]any{"name": name}, "spec": map[string]any{"ports": []any{map[string]any{"name": "http", "port": 80}}},
		}); err != nil {
			t.Fatal(err)
		}
		server.SetEndpointSlice(kubetest.EndpointSlice{Service: name, Ports: []kubetest.Port{{Name: "http", Port: podPort}}, Endpoints: []kubetest.Endpoint{{Pod: name, Address: address}}})
	}
	awaitServed := func(nodes []*clusterNode, path, want string) {
		t.Helper()
		for _, n := range nodes {
			testutil.Eventually(t, n.name+" serves "+want, func() bool { body, _ := askOnce(n.proxy, path); return body == want })
		}
	}
	run := func(wantExit int, args ...string) string {
		t.Helper()
		exit, stdout, stderr := nodes[0].cli(args...)
		if exit != 0 != (wantExit != 0) {
			t.Fatalf("%q: exit %d: %s%s", args, exit, stdout, stderr)
		}
		return stdout + stderr
	}
	authority := certstest.NewAuthority(t, "test")
	pair, encode := authority.Issue(t, "shop.test"), base64.StdEncoding.EncodeToString
	wantCertificate := func() {
		t.Helper()
		testutil.Eventually(t, "the certificate", func() bool {
			conn, err := tls.Dial("tcp", "127.0.0.1:8441", &tls.Config{RootCAs: authority.Pool(), ServerName: "shop.test"})
			return err == nil && conn.Close() == nil
		})
	}
	server.Apply(fmt.Sprintf(secureIngress, encode(pair.CertPEM()), encode(pair.KeyPEM())) + "---" + ingressTo("warehouse", "/warehouse", "web-0") + "---" + ingressTo("old", "/old", "web-0"))
	awaitServed(nodes, "/warehouse/x", "web-0")
	awaitServed(nodes, "/old", "web-0")
	wantCertificate()
	testutil.Eventually(t, "the status and the event", func() bool {
		all := server.Kubectl("", "get", "ingress/warehouse", "-o", "yaml") + server.Kubectl("", "get", "events")
		return strings.Contains(all, "hostname: gateway.test") && strings.Contains(all, "owner: team") && strings.Contains(all, "no-such-thing")
	})
	dir := t.TempDir()
	run(0, "config", "set", "gateway/routes/own", "path=/own,respond.body=own")
	run(0, "snapshot", "save", filepath.Join(dir, "snapshot"))
	earlier := regexp.MustCompile(`"rev":"([0-9.]+)"`).FindStringSubmatch(nodes[0].must("GET", "/v1/routes", ""))[1]

	t.Log("the backend changes under load")
	load := startTraffic(t, nodes)
	for i := 1; i < services-1; i++ {
		server.Apply(ingressTo("warehouse", "/warehouse", fmt.Sprint("web-", i)))
		awaitServed(nodes, "/warehouse/x", fmt.Sprint("web-", i))
	}
	server.Delete(ingressTo("old", "/old", "web-0"))
	testutil.Eventually(t, "the route is gone", func() bool { return !strings.Contains(run(0, "routes", "list"), "default/old") })

	t.Log("operators leave the keys alone")
	id := regexp.MustCompile(`(\S+) .*Ingress default/warehouse`).FindStringSubmatch(run(0, "routes", "list"))[1]
	testutil.Contains(t, run(0, "routes", "explain", "/warehouse/x"), "Ingress default/warehouse")
	testutil.Contains(t, run(0, "config", "history"), "controller:kubernetes", "Ingress default/old")
	testutil.Contains(t, run(1, "config", "delete", "gateway/routes/"+id), "Ingress default/warehouse")
	run(0, "config", "export", "-f", filepath.Join(dir, "export"))
	testutil.Contains(t, run(0, "config", "apply", "--prune", "--yes", "-f", filepath.Join(dir, "export")), "nothing")
	testutil.Contains(t, run(0, "config", "rollback", "--yes", "--include", "all", earlier), "no differences")
	testutil.Contains(t, run(0, "snapshot", "restore", "--yes", "--include", "all", filepath.Join(dir, "snapshot")), "no differences")

	t.Log("the token of the controlling node is rejected")
	isActive := func(n *clusterNode) bool {
		return strings.Contains(n.must("GET", "/metrics", ""), "\ngrapevine_kubernetes_controller_active 1")
	}
	rejected := slices.IndexFunc(nodes, isActive)
	setToken := func(token string) {
		if err := os.WriteFile(configs[rejected]+".token", []byte(token), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	setToken("expired")
	active := 3 - rejected
	testutil.Eventually(t, "the other node works", func() bool { return isActive(nodes[active]) && !isActive(nodes[rejected]) })
	setToken(token)

	t.Log("the controlling node dies")
	load.leave(active)
	nodes[active].kill()
	living := without(nodes, nodes[active])
	last := fmt.Sprint("web-", services-1)
	server.Apply(ingressTo("warehouse", "/warehouse", last))
	awaitServed(living, "/warehouse/x", last)
	load.end()

	t.Log("all nodes restart while the API server is down")
	server.Stop()
	for _, n := range living {
		n.stop()
	}
	for i := range nodes {
		nodes[i] = start(i, nodes[i].dir)
	}
	nodes[0].awaitText("/v1/status", "the Kubernetes controller fails", "connection refused")
	nodes[0].awaitText("/v1/events", "controller.failed")
	awaitServed(nodes, "/warehouse/x", last)
	wantCertificate()
	secret := bytes.Split(pair.KeyPEM(), []byte("\n"))[2]
	for _, n := range nodes {
		_ = filepath.WalkDir(n.dir, func(path string, _ fs.DirEntry, _ error) error {
			if data, _ := os.ReadFile(path); bytes.Contains(data, secret) {
				t.Errorf("%s contains the private key", path)
			}
			return nil
		})
	}

	t.Log("the controller is switched off")
	testutil.Contains(t, run(1, "config", "delete", "--generated", "--yes"), "--kubernetes-controller")
	for i := 1; i < 3; i++ {
		nodes[i].stop()
		nodes[i] = startNode(t, nodes[i].name, nodes[i].dir, "--gossip", fmt.Sprint("127.0.0.1:", 7001+i))
	}
	testutil.Eventually(t, "the keys are deleted", func() bool { exit, _, _ := nodes[0].cli("config", "delete", "--generated", "--yes"); return exit == 0 })
	if keys := run(0, "config", "list", "gateway"); strings.Contains(keys, "k8s.") || !strings.Contains(keys, "routes/own") {
		t.Errorf("the keys are:\n%s", keys)
	}
}

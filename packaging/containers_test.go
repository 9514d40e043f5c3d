//go:build linux

package packaging

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"grapevine/agent/cluster/bootstrap/joinstore"
	"grapevine/agent/nodeauth"
	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/kubetest"
	"grapevine/internal/testing/testutil"
)

// The Compose file's services form a cluster, given nothing but empty volumes.
func TestCompose(t *testing.T) {
	testutil.Slow(t)
	testutil.UsesSources(t)
	if !inNamespace(t, "docker-compose") {
		return
	}
	project := decode[struct {
		Services map[string]struct {
			Environment map[string]string
			Volumes     []struct {
				Source, Target string
				ReadOnly       bool `json:"read_only"`
			}
		}
	}](t, run(t, "compose", "docker-compose", "config", "--format", "json"))
	volumes := map[string]string{}
	start := func(name, ip string) *container {
		c := &container{name: name, ip: ip, args: []string{"run"}, env: []string{"AGENT_ADVERTISE=" + ip}, mounts: map[string]string{"/data": t.TempDir()}}
		for name, value := range project.Services[name].Environment {
			c.env = append(c.env, name+"="+value)
		}
		for _, v := range project.Services[name].Volumes {
			testutil.Contains(t, dockerfile(t), "--chown=65532:65532 --chmod=700 /data "+v.Target+"\n") // or root would own the volume
			if volumes[v.Source] == "" {
				volumes[v.Source] = t.TempDir()
			}
			if c.mounts[v.Target] = volumes[v.Source]; v.ReadOnly {
				c.readOnly = append(c.readOnly, v.Target)
			}
		}
		c.start(t, "192.0.2.1 node-1\n192.0.2.2 node-2\n192.0.2.3 node-3\n")
		return c
	}
	for i := 1; i <= 3; i++ {
		start(fmt.Sprint("node-", i), fmt.Sprint("192.0.2.", i))
	}
	testutil.Eventually(t, "a token for edges", func() bool { _, err := os.Stat(volumes["edge-token"] + "/token"); return err == nil })
	start("edge", "192.0.2.4").awaitMembers(t, "edge:edge node-1:voter node-2:voter node-3:voter")
}

// One API server serves all steps, because it takes seconds to start.
func TestKubernetes(t *testing.T) {
	testutil.Slow(t)
	testutil.UsesSources(t)
	if !inNamespace(t, "helm") {
		return
	}
	k := installation{kubetest.Start(t), t, "grapevine"}
	k.Apply(gatewayClasses)
	for _, kind := range []string{"Gateway", "HTTPRoute"} {
		k.Apply(strings.NewReplacer("gatewayclasses", strings.ToLower(kind)+"s", "GatewayClass", kind, "Cluster", "Namespaced").Replace(gatewayClasses))
	}
	k.kubectl("wait", "--for=condition=established", "crd", "--all")
	k.checkChartEqualsKustomization("kubernetes")
	k.checkChartEqualsKustomization(withController(t), "--set", "controller.enabled=true", "--api-versions", "gateway.networking.k8s.io/v1")
	apply := []string{"apply", "-k", "kubernetes", "--validate=strict", "--warnings-as-errors"} // Pod Security only warns about templates
	k.kubectl(append(apply, "--server-side")...)

	voter := k.pod("statefulset/grapevine", "grapevine-0", "192.0.2.10")
	k.pod("statefulset/grapevine", "grapevine-1", "192.0.2.11")
	secret := k.secret("grapevine-bootstrap")["secret"]
	k.kubectl(append(apply, "--server-side")...)
	k.kubectl(apply...)
	k.pod("statefulset/grapevine", "grapevine-2", "192.0.2.12")
	edge := k.pod("deployment/grapevine-edge", "edge-a", "192.0.2.20")
	edge.awaitMembers(t, "edge-a:edge grapevine-0:voter grapevine-1:voter grapevine-2:voter")
	if got := k.secret("grapevine-bootstrap")["secret"]; len(secret) < 32 || got != secret {
		t.Errorf("the secret has changed from %q to %q", secret, got)
	}
	k.checkProbes(voter, edge)
	k.checkPermissions()
	k.checkDiscovery(voter, edge)
	k.checkRenewal(voter)
	installation{k.Server, t, "charted"}.checkHelm()
	installation{k.Server, t, "controlled"}.checkController()
	installation{k.Server, t, "default"}.checkSecrets()
}

// installation is a namespace of an API server.
type installation struct {
	*kubetest.Server
	t         *testing.T
	namespace string
}

func (k installation) kubectl(args ...string) string {
	k.t.Helper()
	return k.Kubectl("", append(args, "--namespace", k.namespace)...)
}

func (k installation) helm(args ...string) (string, error) {
	cmd := exec.Command("helm", append(args, "--namespace", k.namespace)...)
	cmd.Env = []string{"HOME=" + k.t.TempDir(), "KUBECONFIG=" + k.Kubeconfig}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (k installation) mustHelm(args ...string) string {
	k.t.Helper()
	out, err := k.helm(args...)
	if err != nil {
		k.t.Fatalf("helm %q: %v\n%s", args, err, out)
	}
	return out
}

func (k installation) secret(name string) map[string]string {
	k.t.Helper()
	_, text, err := k.Request("GET", "/api/v1/namespaces/"+k.namespace+"/secrets/"+name, nil)
	if err != nil {
		k.t.Fatal(err)
	}
	values := map[string]string{}
	for key, value := range decode[struct{ Data map[string][]byte }](k.t, string(text)).Data {
		values[key] = string(value)
	}
	return values
}

func (k installation) checkChartEqualsKustomization(dir string, values ...string) {
	objects := func(manifest string) map[string]any {
		all := map[string]any{}
		text := k.Kubectl(manifest, "create", "--dry-run=client", "--validate=false", "--namespace", k.namespace, "-o", "json", "-f", "-")
		for d := json.NewDecoder(strings.NewReader(text)); d.More(); {
			var object map[string]any
			if err := d.Decode(&object); err != nil {
				k.t.Fatal(err)
			}
			all[fmt.Sprint(object["kind"], "/", object["metadata"].(map[string]any)["name"])] = object
		}
		return all
	}
	plain, chart := objects(k.Kubectl("", "kustomize", dir)), objects(k.mustHelm(append([]string{"template", "grapevine", "./helm"}, values...)...))
	delete(plain, "Namespace/grapevine") // Helm creates it
	if diff := cmp.Diff(plain, chart); diff != "" || len(chart) == 0 {
		k.t.Errorf("the kustomization (-) and the chart (+) differ:\n%s", diff)
	}
}

type podSpec struct {
	ServiceAccountName           string
	AutomountServiceAccountToken *bool
	Containers                   []struct {
		Args []string
		Env  []struct {
			Name, Value string
			ValueFrom   struct{ FieldRef struct{ FieldPath string } }
		}
		VolumeMounts []struct{ Name, MountPath string }
	}
	Volumes []struct {
		Name   string
		Secret struct {
			SecretName string
			Items      []struct{ Key, Path string }
		}
	}
}

// pod does what a kubelet would do for a pod of a workload.
func (k installation) pod(workload, name, ip string) *container {
	t := k.t
	spec := decode[podSpec](t, k.kubectl("get", workload, "-o", "jsonpath={.spec.template.spec}"))
	host, port, _ := net.SplitHostPort(strings.TrimPrefix(k.URL, "https://"))
	c := &container{name: name, ip: ip, args: spec.Containers[0].Args, mounts: map[string]string{}}
	for i, arg := range c.args { // all containers share one network
		c.args[i] = strings.Replace(arg, "://:", "://"+ip+":", 1)
	}
	c.env = []string{"KUBERNETES_SERVICE_HOST=" + host, "KUBERNETES_SERVICE_PORT=" + port}
	fields := map[string]string{"metadata.name": name, "status.podIP": ip}
	for _, v := range spec.Containers[0].Env {
		c.env = append(c.env, v.Name+"="+v.Value+fields[v.ValueFrom.FieldRef.FieldPath])
	}
	for _, mount := range spec.Containers[0].VolumeMounts {
		c.mounts[mount.MountPath] = directory(t, k.filesOf(spec, mount.Name))
	}
	if automount := spec.AutomountServiceAccountToken; automount == nil || *automount {
		if strings.HasPrefix(name, "edge") {
			t.Error("edges get a token for the API server")
		}
		ca, _ := os.ReadFile(k.CAFile)
		c.mounts["/var/run/secrets/kubernetes.io/serviceaccount"] = directory(t, map[string]string{
			"token": k.Token(k.namespace, spec.ServiceAccountName), "ca.crt": string(ca), "namespace": k.namespace,
		})
	}
	c.start(t, "192.0.2.10 grapevine-0.grapevine-peers\n192.0.2.11 grapevine-1.grapevine-peers\n192.0.2.12 grapevine-2.grapevine-peers\n")
	return c
}

// filesOf returns the files of a volume. It waits for the keys of a Secret.
func (k installation) filesOf(spec podSpec, volume string) map[string]string {
	files := map[string]string{}
	for _, v := range spec.Volumes {
		for _, item := range v.Secret.Items {
			testutil.Eventually(k.t, "a value in "+v.Secret.SecretName, func() bool { return k.secret(v.Secret.SecretName)[item.Key] != "" })
			if v.Name == volume {
				files[item.Path] = k.secret(v.Secret.SecretName)[item.Key]
			}
		}
	}
	return files
}

// checkProbes asks the port of the probes, which the Service doesn't publish.
func (k installation) checkProbes(pods ...*container) {
	for _, pod := range pods {
		for _, path := range []string{"/health/live", "/health/ready"} {
			testutil.Eventually(k.t, pod.name+" to answer "+path, func() bool {
				response, err := http.Head("http://" + pod.ip + ":10254" + path)
				return err == nil && response.StatusCode == http.StatusOK
			})
		}
	}
}

// checkPermissions compares the voters' permissions with those of an account without roles.
func (k installation) checkPermissions() {
	rules := func(account string) (all []string) {
		for line := range strings.Lines(k.kubectl("auth", "can-i", "--list", "--as", "system:serviceaccount:"+k.namespace+":"+account)) {
			all = append(all, strings.Join(strings.Fields(line), " "))
		}
		return all
	}
	common := rules("default")
	got := slices.DeleteFunc(rules("grapevine"), func(rule string) bool { return slices.Contains(common, rule) })
	slices.Sort(got)
	want := []string{
		"endpointslices.discovery.k8s.io [] [] [list watch]",
		"secrets [] [grapevine-bootstrap] [get update]",
		"secrets [] [grapevine-edge-token] [get update]",
	}
	if !slices.Equal(got, want) {
		k.t.Errorf("the voters may do %q, want %q", got, want)
	}
}

// checkDiscovery lets the edge, which has no token for the API server, follow a Service in another namespace.
func (k installation) checkDiscovery(voter, edge *container) {
	for _, entry := range [][2]string{
		{"gateway/clusters/shop", "discover.kubernetes.namespace=default,discover.kubernetes.service=shop"},
		{"gateway/routes/shop", "path=/shop/{**rest},cluster=shop"},
	} {
		testutil.Eventually(k.t, entry[0]+" to be written", func() bool { _, err := voter.agent(k.t, "config", "set", entry[0], entry[1]); return err == nil })
	}
	for _, ip := range []string{"192.0.2.100", "192.0.2.101"} {
		listener, err := net.Listen("tcp", ip+":80")
		if err != nil {
			k.t.Fatal(err)
		}
		backend := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Pod", ip) })}
		go backend.Serve(listener)
		defer backend.Close()
		k.SetEndpointSlice(kubetest.EndpointSlice{Service: "shop", Ports: []kubetest.Port{{Port: 80}}, Endpoints: []kubetest.Endpoint{{Address: ip}}})
		client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
		testutil.Eventually(k.t, "the edge to use "+ip, func() bool {
			response, err := client.Head("http://" + edge.ip + ":8080/shop/")
			return err == nil && response.Header.Get("Pod") == ip
		})
	}
	if status, _ := edge.agent(k.t, "status"); strings.Contains(status, "service account") {
		k.t.Errorf("the edge misses a service account:\n%s", status)
	}
}

// checkRenewal revokes the edges' token. A voter that starts checks it at once.
func (k installation) checkRenewal(voter *container) {
	old := k.secret("grapevine-edge-token")["token"]
	token, err := nodeauth.ParseToken(old)
	if err != nil || token.Role != nodeauth.Edge || time.Until(token.Expires) > 24*time.Hour {
		k.t.Fatalf("got a token for %q until %v, %v", token.Role, token.Expires, err)
	}
	testutil.Eventually(k.t, "the token to be revoked", func() bool {
		voter.agent(k.t, "token", "revoke", token.ID()) // the list shows the result
		list, err := voter.agent(k.t, "token", "list")
		return err == nil && !strings.Contains(list, token.ID())
	})
	k.pod("statefulset/grapevine", "grapevine-3", "192.0.2.13")
	testutil.Eventually(k.t, "a new token", func() bool { return k.secret("grapevine-edge-token")["token"] != old })
	k.pod("deployment/grapevine-edge", "edge-b", "192.0.2.21").awaitMembers(k.t,
		"edge-a:edge edge-b:edge grapevine-0:voter grapevine-1:voter grapevine-2:voter grapevine-3:learner")
}

// checkHelm installs the chart beside the other installation, and upgrades it with other values.
func (k installation) checkHelm() {
	k.mustHelm("lint", "--strict", "./helm")
	k.mustHelm("install", "grapevine", "./helm", "--create-namespace")
	k.pod("statefulset/grapevine", "grapevine-0", "192.0.2.30").stop()
	secret := k.secret("grapevine-bootstrap")["secret"]
	values := []string{"--set", "image=registry.example.com/other:2,edges.enabled=false,discovery.enabled=false,service.type=ClusterIP," +
		"voters.replicas=7,voters.env[0].name=AGENT_REGION,voters.env[0].value=eu,imagePullSecrets[0].name=registry"}
	k.mustHelm(append([]string{"upgrade", "grapevine", "./helm"}, values...)...)
	testutil.Contains(k.t, k.kubectl("get", "statefulset", "-o", "yaml"), "other:2", "replicas: 7", "value: eu", "name: registry")
	k.Kubectl(k.mustHelm(append([]string{"template", "grapevine", "./helm"}, values...)...), "apply", "--namespace", k.namespace, "-f", "-")
	if got := k.secret("grapevine-bootstrap")["secret"]; secret == "" || got != secret {
		k.t.Errorf("the secret has changed from %q to %q", secret, got)
	}
	k.mustHelm("upgrade", "grapevine", "./helm", "--values", "testdata/internal.yaml")
}

// gatewayClasses is enough of Gateway API to install a GatewayClass.
const gatewayClasses = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: gatewayclasses.gateway.networking.k8s.io, annotations: {api-approved.kubernetes.io: unapproved}}
spec:
  group: gateway.networking.k8s.io
  scope: Cluster
  names: {kind: GatewayClass, plural: gatewayclasses}
  versions:
    - {name: v1, served: true, storage: true, subresources: {status: {}}, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
`

// withController returns a copy of the kustomization with the optional lines for the controller.
func withController(t *testing.T) string {
	dir := t.TempDir()
	text, err := os.ReadFile("kubernetes/kustomization.yaml")
	text = []byte(strings.NewReplacer("# - gatewayclass", "- gatewayclass", "# components", "components").Replace(string(text)))
	if err = errors.Join(err, os.CopyFS(dir, os.DirFS("kubernetes")), os.WriteFile(dir+"/kustomization.yaml", text, 0o600)); err != nil {
		t.Fatal(err)
	}
	return dir
}

// checkController lets a voter of the chart write statuses, which needs the permission to list every kind.
func (k installation) checkController() {
	// The installation of checkHelm has a controller too.
	k.mustHelm("install", "grapevine", "./helm", "--create-namespace", "--set", "controller.enabled=true,discovery.enabled=false")
	k.kubectl("patch", "service/grapevine", "--subresource=status", "-p", `{"status":{"loadBalancer":{"ingress":[{"ip":"192.0.2.99"}]}}}`)
	k.kubectl("create", "ingress", "shop", "--class=grapevine", "--rule=/=missing:80")
	k.kubectl("patch", "statefulset/grapevine", "--type=json", "-p", `[{"op":"replace","path":"/spec/template/spec/containers/0/args",`+
		`"value":["run","--kubernetes-controller","--kubernetes-publish-service=grapevine","--https=192.0.2.40:8443"]}]`) // a cluster of its own
	voter := k.pod("statefulset/grapevine", "grapevine-0", "192.0.2.40")
	testutil.Eventually(k.t, "the statuses and an event", func() bool {
		got := k.kubectl("get", "ingress,gatewayclass,events", "-o", "yaml")
		return strings.Contains(got, "ip: 192.0.2.99") && strings.Contains(got, "type: Accepted") && strings.Contains(got, "component: grapevine")
	})
	k.checkGateway("192.0.2.40")
	k.checkExposure(voter)
}

// checkGateway sends requests to a Gateway on the chart's load balancer, beside the Ingress without a host.
func (k installation) checkGateway(node string) {
	pair := certstest.NewAuthority(k.t, "root").Issue(k.t, "shop.test")
	k.kubectl("create", "secret", "generic", "shop", "--from-literal=tls.crt="+string(pair.CertPEM()), "--from-literal=tls.key="+string(pair.KeyPEM()))
	k.kubectl("create", "service", "clusterip", "web", "--tcp=80")
	listener, err := net.Listen("tcp", "192.0.2.102:80")
	if err != nil {
		k.t.Fatal(err)
	}
	backend := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) })}
	go backend.Serve(listener)
	defer backend.Close()
	k.SetEndpointSlice(kubetest.EndpointSlice{
		Namespace: k.namespace, Service: "web", Ports: []kubetest.Port{{Name: "80", Port: 80}}, Endpoints: []kubetest.Endpoint{{Address: "192.0.2.102"}},
	})
	k.kubectl("apply", "-f", "testdata/gateway.yaml")
	testutil.Eventually(k.t, "the Gateway to be programmed", func() bool {
		return k.kubectl("get", "gateway/shop", "-o", `jsonpath={.status.conditions[?(@.type=="Programmed")].status} {.status.addresses[*].value}`) == "True 192.0.2.99"
	})
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext: func(_ context.Context, _, address string) (net.Conn, error) {
			_, port, _ := net.SplitHostPort(address)
			return net.Dial("tcp", node+map[string]string{"80": ":8080", "443": ":8443"}[port])
		},
	}
	defer transport.CloseIdleConnections()
	for url, want := range map[string]int{
		"https://shop.test/health": http.StatusTeapot, "http://shop.test/": http.StatusFound, "http://other.test/": http.StatusServiceUnavailable,
		"http://other.test/health": http.StatusOK, "https://other.test/": 0, // it has no certificate
	} {
		testutil.Eventually(k.t, fmt.Sprint(want, " for ", url), func() bool {
			request, _ := http.NewRequest("HEAD", url, nil) // the URL is valid
			response, err := transport.RoundTrip(request)
			return err != nil && want == 0 || err == nil && response.StatusCode == want
		})
	}
	k.checkRouteFilter(transport)
}

// checkSecrets applies voters.yaml beside a secret that an operator has created, and lets nodes race for a new one.
func (k installation) checkSecrets() {
	own := strings.Repeat("s", 64)
	k.kubectl("create", "secret", "generic", "grapevine-bootstrap", "--from-literal=secret="+own)
	k.kubectl("apply", "-f", "kubernetes/voters.yaml")
	os.Setenv("KUBECONFIG", k.Kubeconfig) // the process runs only this test
	if got, err := joinstore.Secret(k.t.Context(), "kubernetes:grapevine-bootstrap"); got != own {
		k.t.Errorf("got %q, %v, want the operator's secret", got, err)
	}
	_, err := joinstore.Secret(k.t.Context(), "kubernetes:raced")
	testutil.ErrorContains(k.t, err, "create the Secret without data")

	k.kubectl("create", "secret", "generic", "raced")
	var nodes sync.WaitGroup
	got := make([]string, 8)
	for i := range got {
		nodes.Go(func() { got[i], _ = joinstore.Secret(k.t.Context(), "kubernetes:raced") }) // an error leaves it empty
	}
	nodes.Wait()
	if stored := k.secret("raced")["secret"]; stored == "" || !slices.Equal(slices.Compact(got), []string{stored}) {
		k.t.Errorf("the nodes use %q, and the Secret has %q", got, stored)
	}
}

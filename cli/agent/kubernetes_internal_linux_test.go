//go:build !portable

package main

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/kubetest"
	"grapevine/internal/testing/testutil"
)

const gatewayDefinition = `---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[2]s.gateway.networking.k8s.io, annotations: {api-approved.kubernetes.io: unapproved}}
spec:
  group: gateway.networking.k8s.io
  scope: %[3]s
  names: {kind: %[1]s, plural: %[2]s}
  versions:
    - {name: v1, served: true, storage: true, subresources: {status: {}}, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
`

const internalIngress = `---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: nas}
spec:
  ingressClassName: grapevine-internal
  tls: [{hosts: [nas.test], secretName: internal}]
  rules:
    - host: nas.test
      http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: wiki, port: {number: 80}}}}]}
`

// The chart's listeners, and the addresses that its Services get.
const (
	publicTLS    = "https://127.0.0.1:8443"
	internalTLS  = "https://127.0.0.1:8444"
	internalHTTP = "http://127.0.0.1:8081"
	publicIP     = "203.0.113.1"
	internalIP   = "10.1.0.1"
)

// TestSecondAddress runs the guide's example with the chart's classes, Services and flags.
func TestSecondAddress(t *testing.T) {
	testutil.Slow(t)
	testutil.Tool(t, "helm")
	t.Setenv("GRAPEVINE_PROGRAMS", filepath.Dir(agentBinary(t))) // the namespace has no network to build them with
	if !kubetest.InNamespace(t) {
		return
	}
	server := kubetest.Start(t)
	flags := installExample(t, server)
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	t.Setenv("KUBECONFIG", server.KubeconfigFor(server.Token("default", "grapevine")))
	awaitStatus := func(object, path, want string) {
		t.Helper()
		testutil.Eventually(t, object+" has "+want, func() bool { return server.Kubectl("", "get", object, "-o", "jsonpath={.status"+path+"}") == want })
	}
	const programmed = `.conditions[?(@.type=="Programmed")].status`
	setClass := func(class string) {
		server.Kubectl("", "patch", "ingress/nas", "--type=merge", "-p", `{"spec":{"ingressClassName":"`+class+`"}}`)
		server.Kubectl("", "patch", "gateway/internal", "--type=merge", "-p", `{"spec":{"gatewayClassName":"`+class+`"}}`)
	}
	wantPrivate := func(n *clusterNode) {
		t.Helper()
		awaitAnswer(t, publicTLS, "nas.test", "login.example.com", "public 404")
		awaitAnswer(t, "http://"+strings.TrimPrefix(n.proxy, "http://"), "nas.test", "", " 404")
		for _, name := range []string{"nas.test", "other.test", "127.0.0.1"} { // an IP address is not sent
			if got := answerAt(publicTLS, "nas.test", name); strings.HasPrefix(got, "internal") || strings.Contains(got, " 200") {
				t.Errorf("the public address responds to the server name %s with %s", name, got)
			}
		}
	}
	n := startNode(t, "new", t.TempDir(), flags...)
	awaitAnswer(t, publicTLS, "wiki.example.com", "", "public 401")
	awaitAnswer(t, publicTLS+"/?signed-in", "wiki.example.com", "", "public 200 wiki")
	awaitAnswer(t, internalTLS, "wiki.example.com", "", "internal 200 wiki")
	awaitAnswer(t, publicTLS, "login.example.com", "", "public 200 login")
	awaitAnswer(t, internalTLS, "login.example.com", "", "internal 200 login")
	awaitAnswer(t, internalTLS, "nas.test", "", "internal 200 wiki")
	awaitAnswer(t, internalHTTP, "nas.test", "", " 308")
	wantPrivate(n)
	awaitStatus("gateway/internal", programmed, "True")
	awaitStatus("gateway/public", ".addresses[*].value", publicIP)
	awaitStatus("gateway/internal", ".addresses[*].value", internalIP)
	awaitStatus("ingress/nas", "..ip", internalIP)
	awaitStatus("httproute/login", `.parents[*].conditions[?(@.type=="Accepted")].status`, "True True")

	t.Log("the class changes")
	server.Kubectl("", "delete", "gateway/public")
	setClass("grapevine")
	awaitAnswer(t, publicTLS, "wiki.example.com", "", "internal 200 wiki")
	awaitAnswer(t, publicTLS, "nas.test", "", "internal 200 wiki")
	awaitAnswer(t, internalHTTP, "nas.test", "", " 404")
	awaitStatus("gateway/internal", ".addresses[*].value", publicIP)
	awaitStatus("ingress/nas", "..ip", publicIP)
	awaitStatus("httproute/wiki-internal", "..controllerName", "grapevine.example/gateway")
	setClass("grapevine-internal")
	_, manifests := guideExample(t)
	server.Apply(manifests)
	awaitAnswer(t, internalTLS, "nas.test", "", "internal 200 wiki")
	awaitAnswer(t, internalTLS, "wiki.example.com", "", "internal 200 wiki")
	awaitAnswer(t, publicTLS, "wiki.example.com", "", "public 401")
	wantPrivate(n)

	t.Log("the Service leads to an unknown listener, and is then deleted")
	server.Kubectl("", "patch", "service/grapevine-internal", "-p", `{"spec":{"ports":[{"port":443,"targetPort":"unknown"}]}}`)
	awaitStatus("gateway/internal", `.conditions[?(@.type=="Programmed")].reason`, "Pending")
	server.Kubectl("", "delete", "service/grapevine-internal")
	awaitStatus("gateway/internal", ".addresses", "")
	awaitStatus("gateway/internal", programmed, "False")
	awaitStatus("ingress/nas", "..ip", "")
	awaitAnswer(t, internalHTTP, "nas.test", "", " 404")
	wantPrivate(n)
}

func guideExample(t *testing.T) (values, manifests string) {
	guide, err := os.ReadFile("../../docs/guides/kubernetes.md")
	blocks := regexp.MustCompile("(?s)# A public and an internal Gateway.*?```text(.*?)```.*?```text(.*?)```").FindStringSubmatch(string(guide))
	if blocks == nil {
		t.Fatal("the guide has no example:", err)
	}
	return blocks[1], blocks[2]
}

// installExample applies the chart, the example and what it refers to. It returns the chart's flags for the controller and
// its listeners.
func installExample(t *testing.T, server *kubetest.Server) []string {
	testutil.UsesSources(t)
	server.Apply(fmt.Sprintf(gatewayDefinition, "GatewayClass", "gatewayclasses", "Cluster") +
		fmt.Sprintf(gatewayDefinition, "Gateway", "gateways", "Namespaced") + fmt.Sprintf(gatewayDefinition, "HTTPRoute", "httproutes", "Namespaced"))
	values, manifests := guideExample(t)
	helm := exec.Command("helm", "template", "../../packaging/helm", "--api-versions", "gateway.networking.k8s.io/v1", "--values", "-")
	helm.Env, helm.Stdin = []string{"HOME=" + t.TempDir()}, strings.NewReader(values)
	chart, err := helm.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, chart)
	}
	server.Kubectl("", "wait", "--for=condition=established", "crd", "--all")
	server.Apply(string(chart) + "\n---" + manifests + internalIngress)
	send := func(method, path, format string, args ...any) {
		if _, _, err := server.Request(method, "/api/v1/namespaces/default/"+path, json.RawMessage(fmt.Sprintf(format, args...))); err != nil {
			t.Fatal(err)
		}
	}
	for name, ip := range map[string]string{"grapevine": publicIP, "grapevine-internal": internalIP} {
		send("PATCH", "services/"+name+"/status", `{"status":{"loadBalancer":{"ingress":[{"ip":%q}]}}}`, ip)
	}
	for _, name := range []string{"public", "internal"} {
		pair := certstest.NewAuthority(t, name).Issue(t, "*.example.com", "nas.test")
		send("POST", "secrets", `{"metadata":{"name":%q},"stringData":{"tls.crt":%q,"tls.key":%q}}`, name, pair.CertPEM(), pair.KeyPEM())
	}
	for name, address := range map[string]string{"wiki": "192.0.2.1", "authelia": "192.0.2.2"} {
		send("POST", "services", `{"metadata":{"name":%q},"spec":{"ports":[{"name":"http","port":80}]}}`, name)
		server.SetEndpointSlice(kubetest.EndpointSlice{Service: name, Ports: []kubetest.Port{{Name: "http", Port: 9091}}, Endpoints: []kubetest.Endpoint{{Pod: name, Address: address}}})
	}
	startPod(t, "wiki", "192.0.2.1:9091")
	login, err := net.Listen("tcp", "192.0.2.2:9091")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { login.Close() })
	go http.Serve(login, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/api/authz/forward-auth" && r.Header.Get("X-Forwarded-Uri") != "/?signed-in" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		io.WriteString(w, "login")
	}))
	flags := regexp.MustCompile(`--(listener=|https=|kubernetes-)\S+`).FindAllString(string(chart), -1)
	slices.Sort(flags)
	return slices.Compact(flags)
}

// answerAt returns the issuer of the certificate, the status and the body, or an error. The default server name is the host.
func answerAt(url, host, serverName string) string {
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true, ServerName: cmp.Or(serverName, host)}}
	request, _ := http.NewRequest("GET", url, nil) // the URLs are valid
	request.Host = host
	response, err := transport.RoundTrip(request)
	if err != nil {
		return "error: " + err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body) // a part of it doesn't match
	issuer := ""
	if response.TLS != nil {
		issuer = response.TLS.PeerCertificates[0].Issuer.CommonName
	}
	return fmt.Sprintf("%s %d %s", issuer, response.StatusCode, body)
}

func awaitAnswer(t *testing.T, url, host, serverName, want string) {
	t.Helper()
	var got string
	defer func() {
		if t.Failed() {
			t.Log("the last answer was", got)
		}
	}()
	testutil.Eventually(t, fmt.Sprintf("%s at %s responds with %s", host, url, want), func() bool {
		got = answerAt(url, host, serverName)
		return strings.HasPrefix(got, want)
	})
}

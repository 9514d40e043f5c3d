package translate

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// cluster has our classes, a published address, and the Service web in the namespaces a and b.
type cluster struct {
	t       *testing.T
	objects kuberoutes.Objects
	created int64
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, objects: kuberoutes.Objects{}, created: 1.8e9}
	c.add("GatewayClass", "", "ours", `{"controllerName":%q}`, kuberoutes.Controller)
	c.add("IngressClass", "", "ours", `{"controller":%q}`, kuberoutes.Controller)
	c.add("Service", "a", "web", `{"ports":[{"port":80}]}`)
	c.add("Service", "b", "web", `{"ports":[{"port":80}]}`)
	return c
}

// add adds the youngest object.
func (c *cluster) add(kindName, namespace, name, format string, args ...any) {
	kind := Kinds[slices.IndexFunc(Kinds, func(k *kuberoutes.Kind) bool { return k.Name == kindName })]
	o := kind.New()
	if err := json.Unmarshal(fmt.Appendf(nil, `{"spec":`+format+`}`, args...), o); err != nil {
		c.t.Fatal(err)
	}
	c.created++
	*o.Meta() = kuberoutes.Metadata{Namespace: namespace, Name: name, CreationTimestamp: time.Unix(c.created, 0)}
	c.objects.Put(kind, o)
}

func (c *cluster) ingress(namespace, host, path string) {
	c.add("Ingress", namespace, "i", `{"ingressClassName":"ours","rules":[{"host":%q,"http":{"paths":[
		{"path":%q,"pathType":"Prefix","backend":{"service":{"name":"web","port":{"number":80}}}}]}}]}`, host, path)
}

func (c *cluster) gateway(namespace, hostname string) {
	c.add("Gateway", namespace, "g", `{"gatewayClassName":"ours","listeners":[{"name":"l","port":80,"protocol":"HTTP","hostname":%q}]}`, hostname)
	c.add("HTTPRoute", namespace, "r", `{"parentRefs":[{"name":"g"}],"rules":[{"backendRefs":[{"name":"web","port":80}]}]}`)
}

// want checks lines of "HOST/PATH -> ANSWER". An answer is the resource that forwards the request, or a status.
func (c *cluster) want(lines ...string) {
	c.t.Helper()
	edit := new(routing.Trie).Edit()
	for _, k := range new(Translator).Translate(kuberoutes.Input{Objects: c.objects, Published: []string{"192.0.2.2"}}).Keys {
		if r, is := k.Value.(*spec.Route); is {
			edit.Insert(routing.NewRule(k.Key, r, r))
		}
	}
	trie := edit.Done()
	for _, line := range lines {
		request, want, _ := strings.Cut(line, " -> ")
		host, path, _ := strings.Cut(request, "/")
		got := "404"
		if rule := trie.Match(&routing.Request{Method: "GET", Host: []byte(host), Path: []byte("/" + path), Listener: spec.ListenerHTTP}).Rule; rule != nil {
			r := rule.Value.(*spec.Route)
			if got = r.ManagedBy; r.Respond != nil {
				got = fmt.Sprint(r.Respond.Status)
			}
		}
		if got != want {
			c.t.Errorf("%s: got %s, want %s", request, got, want)
		}
	}
}

func TestOlderIngressKeepsItsHost(t *testing.T) {
	for _, hostname := range []string{"x.test", "*.test", ""} {
		c := newCluster(t)
		c.ingress("a", "x.test", "/app")
		c.gateway("b", hostname)
		c.want("x.test/app -> Ingress a/i", "x.test/other -> 404")
	}
}

func TestIngressWithoutHostLeavesGatewaysAlone(t *testing.T) {
	c := newCluster(t)
	c.ingress("a", "", "/")
	c.gateway("b", "*.test")
	c.want("x.test/ -> HTTPRoute b/r", "other/ -> Ingress a/i")
}

func TestIngressComesFirstWithinANamespace(t *testing.T) {
	c := newCluster(t)
	c.gateway("a", "*.test")
	c.ingress("a", "x.test", "/app")
	c.want("x.test/app -> Ingress a/i", "x.test/other -> 404", "y.test/app -> HTTPRoute a/r")
	c.gateway("a", "x.test")
	c.want("x.test/app -> Ingress a/i", "x.test/other -> HTTPRoute a/r")
}

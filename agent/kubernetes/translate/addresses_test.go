package translate

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
)

const (
	innerController = kuberoutes.Controller + "/at/inner"
	innerPorts      = `{"port":80,"targetPort":"inner"}`
)

// bind binds the classes with a name, and adds the Service a/inner.
func (c *cluster) bind(class, controller, service, ports string) {
	c.add("Service", "a", "inner", `{"clusterIP":"10.0.0.9","ports":[%s]}`, ports)
	c.add("GatewayClass", "", class, `{"controllerName":%q}`, controller)
	c.add("IngressClass", "", class, `{"controller":%q}`, controller)
	for _, objects := range c.objects {
		if o := objects[kuberoutes.Name{Name: class}]; o != nil {
			o.Meta().Annotations = map[string]string{kuberoutes.ClassService: service}
		}
	}
}

// forwarding lists the routes that reach a backend, with their listeners.
func forwarding(out kuberoutes.Output) string {
	var all []string
	for _, k := range out.Keys {
		if r, is := k.Value.(*spec.Route); is && r.Respond == nil {
			all = append(all, fmt.Sprint(r.ManagedBy, r.Listeners))
		}
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

func TestInvalidBindingServesNothing(t *testing.T) {
	for _, tc := range []struct{ controller, service, ports, want string }{
		{kuberoutes.Controller, "a/inner", innerPorts, "Older controllers"},
		{innerController, "", innerPorts, "NAMESPACE/NAME"},
		{innerController, "a/missing", innerPorts, "doesn't exist"},
		{innerController, "a/inner", `{"port":80,"targetPort":"http"}`, "named listener"},
		{innerController, "a/inner", `{"port":80,"targetPort":8080}`, "named listener"},
		{innerController, "a/inner", `{"port":80,"targetPort":"open"}`, "the public address"},
		{innerController, "a/inner", `{"port":81,"targetPort":"inner"}`, "needs a TCP port"},
		{innerController, "a/inner", innerPorts + `,{"port":443,"targetPort":"inner"}`, "of its own"},
		{innerController + "-older", "a/web", innerPorts, "the same annotation"},
	} {
		c := newCluster(t)
		if tc.service == "a/web" {
			c.bind("older", tc.controller, "a/inner", tc.ports)
		}
		c.bind("ours", tc.controller, tc.service, tc.ports)
		c.gateway("a", "x.test")
		c.ingress("a", "y.test", "/")
		public := new(kuberoutes.Service)
		public.Spec.Ports = []kuberoutes.ServicePort{{Port: 80, TargetPort: "open"}}
		out := new(Translator).Translate(kuberoutes.Input{Objects: c.objects, Published: []string{"192.0.2.2"}, PublishedService: public})
		if len(out.GatewayHosts) > 0 {
			t.Errorf("%v: the Gateway has the public hosts %v", tc, out.GatewayHosts)
		}
		var statuses string
		for _, s := range out.Statuses {
			data, _ := json.Marshal(s.Status)
			statuses += string(data)
		}
		if forwarding(out) != "" || !strings.Contains(statuses, tc.want) || strings.Contains(statuses, "192.0.2.2") || !strings.Contains(fmt.Sprint(out.Events), tc.want) {
			t.Errorf("%v: got the routes %q, the events %v and the statuses %s", tc, forwarding(out), out.Events, statuses)
		}
	}
}

func TestEachAddressHasItsOwnHosts(t *testing.T) {
	c, translator := newCluster(t), new(Translator)
	c.gateway("a", "x.test")
	c.ingress("a", "y.test", "/")
	for _, tc := range []struct{ own, others, want string }{
		{"inner", "http", "HTTPRoute a/r[inner], Ingress a/i[inner]"},
		{"next", "inner", "HTTPRoute a/r[next], Ingress a/i[next]"},
		{"inner", "inner", ""},
	} {
		c.bind("ours", innerController, "a/inner", strings.Replace(innerPorts, "inner", tc.own, 1))
		operators := &spec.Route{Hosts: []spec.Host{"x.test", "y.test"}, Listeners: []spec.ListenerName{spec.ListenerName(tc.others)}}
		out := translator.Translate(kuberoutes.Input{Objects: c.objects, Routes: slices.Values([]*spec.Route{operators})})
		if got := forwarding(out); got != tc.want {
			t.Errorf("%v: got %q", tc, got)
		}
	}
}

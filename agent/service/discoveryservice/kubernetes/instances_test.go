package kubernetes

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/discovery"
)

const httpPort = `{"name":"http","port":8080}`

func object(name, service, addressType, ports string, endpoints ...string) string {
	return fmt.Sprintf(`{"metadata":{"name":%q,"namespace":"shop","resourceVersion":"1","labels":{%q:%q}},"addressType":%q,"ports":[%s],"endpoints":[%s]}`,
		name, serviceLabel, service, addressType, ports, strings.Join(endpoints, ","))
}

func pod(name, address, conditions string) string {
	return fmt.Sprintf(`{"addresses":[%q],"conditions":{%s},"targetRef":{"kind":"Pod","namespace":"shop","name":%q}}`, address, conditions, name)
}

func TestInstances(t *testing.T) {
	v4 := func(ports string, endpoints ...string) string { return object("s", "web", "IPv4", ports, endpoints...) }
	v6 := func(ports string, endpoints ...string) string { return object("s", "web", "IPv6", ports, endpoints...) }
	const (
		leaving = `"ready":false,"serving":true,"terminating":true`
		two     = httpPort + `,{"name":"admin","port":9443,"appProtocol":"https"}`
		dns     = `{"name":"udp","port":53,"protocol":"UDP"}`
	)
	a, b := pod("a", "192.0.2.1", ""), pod("b", "192.0.2.2", "")
	fqdn := object("names", "web", "FQDN", httpPort, `{"addresses":["example.org"]}`)
	var many []string
	for i := range discovery.MaxInstances + 1 {
		many = append(many, fmt.Sprintf(`{"addresses":["2001:db8::%x"]}`, i))
	}
	type list = []string
	for _, c := range []struct {
		name, port string
		slices     list
		want       string
	}{
		{"no slices", "http", nil, ""},
		{"no pods", "http", list{`{"addressType":"IPv4","ports":null,"endpoints":null}`}, ""},
		{"no endpoints", "http", list{v4(httpPort)}, ""},
		{"conditions", "", list{v4(httpPort, a,
			pod("b", "192.0.2.2", `"ready":false`), pod("c", "192.0.2.3", leaving), pod("d", "192.0.2.4", `"ready":false,"terminating":true`),
			pod("e", "192.0.2.5", `"ready":false,"serving":false,"terminating":true`), pod("f", "192.0.2.6", `"ready":true,"serving":false,"terminating":true`),
		)}, "a 192.0.2.1:8080; b 192.0.2.2:8080 unhealthy; c 192.0.2.3:8080 draining; d 192.0.2.4:8080 draining; e 192.0.2.5:8080 unhealthy; f 192.0.2.6:8080"},
		{"not a pod", "", list{v6(httpPort, `{"addresses":["2001:DB8::1","2001:db8::2"],"zone":"east","targetRef":{"kind":"Node","name":"n"}}`)}, "[2001:db8::1]:8080 [2001:db8::1]:8080 east"},
		{"namesake in another namespace", "", list{v4(httpPort, a, `{"addresses":["192.0.2.2"],"targetRef":{"kind":"Pod","namespace":"bank","name":"a"}}`)}, "192.0.2.2:8080 192.0.2.2:8080; a 192.0.2.1:8080"},

		{"port name", "admin", list{v4(two, a)}, "a 192.0.2.1:9443 https"},
		{"port number", "8080", list{v4(two, a)}, "a 192.0.2.1:8080"},
		{"name that is another port's number", "8080", list{v4(`{"name":"80","port":8080},{"name":"8080","port":9090}`, a)}, "a 192.0.2.1:9090"},
		{"number that is a UDP port's name", "53", list{v4(`{"name":"53","port":53,"protocol":"UDP"},{"name":"53-tcp","port":53}`, a)}, "a 192.0.2.1:53"},
		{"unnamed port", "", list{v4(`{"port":80,"appProtocol":"kubernetes.io/h2c"}`, a)}, "a 192.0.2.1:80 http"},
		{"number differs between slices", "", list{v4(httpPort, a), v4(`{"name":"http","port":81}`, b)}, "a 192.0.2.1:8080; b 192.0.2.2:81"},
		{"port in one slice", "admin", list{v4(httpPort, a), v4(two, b)}, `b 192.0.2.2:9443 https; skipped: the endpoints of EndpointSlice "s" lack the port; check that their pods have the Service's targetPort`},
		{"TCP beside UDP", "", list{v4(dns+`,{"name":"tcp","port":54,"protocol":"TCP"}`, a)}, "a 192.0.2.1:54"},
		{"ambiguous port", "", list{v4(two, a)}, `error: there are several ports; set port to one of "admin" (9443), "http" (8080)`},
		{"wrong name", "web", list{v4(two, a)}, `skipped: there is no TCP port named "web", only "admin" (9443), "http" (8080)`},
		{"wrong name without endpoints", "web", list{v4(httpPort)}, `skipped: there is no TCP port named "web", only "http" (8080)`},
		{"port of the Service", "80", list{v4(`{"port":8080}`, a)}, `skipped: the pods have no TCP port 80, only 8080; a number means the Service's targetPort, not its port`},
		{"UDP by name", "udp", list{v4(dns, a)}, `skipped: there is no TCP port named "udp", only "udp" (53 with protocol "UDP")`},
		{"only UDP", "", list{v4(dns, a)}, `skipped: there is no TCP port, only "udp" (53 with protocol "UDP")`},
		{"no usable number", "", list{v4(`{"name":"all"},{"port":65616}`, a)}, "skipped: its endpoints have no port; add one to the Service, and check that the pods have its targetPort"},

		{"in two slices", "", list{v4(httpPort, b, pod("a", "192.0.2.1", `"ready":false`)), v4(httpPort, a)}, "a 192.0.2.1:8080; b 192.0.2.2:8080"},
		{"name reused", "", list{v4(httpPort, pod("b", "192.0.2.1", leaving)), v4(httpPort, b)}, "b 192.0.2.2:8080"},
		{"address reused", "", list{v4(httpPort, pod("a", "192.0.2.2", leaving), b)}, "b 192.0.2.2:8080"},
		{"dual stack", "", list{v4(httpPort, pod("a", "192.0.2.1", leaving)), v6(httpPort, pod("a", "2001:db8::1", ""), pod("b", "2001:db8::2", ""))}, "a 192.0.2.1:8080 draining; b [2001:db8::2]:8080"},
		{"FQDN beside addresses", "", list{fqdn, v4(httpPort, a)}, `a 192.0.2.1:8080; skipped: EndpointSlice "names" has addressType "FQDN"; only IPv4 and IPv6 are supported, so list host names as destinations`},
		{"only FQDN", "", list{fqdn, v4(httpPort)}, `skipped: EndpointSlice "names" has addressType "FQDN"; only IPv4 and IPv6 are supported, so list host names as destinations`},
		{"invalid address", "", list{v4(httpPort, pod("b", "x\n", ""), a)}, `a 192.0.2.1:8080; skipped: EndpointSlice "s": "x\n" is not an IP address`},
		{"long name", "", list{v4(httpPort, pod(strings.Repeat("a", 254), "192.0.2.1", ""))}, `skipped: EndpointSlice "s": the pod or zone of 192.0.2.1 is longer than 253 bytes`},
		{"too many", "", list{v6(httpPort, many...)}, "error: 10001 endpoints exceed the limit of 10000"},
	} {
		var all []*slice
		for _, text := range c.slices {
			all = append(all, decode(t, text).compact())
		}
		for range 2 {
			if got := describe(instances(all, c.port)); got != c.want {
				t.Errorf("%s:\ngot  %.300s\nwant %s", c.name, got, c.want)
			}
			slices.Reverse(all)
		}
	}
}

func decode(t testing.TB, text string) *endpointSlice {
	t.Helper()
	e := new(endpointSlice)
	if err := json.Unmarshal([]byte(text), e); err != nil {
		t.Fatal(err)
	}
	return e
}

func FuzzInstances(f *testing.F) {
	f.Add("["+object("a", "web", "IPv4", httpPort, pod("a", "192.0.2.1", `"ready":false`))+","+object("b", "web", "IPv6", httpPort, pod("a", "2001:db8::1", ""))+"]", "http")
	f.Fuzz(func(t *testing.T, text, port string) {
		var objects []endpointSlice
		if json.Unmarshal([]byte(text), &objects) != nil {
			return
		}
		var all []*slice
		for _, o := range objects {
			all = append(all, o.compact())
		}
		list, err := instances(all, port)
		_, onlySkipped := errors.AsType[discovery.EntryErrors](err)
		if err != nil && (list != nil && !onlySkipped || strings.ContainsAny(err.Error(), "\n\r\x1b")) {
			t.Errorf("got %v and %q, want an error of one line, and a list only beside skipped entries", list, err)
		}
		for i, instance := range list {
			if instance.Port == 0 || instance.Weight != 1 || i > 0 && list[i-1].ID >= instance.ID {
				t.Errorf("instance %d of %v is invalid, repeated or out of order", i, list)
			}
		}
		slices.Reverse(all)
		if reversed, _ := instances(all, port); !slices.Equal(list, reversed) {
			t.Errorf("the order of slices matters: %v and %v", list, reversed)
		}
	})
}

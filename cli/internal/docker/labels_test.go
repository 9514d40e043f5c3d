package docker

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"grapevine/announce"
	"grapevine/gateway/spec"
)

// containerOf returns a container with the given labels. text contains its other fields in JSON, as in the response of
// GET /containers/ID/json.
func containerOf(t *testing.T, labels map[string]string, text string) *container {
	t.Helper()
	c := &container{ID: "0123456789abcdef0123456789abcdef", Name: "/shop"}
	if err := json.Unmarshal([]byte(text), c); err != nil {
		t.Fatal(err)
	}
	c.Config.Labels = labels
	return c
}

func describeOwn(c *container, host, network string) (settings, error) {
	return describe(c, c.Config.Labels, host, network)
}

const (
	publishedPort = `{"NetworkSettings":{"Ports":{"8080/tcp":[{"HostIp":"0.0.0.0","HostPort":"32768"},{"HostIp":"::","HostPort":"32768"}]},"Networks":{"bridge":{"IPAddress":"172.17.0.2"}}}}`
	twoFamilies   = `{"NetworkSettings":{"Ports":{"8080/tcp":[{"HostIp":"0.0.0.0","HostPort":"4"},{"HostIp":"::","HostPort":"6"}]}}}`
	localPort     = `{"NetworkSettings":{"Ports":{"8080/tcp":[{"HostIp":"127.0.0.1","HostPort":"80"}]}}}`
	onePort       = `{"Config":{"ExposedPorts":{"8080/tcp":{},"53/udp":{}}},"NetworkSettings":{"Ports":{"8080/tcp":null},"Networks":{"back":{"IPAddress":"172.18.0.2"},"front":{"IPAddress":"10.9.0.2"}}}}`
	twoPorts      = `{"Config":{"ExposedPorts":{"80/tcp":{},"443/tcp":{}}},"NetworkSettings":{"Ports":{"80/tcp":null,"443/tcp":[{"HostIp":"10.0.0.9","HostPort":"8443"}]}}}`
)

func TestAddress(t *testing.T) {
	for _, test := range []struct{ name, container, labels, host, want string }{
		{"published on all interfaces", publishedPort, "", "10.0.0.1", "http://10.0.0.1:32768"},
		{"published, one node", publishedPort, "", "127.0.0.1", "http://127.0.0.1:32768"},
		{"published, over IPv6", publishedPort, "", "fd00::1", "http://[fd00::1]:32768"},
		{"another port for IPv6, over IPv4", twoFamilies, "", "10.0.0.1", "http://10.0.0.1:4"},
		{"another port for IPv6, over IPv6", twoFamilies, "", "fd00::1", "http://[fd00::1]:6"},
		{"published on loopback", localPort, "", "10.0.0.1", "published on 127.0.0.1:80 only, which other hosts can't reach"},
		{"published on loopback, one node", localPort, "", "127.0.0.1", "http://127.0.0.1:80"},
		{"the only published port, on one address", twoPorts, "scheme=https", "10.0.0.1", "https://10.0.0.9:8443"},
		{"a port that is not published", twoPorts, "port=80", "10.0.0.1", "port 80 is not published"},
		{"not published", onePort, "", "10.0.0.1", "port 8080 is not published"},
		{"not published, one node", onePort, "", "127.0.0.1", "http://172.18.0.2:8080"},
		{"in a network", onePort, "network=front", "10.0.0.1", "http://10.9.0.2:8080"},
		{"in another network", onePort, "network=front2", "10.0.0.1", `no address in the network "front2"; its networks are ["back" "front"]`},
		{"host networking", `{"HostConfig":{"NetworkMode":"host"}}`, "port=81", "10.0.0.1", "http://10.0.0.1:81"},
		{"host networking without a port", `{"HostConfig":{"NetworkMode":"host"}}`, "", "10.0.0.1", "exposes no TCP port: set grapevine.port"},
		{"the network of another container", `{"HostConfig":{"NetworkMode":"container:ab"}}`, "port=80", "10.0.0.1", "the network of the container ab, which does not run"},
		{"several ports", `{"Config":{"ExposedPorts":{"81/tcp":{},"80/tcp":{}}}}`, "", "10.0.0.1", "exposes the ports [80 81]: set grapevine.port"},
		{"no network", `{"HostConfig":{"NetworkMode":"none"}}`, "port=80", "127.0.0.1", "it has no network"},
	} {
		labels := map[string]string{"grapevine.path": "/shop"}
		if name, value, ok := strings.Cut(test.labels, "="); ok {
			labels["grapevine."+name] = value
		}
		config, err := describeOwn(containerOf(t, labels, test.container), test.host, "")
		if got := config.Address; err != nil && !strings.Contains(err.Error(), test.want) || err == nil && got != test.want {
			t.Errorf("%s: %s, %v; want %s", test.name, got, err, test.want)
		}
	}
}

func TestLabels(t *testing.T) {
	weight := 0
	all := map[string]string{
		"grapevine.path": "/shop/{**rest}", "grapevine.pathRemovePrefix": "/shop", "grapevine.route": "store", "grapevine.weight": "0",
		"grapevine.version": "2", "grapevine.region": "eu", "grapevine.require-auth": "true", "maintainer": "anna",
	}
	got, err := describeOwn(containerOf(t, all, publishedPort), "10.0.0.1", "")
	want := announce.Config{
		Route: "store", Instance: "0123456789ab", Path: "/shop/{**rest}", PathRemovePrefix: "/shop", Address: "http://10.0.0.1:32768",
		Version: "2", Region: "eu", Weight: &weight, RequireAuth: true,
	}
	if err != nil || !reflect.DeepEqual(got, settings{Config: want}) {
		t.Errorf("%+v, %v; want %+v", got, err, want)
	}
	for route, labels := range map[string]map[string]string{
		"shop":        {"grapevine.path": "/x"},
		"site-server": {"grapevine.path": "/x", "com.docker.compose.project": "site", "com.docker.compose.service": "server"},
	} {
		if got, err := describeOwn(containerOf(t, labels, publishedPort), "10.0.0.1", ""); err != nil || got.Route != route {
			t.Errorf("the route is %q, %v; want %q", got.Route, err, route)
		}
	}
	if got, err := describeOwn(containerOf(t, map[string]string{"grapevine.enable": "False"}, "{}"), "10.0.0.1", ""); !got.disabled || err != nil {
		t.Errorf("a disabled container: %v, %v", got.disabled, err)
	}
}

// All faults of the labels are reported together.
func TestWrongLabels(t *testing.T) {
	labels := map[string]string{
		"grapevine.port": "http", "grapevine.weight": "-1", "grapevine.scheme": "ftp", "grapevine.enable": "maybe", "grapevine.route": "a b/c",
		"grapevine.rule": "Host(`x`)", "grapevine.require-auth": "true", "grapevine.requireAuth": "false",
	}
	_, err := describeOwn(containerOf(t, labels, publishedPort), "10.0.0.1", "")
	if err == nil {
		t.Fatal("accepted")
	}
	for _, want := range []string{
		"grapevine.port=http: must be a number from 1 to 65535", "grapevine.weight=-1: must be a number from 0", "grapevine.route=a b/c: must be 1 to 63 of", "grapevine.scheme=ftp: must be http or https",
		"grapevine.enable=maybe: must be true or false", "grapevine.rule=Host(`x`): unknown label; the labels are grapevine.path,", "grapevine.path is missing",
		"grapevine.require-auth and grapevine.requireAuth are the same setting",
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%v\ndoes not contain %s", err, want)
		}
	}
}

// A signal that does not stop the container has no effect on its announcement.
func TestStopSignal(t *testing.T) {
	for _, test := range []struct {
		configured, signal string
		want               bool
	}{
		{"", "15", true},
		{"", "1", false},
		{"", "9", true},
		{"SIGQUIT", "3", true},
		{"SIGQUIT", "15", false},
		{"winch", "28", true},
		{"37", "37", true},
		{"SIGRTMIN+3", "37", true},
	} {
		c := &container{}
		c.Config.StopSignal = test.configured
		if got := c.stops(test.signal); got != test.want {
			t.Errorf("signal %s with STOPSIGNAL %q: %v, want %v", test.signal, test.configured, got, test.want)
		}
	}
}

func TestEveryFieldHasALabel(t *testing.T) {
	// These come from the container's health and start, from the agent, or from an operator.
	derived := map[string]bool{"status": true, "unready": true, "starting": true, "ranks": true, "startedAt": true, "endpointsDigest": true, "operatorWeight": true, "lastResort": true, "schema": true, "managedBy": true}
	for _, f := range reflect.VisibleFields(reflect.TypeFor[spec.Instance]()) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Anonymous || name == "-" || derived[name] {
			continue
		}
		if _, err := parseLabels(map[string]string{prefix + name: "x"}); err != nil && strings.Contains(err.Error(), "unknown label") {
			t.Errorf("the field %s has no label", name)
		}
	}
}

func TestLabelValues(t *testing.T) {
	type config = announce.Config
	two, claims := config{Hosts: []string{"a.test", "b.test"}}, []announce.Claim{{Type: "role", Value: "admin"}, {Type: "email"}}
	for label, want := range map[string]any{
		"host=a.test, b.test":        two,
		"hosts=['a.test', 'b.test']": two,
		`host=["a.test","b.test"]`:   two,
		`host="a.test,b.test"`:       two,
		"host=a.test\nb.test\n":      two,
		"host=[::1],[::2]":           config{Hosts: []string{"[::1]", "[::2]"}},
		"host=":                      "is empty",
		"host=[]":                    "is empty",
		"require_auth=True":          config{RequireAuth: true},
		`allow-anonymous="yes"`:      config{AllowAnonymous: true},
		"require-auth=":              "must be true or false",
		"claims=role=admin, email":   config{Claims: claims},
		"claims=role=":               "has no value",
		`claims=[{"type":"role","value":"admin"},{"type":"email"}]`:      config{Claims: claims},
		`claims=role = "admin", email`:                                   config{Claims: claims},
		`claims=[{'type': 'role', 'value': 'admin'}, {'type': 'email'}]`: config{Claims: claims},
		`claims=[{"type":"role","value":""}]`:                            "has no value",
		`claims=[{"type":"role","value":null}]`:                          "has no value",
		`claims=[{"type":"role","allowedValues":[]}]`:                    "has no value",
		`claims=role=""`: "has no value",
		`claims=[{"type":"role","values":["admin"]}]`: "must be like",
		"endpoints=GET /a timeout=1s\n/b":             config{Endpoints: []announce.Endpoint{{Method: "GET", Path: "/a", Timeout: time.Second}, {Path: "/b"}}},
		"labels=team=red":                             config{Labels: map[string]string{"team": "red"}},
		"heartbeat=2s":                                config{Heartbeat: 2 * time.Second},
		"openapi=/o.json":                             config{OpenAPI: "/o.json"},
	} {
		name, value, _ := strings.Cut(label, "=")
		got, err := parseLabels(map[string]string{prefix + "path": "/x", prefix + name: value})
		got.Path = ""
		if problem, ok := want.(string); ok && (err == nil || !strings.Contains(err.Error(), problem)) || !ok && (err != nil || !reflect.DeepEqual(got.Config, want)) {
			t.Errorf("%s: got %+v, %v; want %+v", label, got.Config, err, want)
		}
	}
}

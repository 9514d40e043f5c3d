//go:build linux

package kubetest

import (
	"cmp"
	"net/http"
	"strings"
)

// EndpointSlice describes an object of that kind. Its first endpoint determines the address type.
type EndpointSlice struct {
	Namespace string // "": default
	Name      string // "": the name of the service
	Service   string
	Ports     []Port
	Endpoints []Endpoint
}

// Port is a port of the pods.
type Port struct {
	Name        string `json:"name"`
	Port        int    `json:"port"`
	AppProtocol string `json:"appProtocol,omitempty"`
}

// Endpoint is a pod, or just an address if Pod is empty.
type Endpoint struct {
	Address, Pod, Zone string
	// Failing means that the readiness probe fails. An endpoint is ready if it is neither failing nor terminating.
	Failing, Terminating bool
}

// SetEndpointSlice creates or replaces a slice.
func (s *Server) SetEndpointSlice(slice EndpointSlice) {
	s.t.Helper()
	if err := s.PutEndpointSlice(slice); err != nil {
		s.t.Fatal(err)
	}
}

// PutEndpointSlice is SetEndpointSlice for goroutines other than the test's goroutine.
func (s *Server) PutEndpointSlice(slice EndpointSlice) error {
	name, body := cmp.Or(slice.Name, slice.Service), slice.object()
	status, _, err := s.Request("PUT", slicesPath(slice.Namespace)+"/"+name, body)
	if status == http.StatusNotFound {
		_, _, err = s.Request("POST", slicesPath(slice.Namespace), body)
	}
	return err
}

// DeleteEndpointSlice deletes a slice.
func (s *Server) DeleteEndpointSlice(namespace, name string) {
	s.t.Helper()
	if _, _, err := s.Request("DELETE", slicesPath(namespace)+"/"+name, nil); err != nil {
		s.t.Fatal(err)
	}
}

func slicesPath(namespace string) string {
	return "/apis/discovery.k8s.io/v1/namespaces/" + cmp.Or(namespace, "default") + "/endpointslices"
}

func (s EndpointSlice) object() object {
	addressType := "IPv4"
	if len(s.Endpoints) > 0 && strings.Contains(s.Endpoints[0].Address, ":") {
		addressType = "IPv6"
	}
	var endpoints []object
	for _, e := range s.Endpoints {
		endpoint := object{
			"addresses":  []string{e.Address},
			"conditions": object{"ready": !e.Failing && !e.Terminating, "serving": !e.Failing, "terminating": e.Terminating},
		}
		if e.Pod != "" {
			endpoint["targetRef"] = object{"kind": "Pod", "name": e.Pod, "namespace": cmp.Or(s.Namespace, "default")}
		}
		if e.Zone != "" {
			endpoint["zone"] = e.Zone
		}
		endpoints = append(endpoints, endpoint)
	}
	return object{
		"metadata":    object{"name": cmp.Or(s.Name, s.Service), "labels": object{"kubernetes.io/service-name": s.Service}},
		"addressType": addressType, "ports": s.Ports, "endpoints": endpoints,
	}
}

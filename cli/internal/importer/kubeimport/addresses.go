package kubeimport

import (
	"fmt"
	"net/netip"

	"grapevine/agent/kubernetes/kuberoutes"
)

// input has the addresses of the chart's Service if the files have it. An unknown address counts as public.
func (r *reader) input(ownAddresses bool) kuberoutes.Input {
	in := kuberoutes.Input{Objects: r.objects}
	if ownAddresses {
		in.Addresses = []netip.Prefix{exampleAddresses}
		return in
	}
	for _, s := range kuberoutes.ByAge[*kuberoutes.Service](r.objects, kuberoutes.Services) {
		if s.Metadata.Name == "grapevine" {
			in.PublishedService = s
			break
		}
	}
	in.Published = kuberoutes.AddressesOf(nil, in.PublishedService)
	if len(in.Published) == 0 {
		in.Published = []string{"that of the chart's load balancer"}
	}
	return in
}

// noteAddresses reports the addresses in the status of a Gateway.
func (r *reader) noteAddresses(s kuberoutes.Status) {
	addresses, _ := generic(s.Status).(object)["addresses"].([]any)
	for _, a := range addresses {
		r.note(kuberoutes.RefOf(s.Kind, s.Object), fmt.Sprintf("its address is %s, which it shares with the other Gateways and Ingresses there", a.(object)["value"]))
	}
}

// controllerFor returns the controller of the class that replaces one with these annotations.
func controllerFor(annotations map[string]string) string {
	if service := annotations[kuberoutes.ClassService]; service != "" {
		return kuberoutes.Controller + kuberoutes.At + service
	}
	return kuberoutes.Controller
}

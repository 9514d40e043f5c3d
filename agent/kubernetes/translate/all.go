// Package translate combines the translations of Ingress and Gateway API.
package translate

import (
	"slices"
	"sync"

	"grapevine/agent/kubernetes/gatewayapi"
	"grapevine/agent/kubernetes/ingress"
	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
)

// Kinds are all kinds that Translate reads.
var Kinds = slices.Concat(
	[]*kuberoutes.Kind{kuberoutes.Namespaces, kuberoutes.Services, kuberoutes.Secrets, kuberoutes.ConfigMaps}, ingress.Kinds, gatewayapi.Kinds)

// address translates the classes that have one controller name.
type address struct {
	moved      map[placed]kuberoutes.Key // by the last translation
	gatewayAPI gatewayapi.Translator
	ingress    ingress.Translator
}

// translate returns keys for the default listeners, whatever the binding is.
func (t *address) translate(in kuberoutes.Input) kuberoutes.Output {
	in.HostOwners = sync.OnceValue(hostOwners(in))
	a := t.gatewayAPI.Translate(in)
	in.IngressHosts = t.newIngressHosts(in, a.GatewayHosts)
	if len(in.IngressHosts) > 0 {
		a = t.gatewayAPI.Translate(in)
	}
	in.GatewayHosts = a.GatewayHosts
	b := t.ingress.Translate(in)
	return kuberoutes.Output{
		Keys:     slices.Concat(a.Keys, gatewayapi.ProtectIngresses(b.Keys, a.GatewayHosts)),
		Statuses: slices.Concat(a.Statuses, b.Statuses), Events: slices.Concat(a.Events, b.Events),
		GatewayHosts: a.GatewayHosts, Relaxations: slices.Concat(a.Relaxations, b.Relaxations), Differences: b.Differences,
	}
}

// newIngressHosts returns Input.IngressHosts if Gateways are about to get new hosts too, as in the first translation of a
// cluster. Otherwise a Gateway would win against an older Ingress only because it is translated first.
func (t *address) newIngressHosts(in kuberoutes.Input, gatewayHosts map[string]string) map[string]*kuberoutes.Metadata {
	in.GatewayHosts = map[string]string{}
	for host, namespace := range gatewayHosts {
		if in.HostOwners()[host] == namespace {
			in.GatewayHosts[host] = namespace
		}
	}
	if len(in.GatewayHosts) == len(gatewayHosts) {
		return nil
	}
	hosts := map[string]*kuberoutes.Metadata{}
	for _, k := range t.ingress.Translate(in).Keys {
		r, isRoute := k.Value.(*spec.Route)
		i := kuberoutes.Get[kuberoutes.Object](in.Objects, ingress.Ingresses, k.Owner.Namespace, k.Owner.Name)
		if !isRoute || i == nil || r.Labels[kuberoutes.HostOwner] != k.Owner.Namespace {
			continue
		}
		host := string(append(slices.Clip(r.Hosts), "")[0])
		if first := hosts[host]; in.HostOwners()[host] == "" && (first == nil || i.Meta().CreationTimestamp.Before(first.CreationTimestamp)) {
			hosts[host] = i.Meta()
		}
	}
	return hosts
}

package gatewayapi

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/internal/base/xslices"
)

// acceptShared is an annotation of a GatewayClass. With "true", its Gateways get the shared address whatever they ask for.
const acceptShared = "grapevine.example/accept-shared-address"

const secondAddress = "use a class with an internal Service, such as that of the chart's controller.internal.enabled, " +
	"or give the GatewayClass the annotation " + acceptShared + `: "true"`

var (
	// ownAddress matches the annotations that choose the address of a load balancer, or its clients.
	ownAddress = regexp.MustCompile(`(?i)(?:load-?balancer|lb-?ipam|metallb|purelb|kube-vip|/elb\.).*(?:ips?$|ipv[46]|address|pool|-[ep]ip-|subnet|source-ranges|service-group|\b(?:name|id)$)|istio\.io/service-type`)
	// internalClass matches the names of classes whose users expect a private address.
	internalClass = regexp.MustCompile(`internal|private|-rilb`)
	// carrierGrade is not routed on the internet (RFC 6598). Tailscale uses it, for example.
	carrierGrade = netip.MustParsePrefix("100.64.0.0/10")
)

// checkExposure returns why a Gateway must stay off the addresses that it would share. It warns one that gets them although
// it asks for another.
func (t *translation) checkExposure(g *gateway) problem {
	service, addresses := t.PublishedService, t.Published
	var present map[string]string
	if service != nil {
		present = service.Metadata.Annotations
	}
	asked := g.Spec.Infrastructure.Annotations
	// Istio also copies the Gateway's own annotations to its Service.
	unmet := append(unmetRequests(asked, present, addresses), unmetRequests(g.Metadata.Annotations, present, addresses)...)
	internal := kuberoutes.InternalBy(asked)
	switch class := t.classOf(g); {
	case len(unmet) == 0:
		name := class.Metadata.Name
		if internalClass.MatchString(name) && kuberoutes.InternalBy(present) == "" && slices.ContainsFunc(addresses, mayBePublic) && class.Metadata.Annotations[acceptShared] != "true" {
			message := fmt.Sprintf("The class %s seems to be meant as internal, but its address may be public: %s.", name, secondAddress)
			t.out.Warn(gateways, g, "AddressShared", message)
		}
	case class.Metadata.Annotations[acceptShared] == "true":
		text := kuberoutes.RefOf(classes, class).String() + " serves Gateways on the shared address although they ask for an internal one, or for their own"
		if !slices.Contains(t.out.Relaxations, text) {
			t.out.Relaxations = append(t.out.Relaxations, text)
		}
	case internal != "" && kuberoutes.InternalBy(present) == "" && (len(addresses) == 0 || slices.ContainsFunc(addresses, mayBePublic)):
		return problemf("AddressNotUsable", "The annotation %s asks for an internal load balancer, but the shared address may be public: %s.", internal, secondAddress)
	default:
		message := fmt.Sprintf("The annotation %s has no effect, and whoever reaches the shared address reaches this Gateway: %s.", unmet[0], secondAddress)
		t.out.Warn(gateways, g, "AddressShared", message)
	}
	return problem{}
}

// unmetRequests returns the annotations that ask for another load balancer than the one with the present annotations.
func unmetRequests(asked, present map[string]string, addresses []string) (names []string) {
	if name := kuberoutes.InternalBy(asked); name != "" && kuberoutes.InternalBy(present) == "" {
		names = append(names, name)
	}
	for name, value := range xslices.ByKey(asked) {
		if ownAddress.MatchString(name) && value != present[name] && !slices.Contains(addresses, value) {
			names = append(names, name)
		}
	}
	return names
}

// mayBePublic is true for every host name.
func mayBePublic(address string) bool {
	ip, _ := netip.ParseAddr(address) // the zero Addr is in no range
	return !ip.IsPrivate() && !ip.IsLoopback() && !carrierGrade.Contains(ip)
}

// warnOfRestrictions names the annotations that would close an Ingress. The route stays served, because plugins can be harmless.
func (b *builder) warnOfRestrictions() {
	var names []string
	add := func(o kuberoutes.Object, suffix string) {
		for name, value := range o.Meta().Annotations {
			if kuberoutes.Restricts(name, strings.ToLower(strings.TrimSpace(value))) {
				names = append(names, name+suffix)
			}
		}
	}
	add(b.object, "")
	for _, r := range b.object.Spec.Rules {
		for _, to := range r.BackendRefs {
			// The events of one namespace must not reveal the Services of another.
			if service := b.read(kuberoutes.Services, b.ref.Namespace, to.Name); service != nil && cmp.Or(to.Namespace, b.ref.Namespace) == b.ref.Namespace {
				add(service, " of Service "+to.Name)
			}
		}
	}
	if len(names) > 0 && len(b.listeners) > 0 {
		slices.Sort(names)
		b.warn(kuberoutes.ReasonUnprotected, "Another controller's annotations could restrict access, but have no effect: "+strings.Join(slices.Compact(names), ", "))
	}
}

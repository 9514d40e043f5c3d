package gatewayapi

import (
	"cmp"
	"net/netip"
	"slices"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// owner is a Gateway or a ListenerSet during its translation.
type owner struct {
	kind            *kuberoutes.Kind
	object          kuberoutes.Object
	ref             kuberoutes.Ref
	present, status gatewayStatus // status lacks the listeners
	drafts          []*draft
	parent          *parent
	// refused is why it is not accepted, and idle is why it serves nothing.
	refused, idle problem
}

func newOwner(kind *kuberoutes.Kind, o kuberoutes.Object, present gatewayStatus) *owner {
	return &owner{kind: kind, object: o, ref: kuberoutes.RefOf(kind, o), present: present}
}

// site is a Gateway with its ListenerSets.
type site struct {
	*gateway
	address    netip.Addr
	internal   bool     // the Gateway stays off the shared address, and claims no hosts there
	owners     []*owner // the Gateway, then its ListenerSets by age
	ports      map[int]*port
	count      int // of listeners
	client     clientCertificate
	acceptance condition // of the Gateway
}

// clientCertificate identifies a Gateway to backends. The zero value means none.
type clientCertificate struct {
	ref     spec.TLSRef
	invalid bool
}

const listenersNotValid = "ListenersNotValid"

// translateGateways returns this controller's Gateways and their ListenerSets.
func (t *translation) translateGateways() (owners []*owner) {
	list := slices.DeleteFunc(kuberoutes.ByAge[*gateway](t.Objects, gateways), func(g *gateway) bool { return !t.isOurs(t.classOf(g)) })
	sets := map[kuberoutes.Name][]*listenerSet{}
	for _, s := range kuberoutes.ByAge[*listenerSet](t.Objects, listenerSets) {
		if r := s.Spec.ParentRef; r.is(group, gateways.Name, gateways.Name) {
			name := kuberoutes.Name{Namespace: cmp.Or(r.Namespace, s.Metadata.Namespace), Name: r.Name}
			sets[name] = append(sets[name], s)
		}
	}
	if t.shared == nil {
		for i, a := range assignAddresses(list, t.Addresses) {
			s := t.draftSite(list[i], a, sets[kuberoutes.NameOf(list[i])])
			t.completeSite(s) // before the next one, which gets the ports that are left
			owners = append(owners, s.owners...)
		}
		return owners
	}
	var sites []*site
	for _, g := range list {
		s := t.draftSite(g, t.shareAddress(g), sets[kuberoutes.NameOf(g)])
		sites, owners = append(sites, s), append(owners, s.owners...)
	}
	t.permitRoutes(owners) // before the certificates, which depend on the hosts of routes
	for _, s := range sites {
		t.completeSite(s)
	}
	t.guardHosts()
	return owners
}

func (t *translation) classOf(g *gateway) *gatewayClass {
	return kuberoutes.Get[*gatewayClass](t.Objects, classes, "", g.Spec.GatewayClassName)
}

func (t *translation) draftSite(g *gateway, a assignment, sets []*listenerSet) *site {
	o := newOwner(gateways, g, g.Status)
	s := &site{gateway: g, address: a.address, internal: a.internal, owners: []*owner{o}, ports: map[int]*port{}}
	t.draftListeners(s, o, g.Spec.Listeners)
	s.acceptance = t.acceptGateway(s, a)
	o.idle = cmp.Or(problemIf("AddressNotAssigned", t.Binding.Problem), a.problem, t.rejection("Invalid", o.ref))
	if o.refused.exists() {
		o.idle = problem{"Invalid", o.refused.message}
	}
	for _, set := range sets {
		t.addListenerSet(s, set)
	}
	if a.address.IsValid() {
		o.status.Addresses = []address{{"IPAddress", a.address.String()}}
	} else if t.shared != nil && !o.idle.exists() { // external-dns would publish the hosts of an idle Gateway
		o.status.Addresses = t.publishedAddresses()
	}
	return s
}

// completeSite adds the keys of a site, and sets the conditions of its owners.
func (t *translation) completeSite(s *site) {
	g, o := s.gateway, s.owners[0]
	unresolved := t.openSite(s)
	unreachable := t.unreachable(s)
	attachedSets := 0
	for _, each := range s.owners {
		if !each.idle.exists() && !slices.ContainsFunc(each.drafts, (*draft).isValid) {
			each.idle = problem{"Invalid", "No listener is valid."}
		}
		t.publish(s, each)
		if each != o {
			each.status.Conditions = []condition{each.refused.denies(accepted), cmp.Or(each.idle, unreachable).denies(programmed)}
			if !each.refused.exists() {
				attachedSets++
			}
		}
	}
	o.status.AttachedListenerSets = &attachedSets
	o.status.Conditions = []condition{s.acceptance, cmp.Or(o.idle, unreachable).denies(programmed), unresolved.denies(resolvedRefs)}
	if slices.ContainsFunc(g.Spec.Listeners, func(l listenerSpec) bool { return g.validationOf(l.Port).isInsecure() }) {
		o.status.Conditions = append(o.status.Conditions,
			problem{"ConfigurationChanged", "Clients need no certificate, because the mode is AllowInsecureFallback."}.affirms(insecureFrontend))
	}
}

// unreachable returns why clients can't reach an open site yet. Its keys exist nevertheless.
func (t *translation) unreachable(s *site) problem {
	if t.shared != nil && len(t.Published) == 0 {
		return problemf("AddressNotAssigned", "The Service %s has no address yet.", cmp.Or(t.Binding.Service, "of the controller"))
	}
	if t.shared != nil || t.Listening == nil {
		return t.unopened()
	}
	for number, p := range xslices.ByKey(s.ports) {
		if open := p.socket; open != nil && !t.Listening(open.name) {
			return problemf("Pending", "No node listens on port %d of %s: a node needs this address, and --kubernetes-addresses.", number, s.address)
		}
	}
	return problem{}
}

// acceptGateway sets the Gateway's field refused, and returns its condition Accepted.
func (t *translation) acceptGateway(s *site, a assignment) condition {
	o := s.owners[0]
	refused := slices.IndexFunc(o.drafts, func(d *draft) bool { return d.refused.exists() })
	switch o.refused = t.classProblem(t.classOf(s.gateway)); {
	case o.refused.exists():
	case s.Spec.Infrastructure.ParametersRef != nil:
		o.refused = problem{"InvalidParameters", "The controller has no parameters: remove infrastructure.parametersRef."}
	case a.problem.reason == unsupportedAddress:
		o.refused = a.problem
	case !slices.ContainsFunc(o.drafts, func(d *draft) bool { return !d.refused.exists() }):
		o.refused = problem{listenersNotValid, "No listener is accepted."}
	case refused >= 0:
		return problemf(listenersNotValid, "The listener %s is not accepted.", o.drafts[refused].Name).affirms(accepted)
	}
	return o.refused.denies(accepted)
}

func (t *translation) addListenerSet(s *site, set *listenerSet) {
	o, g := newOwner(listenerSets, set, set.Status), s.owners[0]
	s.owners = append(s.owners, o)
	switch {
	case !t.selects(s.Spec.AllowedListeners.Namespaces, g.ref.Namespace, o.ref.Namespace):
		o.refused = problem{"NotAllowed", "The Gateway's allowedListeners don't include this namespace."}
	case g.refused.exists():
		o.refused = problem{"ParentNotAccepted", "The Gateway is not accepted."}
	default:
		t.draftListeners(s, o, set.Spec.Listeners)
		if !slices.ContainsFunc(o.drafts, (*draft).isValid) {
			o.refused = problem{listenersNotValid, "No listener is valid."}
		}
	}
	o.idle = cmp.Or(o.refused, t.rejection("Invalid", o.ref))
	if !o.idle.exists() && g.idle.exists() {
		o.idle = problem{"ParentNotProgrammed", "The Gateway is not programmed."}
	}
}

// publish makes the listeners of o available to routes.
func (t *translation) publish(s *site, o *owner) {
	p := &parent{gateway: s.owners[0].ref, client: s.client}
	for _, d := range o.drafts {
		l := new(d.listener())
		l.conflicted = t.shared != nil && d.conflict.reason == hostnameConflict
		if d.isValid() && !o.idle.exists() {
			l.socket = s.ports[d.Port].socket
		}
		p.listeners = append(p.listeners, l)
	}
	o.parent = t.parents.keep(o.ref, p)
}

// reportListeners completes the status of o.
func (t *translation) reportListeners(o *owner) {
	status := o.status
	status.Conditions = t.conditions(o.object, o.present.Conditions, status.Conditions...)
	for i, d := range o.drafts {
		l := listenerStatus{Name: d.Name, AttachedRoutes: t.attached[o.parent.listeners[i]], SupportedKinds: []reference{}}
		for _, kind := range d.kinds {
			l.SupportedKinds = append(l.SupportedKinds, reference{Group: new(group), Kind: kind})
		}
		var present []condition
		if at := slices.IndexFunc(o.present.Listeners, func(p listenerStatus) bool { return p.Name == d.Name }); at >= 0 {
			present = o.present.Listeners[at].Conditions
		}
		l.Conditions = t.conditions(o.object, present, d.conditions()...)
		status.Listeners = append(status.Listeners, l)
	}
	t.setStatus(o.kind, o.object, o.present, status)
}

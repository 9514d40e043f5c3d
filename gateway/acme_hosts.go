package gateway

import (
	"cmp"
	"maps"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// ACMEHosts returns the hosts for which gateway/config/acme requests certificates, or nil without that section. Only
// listed hosts can be wildcards. It reads all routes, tenants and instances.
func (t *Table) ACMEHosts() map[string]spec.HostOrigin {
	section := t.ACME()
	if section == nil {
		return nil
	}
	origins, words := map[string]spec.HostOrigin{}, map[spec.Host]bool{}
	for _, host := range section.Hosts {
		switch host {
		case spec.HostsOfRoutes, spec.HostsOfTenants, spec.HostsOfAnnouncements:
			words[host] = true
		default:
			origins[string(host)] = spec.OriginListed
		}
	}
	add := func(origin spec.HostOrigin, hosts []spec.Host) {
		for _, host := range hosts {
			if _, wildcard := host.Wildcard(); !wildcard {
				origins[string(host)] = cmp.Or(origins[string(host)], origin)
			}
		}
	}
	if words[spec.HostsOfRoutes] {
		add(spec.OriginRoute, t.operatorsHosts((*spec.Route).OnDefaultListener))
	}
	if len(section.Listeners) > 0 {
		add(spec.OriginListener, t.listenersHosts(section.Listeners))
	}
	if words[spec.HostsOfTenants] {
		add(spec.OriginTenant, t.tenantsHosts())
	}
	if words[spec.HostsOfAnnouncements] {
		add(spec.OriginAnnounced, t.announcedHosts(section))
	}
	return origins
}

// operatorsHosts returns the hosts of the selected live routes of operators and files.
func (t *Table) operatorsHosts(selected func(*spec.Route) bool) (hosts []spec.Host) {
	for _, v := range t.plan.Verdicts.Under(plan.RoutePrefix) {
		r := cmp.Or(v.Replaced, v.Route)
		if r != nil && !r.Blocked && r.Layer != plan.LayerAnnounced && r.Spec.ManagedBy == "" && selected(r.Spec) {
			hosts = append(hosts, r.Spec.Hosts...)
		}
	}
	return hosts
}

// listenersHosts returns the hosts in the settings and routes of listeners. A listener whose address only other nodes
// know counts as one with TLS.
func (t *Table) listenersHosts(names []spec.ListenerName) (hosts []spec.Host) {
	secure := map[spec.ListenerName]bool{}
	for _, name := range names {
		l := t.plan.Settings.Listeners[name]
		secure[name] = l.Address == "" || l.Address.Scheme() == "https"
		if secure[name] && l.Spec != nil && l.Spec.ManagedBy == "" {
			hosts = slices.AppendSeq(hosts, maps.Keys(l.Spec.Hosts))
		}
	}
	return append(hosts, t.operatorsHosts(func(r *spec.Route) bool {
		return slices.ContainsFunc(r.Listeners, func(name spec.ListenerName) bool { return secure[name] })
	})...)
}

// tenantsHosts leaves out the tenants that a canary changes, because an abort couldn't take a certificate back.
func (t *Table) tenantsHosts() (hosts []spec.Host) {
	for key, v := range t.plan.Verdicts.Under(plan.TenantPrefix) {
		if tenant := v.Tenant; !tenant.Blocked && tenant.Spec.IsEnabled() && !t.plan.View.Overlay().Has(kv.Key(key)) {
			hosts = append(hosts, tenant.Hosts...)
		}
	}
	return hosts
}

// announcedHosts returns the hosts of served announcements that an operator has allowed by a grant or a domain. The
// grants are checked again here, because the clients of an agent's socket need none to announce a host.
func (t *Table) announcedHosts(section *spec.ACME) (hosts []spec.Host) {
	private := map[spec.Host]bool{} // a service must not publish these names
	for _, host := range t.operatorsHosts(func(r *spec.Route) bool { return !r.OnDefaultListener() }) {
		private[host] = true
	}
	for _, v := range t.plan.Verdicts.Under(plan.InstancePrefix) {
		instance, r := v.Fleet.Trusted(), t.plan.Verdicts.Get(plan.RoutePrefix+v.Fleet.ID).GetRoute()
		if instance == nil || len(instance.Hosts) == 0 || r == nil || r.Blocked || r.Layer != plan.LayerAnnounced {
			continue
		}
		granted := slices.ContainsFunc(t.plan.Settings.Grants(), func(g spec.Grant) bool { return g.Covers(v.Fleet.ID, instance) })
		for _, host := range instance.Hosts {
			if (granted || section.InDomains(host)) && !private[host] {
				hosts = append(hosts, host)
			}
		}
	}
	return hosts
}

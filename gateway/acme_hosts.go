package gateway

import (
	"cmp"
	"iter"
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

// ACMEHostsFromFiles returns the hosts in a result of ACMEHosts that this node wouldn't have without its files. The value is
// what the files contribute: the host, or its origin if they have only the section that selects it.
func (t *Table) ACMEHostsFromFiles(origins map[string]spec.HostOrigin) map[string]string {
	isStored := func(key string) bool { return t.plan.Versions.Get(key) != nil }
	stored := map[spec.Host]bool{}
	add := func(hosts iter.Seq[spec.Host]) {
		for host := range hosts {
			stored[host] = true
		}
	}
	for _, v := range t.plan.Results.Under(plan.RoutePrefix) {
		if r := v.Route; r != nil && r.Layer == plan.LayerOperator && !r.Invalid {
			add(slices.Values(r.Spec.Hosts))
		}
	}
	for key, v := range t.plan.Results.Under(plan.TenantPrefix) {
		if isStored(key) {
			add(slices.Values(v.Tenant.Hosts))
		}
	}
	for name, l := range t.plan.Settings.Listeners {
		if l.Spec != nil && isStored(plan.ListenerPrefix+string(name)) {
			add(maps.Keys(l.Spec.Hosts))
		}
	}
	sources, sectionIsStored := map[string]string{}, isStored("gateway/config/acme")
	for host, origin := range origins {
		switch {
		case origin == spec.OriginListed && sectionIsStored:
		case origin == spec.OriginListed, origin != spec.OriginAnnounced && !stored[spec.Host(host)]:
			sources[host] = host
		case !sectionIsStored:
			sources[host] = "@" + string(origin)
		}
	}
	return sources
}

// ACMEListeners returns the listeners that need a certificate, for each host of the listeners in gateway/config/acme.
func (t *Table) ACMEListeners() map[string][]spec.ListenerName {
	all := map[string][]spec.ListenerName{}
	for _, name := range cmp.Or(t.ACME(), new(spec.ACME)).Listeners {
		for _, host := range t.listenersHosts([]spec.ListenerName{name}) {
			all[string(host)] = append(all[string(host)], name)
		}
	}
	for _, host := range t.tenantsHosts() {
		if names := all[string(host)]; names != nil {
			all[string(host)] = append(names, spec.ListenerHTTPS)
		}
	}
	return all
}

// HostsInUse returns the hosts of enabled tenants, and of the live routes of operators and files.
func (t *Table) HostsInUse() map[string]bool {
	used := map[string]bool{}
	for _, host := range slices.Concat(t.operatorsHosts(func(*spec.Route) bool { return true }), t.tenantsHosts()) {
		used[string(host)] = true
	}
	return used
}

// operatorsHosts returns the hosts of the selected live routes of operators and files.
func (t *Table) operatorsHosts(selected func(*spec.Route) bool) (hosts []spec.Host) {
	for _, v := range t.plan.Results.Under(plan.RoutePrefix) {
		r := cmp.Or(v.Replaced, v.Route)
		if r != nil && !r.Invalid && r.Layer != plan.LayerAnnounced && r.Spec.ManagedBy == "" && selected(r.Spec) {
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
	for key, v := range t.plan.Results.Under(plan.TenantPrefix) {
		if tenant := v.Tenant; !tenant.Invalid && tenant.Spec.IsEnabled() && !canaryOverlay(t.plan.View).Has(kv.Key(key)) {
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
	for _, v := range t.plan.Results.Under(plan.InstancePrefix) {
		r := t.plan.Results.Get(plan.RoutePrefix + v.Service.ID).GetRoute()
		if !servesOwnInstances(r) || (r.HasSettings() && !r.Spec.OnDefaultListener()) {
			continue
		}
		for _, instance := range v.Service.Trusted(r) {
			granted := slices.ContainsFunc(t.plan.Settings.Grants(), func(g spec.Grant) bool { return g.Covers(v.Service.ID, instance) })
			for _, host := range instance.Hosts {
				allowed := granted || section.InDomains(host)
				served := r.Layer == plan.LayerAnnounced || slices.Contains(r.Spec.Hosts, host)
				if allowed && served && !private[host] {
					hosts = append(hosts, host)
				}
			}
		}
	}
	return hosts
}

// servesOwnInstances reports whether r, which may be nil, is a live announced route or an operator's copy of one.
func servesOwnInstances(r *plan.Route) bool {
	if r == nil || r.Invalid {
		return false
	}
	return r.Layer != plan.LayerStatic && string(r.Spec.Cluster) == r.ID
}

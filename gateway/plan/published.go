package plan

import (
	"fmt"
	"slices"

	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// This file warns when a change exposes an announced service. A private route is a configured route that is absent from the listener
// http or https, for example
//
//	{path: "/internal/{**rest}", listeners: [intranet]}
//
// It reserves its hosts and paths: a service that announces /internal/jobs is not served on the default listeners. Deleting the
// route would publish that service.

// Published returns a notice for each route that keeps an announced route from the default listeners in before, but not
// in after. A route does that by reserving its paths for other listeners, or by having its id.
func Published(before, after *Plan) (notices spec.Faults) {
	var announced, private []*Route
	isReserved := func(r *Route) bool {
		return slices.ContainsFunc(private, func(guard *Route) bool { return reservesAsMuch(guard.Spec, r.Spec) })
	}
	read := false
	for c := range after.Since(before) {
		if c.Old == nil || !c.Old.hidesServices() {
			continue
		}
		if !read {
			announced, private = after.announcedAndPrivate()
			read = true
		}
		old := c.Old.Route
		stays := old == nil || isReserved(old)
		for _, r := range announced {
			releasesID := r.Key == c.Key && !isReserved(r)
			if releasesID || (!stays && overlaps(r, old) && !after.keepsClosed(c.Now, old, r)) {
				notices = append(notices, spec.Fault{Key: c.Key, Problem: fmt.Sprintf(
					"no longer hides the announced route %q, which is served on the default listeners; to prevent that, stop its instances, or keep a route with listeners for its paths", r.ID)})
				break
			}
		}
	}
	SortFaults(notices)
	return notices
}

// keepsClosed reports whether v has the old private route, now disabled, which still protects its paths at the service's backend.
func (p *Plan) keepsClosed(v *Result, old, service *Route) bool {
	if !v.ProtectsWhileDisabled() || !spec.SameRequests(old.Spec, v.Disabled.Spec) {
		return false
	}
	protected := xslices.Without(p.Deliveries(v.Disabled, Configured), func(d Delivery) bool { return d.Path().Literals() == 0 })
	return p.Deliveries(service, Direct).Reaches(protected.Listed())
}

// hidesServices reports whether the result belongs to a private route, or to a disabled route with the id of an announced route.
func (v *Result) hidesServices() bool {
	if v.Route != nil {
		return v.Route.isPrivate()
	}
	return slices.ContainsFunc(v.Hidden, func(r *Route) bool { return r.Layer == LayerAnnounced })
}

// isPrivate reports whether a configured route is missing on one of the default listeners.
func (r *Route) isPrivate() bool {
	on := r.Spec.ServedOn()
	return r.Spec.ManagedBy == "" && !(slices.Contains(on, spec.ListenerHTTP) && slices.Contains(on, spec.ListenerHTTPS))
}

// announcedAndPrivate returns the valid routes that are announced or have inheritAccess, and the private routes.
func (p *Plan) announcedAndPrivate() (announced, private []*Route) {
	for _, v := range p.Results.Under(RoutePrefix) {
		switch r := v.Route; {
		case r == nil:
		case r.isPrivate():
			private = append(private, r)
		case r.InheritsAccess() && !r.Invalid:
			announced = append(announced, r)
		}
	}
	return announced, private
}

// reservesAsMuch reports whether a private route certainly reserves the hosts and paths of another route.
func reservesAsMuch(private, other *spec.Route) bool {
	samePaths := private.Path == other.Path && private.PathRegex == other.PathRegex && private.ExactPath == other.ExactPath
	return samePaths && slices.Equal(private.Hosts, other.Hosts) && isSpecific(private)
}

// overlaps reports whether an announced route may match requests that a private route reserves.
func overlaps(announced, private *Route) bool {
	guard := routing.NewRule(private.ID, private.Spec, nil)
	guard.Order = lastOrder
	return routing.NewRule(announced.ID, announced.Spec, nil).Opens(guard)
}

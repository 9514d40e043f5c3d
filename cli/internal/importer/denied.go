package importer

import (
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// maxCopiedRanges is how many copies of denied ranges the routes may have together. A shorter list stays in the routes,
// because gateway/config/access also applies to routes that were not imported.
const maxCopiedRanges = 2000

// shareDenied moves the ranges that all routes refuse to gateway/config/access. Routes with a fixed response count as
// refusing them, because nginx responds before it checks addresses.
func (b *Builder) shareDenied(routes []*Route) {
	copies := map[spec.CIDR]int{}
	var listing, others []*Route
	for _, r := range routes {
		for _, denied := range Unique(r.denied) {
			copies[denied]++
		}
		switch {
		case r.denied != nil:
			listing = append(listing, r)
		case r.Respond == nil && r.Redirect == nil && !r.OnlyRedirects():
			others = append(others, r)
		}
	}
	if len(listing) < 2 {
		return
	}
	isShared := func(denied spec.CIDR) bool {
		return copies[denied] == len(listing) && !slices.ContainsFunc(others, func(r *Route) bool { return r.admits(denied) })
	}
	var shared []spec.CIDR
	for _, denied := range Unique(listing[0].denied) {
		if isShared(denied) {
			shared = append(shared, denied)
		} else {
			delete(copies, denied)
		}
	}
	from := listing[0].From
	if len(shared)*len(listing) <= maxCopiedRanges {
		if len(listing[0].denied)*len(listing) > maxCopiedRanges {
			b.Note(from, "each route has its own list of denied addresses, because some location admits them; one list in config.access would be much smaller")
		}
		return
	}
	if !b.Add("config", "access", &spec.Access{IPDenyList: shared}, from) {
		return
	}
	b.Note(from, "the %d ranges that all sites deny are in config.access, which also applies to redirects, fixed responses and your other routes", len(shared))
	for _, r := range listing {
		own := xslices.Without(r.denied, func(denied spec.CIDR) bool { return copies[denied] == len(listing) })
		r.denied = nil
		r.DenyClients(own)
	}
}

// admits reports whether the list of allowed addresses may admit a client of the range.
func (r *Route) admits(clients spec.CIDR) bool {
	overlaps := func(allowed spec.CIDR) bool { return allowed.Prefix().Overlaps(clients.Prefix()) }
	return r.IPAllowList == nil || slices.ContainsFunc(r.IPAllowList, overlaps)
}

package spec

import "slices"

// Rank is the position of a service among those that announce the same host and path. The service with the lowest rank gets the
// requests. A service that starts later gets a higher rank, so a running service keeps its host.
type Rank struct {
	Route RouteID `json:"route" owner:"none" required:"true" doc:"route id of the service"`
	Rank  int     `json:"rank,omitzero" owner:"none" doc:"its rank; the lowest gets the requests"`
	Hosts []Host  `json:"hosts,omitzero" owner:"none" doc:"the hosts for which it has this rank; empty: all hosts of the instance"`
}

// Ranks are the ranks of an instance's own service, and of the services that come before it.
type Ranks []Rank

// AppliesTo reports whether the rank holds for one of the instance's hosts.
func (r Rank) AppliesTo(host Host) bool { return len(r.Hosts) == 0 || slices.Contains(r.Hosts, host) }

// Of returns the rank of a service for a host, or 0 if it has none. Instances that started without seeing each other can state
// different ranks. The highest one then counts, because an instance that has missed another service can only have chosen too low
// a rank.
func (all Ranks) Of(route RouteID, host Host) (rank int) {
	for _, r := range all {
		if r.Route == route && r.AppliesTo(host) {
			rank = max(rank, r.Rank)
		}
	}
	return rank
}

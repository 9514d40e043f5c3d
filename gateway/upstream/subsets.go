package upstream

import (
	"cmp"
	"slices"
	"time"

	"grapevine/gateway/announced/endpoints"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// subsets divides the destinations of a cluster by their versions and endpoints. It is immutable.
type subsets struct {
	header         string // with the requested version; "" if requests can't choose one
	defaultVersion string
	// versions contains each version that requests can choose. The entry "" stands for all destinations.
	versions   map[string]*serviceVersion
	timeoutCap time.Duration
	standbys   []*plan.Standby
	planned    *plan.Cluster
	sides      map[*plan.Side]*subsets // the subsets for the requests of each side route
	isSide     bool
}

// serviceVersion describes the destinations that have the same version.
type serviceVersion struct {
	name      string
	lists     []*endpoints.List // sorted by digest
	endpoints *endpoints.Table  // nil without lists
	unlisted  bool              // a destination has no list, and so accepts all requests
}

// newSubsets returns nil if every destination can get every request. before is the replaced cluster, or nil.
func newSubsets(planned *plan.Cluster, settings *plan.Settings, before *Cluster) *subsets {
	if !planned.Ref.HasSubsets {
		return nil
	}
	header := planned.Policy.Versions.HeaderName()
	s := &subsets{
		header: header, sides: map[*plan.Side]*subsets{}, standbys: planned.Standbys(), planned: planned,
		timeoutCap: plan.FirstSet(spec.DefaultTimeoutCap, settings.Timeouts.Cap),
	}
	if header != "" {
		s.defaultVersion = planned.Policy.Versions.Default
	}
	s.fillVersions(nil, before)
	for _, standby := range s.standbys {
		if side := standby.Side; side != nil && s.sides[side] == nil {
			own := *s
			own.isSide = true
			own.fillVersions(side, before)
			s.sides[side] = &own
		}
	}
	return s
}

// fillVersions sets s.versions from the destinations of a side route, or from the others that are no standbys if side is nil.
func (s *subsets) fillVersions(side *plan.Side, before *Cluster) {
	s.versions = map[string]*serviceVersion{"": {}}
	for _, d := range s.planned.Destinations {
		list := d.Endpoints
		if side != nil && d.Standby != nil && d.Standby.Side == side {
			list = d.Standby.Endpoints
		} else if side != nil || d.Standby != nil {
			continue
		}
		s.add("", list)
		if s.header != "" {
			s.add(d.Version, list)
		}
	}
	for _, v := range s.versions {
		v.mergeLists(before)
	}
}

// of returns the subsets for the requests of a route, which may be nil.
func (s *subsets) of(route *plan.Route) *subsets {
	if side := s.planned.SideOf(route); side != nil {
		return s.sides[side]
	}
	return s
}

func (s *subsets) add(version string, list *endpoints.List) {
	v := s.versions[version]
	if v == nil {
		v = &serviceVersion{name: version}
		s.versions[version] = v
	}
	if list == nil {
		v.unlisted = true
	} else if !slices.Contains(v.lists, list) {
		v.lists = append(v.lists, list)
	}
}

// mergeLists builds the table of endpoints, or takes it from the replaced cluster if the lists are the same.
func (v *serviceVersion) mergeLists(before *Cluster) {
	if len(v.lists) == 0 {
		return
	}
	slices.SortFunc(v.lists, func(a, b *endpoints.List) int { return cmp.Compare(a.Digest, b.Digest) })
	if before != nil && before.subsets != nil {
		if old := before.subsets.versions[v.name]; old != nil && slices.Equal(old.lists, v.lists) {
			v.endpoints = old.endpoints
			return
		}
	}
	v.endpoints = endpoints.NewTable(v.lists)
}

// subset selects the destinations that can get a request.
type subset struct {
	version      string              // "": all versions
	endpoint     *endpoints.Endpoint // nil: only destinations without a list
	standbys     uint64              // bit i is set if subsets.standbys[i] may receive the request
	onlyStandbys bool                // the request has a side route, or the path for a standby with its own prefix
}

func (s subset) includes(d *plan.Destination, standbys []*plan.Standby) bool {
	if d.Standby == nil && s.onlyStandbys {
		return false
	}
	if d.Standby != nil && s.standbys&(1<<slices.Index(standbys, d.Standby)) == 0 {
		return false
	}
	return (s.version == "" || s.version == d.Version) && (d.Endpoints == nil || s.endpoint != nil && s.endpoint.In(d.Endpoints))
}

// destinationSetOf returns the current destination set of a subset.
func (c *Cluster) destinationSetOf(s subset) *destinationSet {
	key := struct {
		version, lists string
		standbys       uint64
		onlyStandbys   bool
	}{version: s.version, standbys: s.standbys, onlyStandbys: s.onlyStandbys}
	if s.endpoint != nil {
		key.lists = s.endpoint.Lists
	}
	known := c.destinationSet.Load().subsets
	if l, ok := known.Load(key); ok {
		return l.(*destinationSet)
	}
	grades := c.grades()
	for i := range grades {
		if !s.includes(&c.Planned.Destinations[i], c.subsets.standbys) {
			grades[i] = gradeNone
		}
	}
	l := c.selectDestinationsByGrades(grades, time.Now())
	// With the cluster's counter, clients that alternate between two subsets would skip half of the destinations.
	l.turn = newTurns()
	stored, _ := known.LoadOrStore(key, l)
	return stored.(*destinationSet)
}

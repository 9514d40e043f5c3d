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
		header: header, versions: map[string]*serviceVersion{"": {}}, standbys: planned.Standbys(), planned: planned,
		timeoutCap: plan.FirstSet(spec.DefaultTimeoutCap, settings.Timeouts.Cap),
	}
	if header != "" {
		s.defaultVersion = planned.Policy.Versions.Default
	}
	for _, d := range planned.Destinations {
		if d.Standby != nil {
			continue
		}
		s.add("", d.Endpoints)
		if header != "" {
			s.add(d.Version, d.Endpoints)
		}
	}
	for _, v := range s.versions {
		v.mergeLists(before)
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
	onlyStandbys bool                // the request has the path for a standby with its own prefix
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

package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/announced/endpoints"
	"grapevine/gateway/spec"
)

// Service is the set of all instances that announce themselves for one route id, with the route and the destinations that result
// from them. It is immutable.
type Service struct {
	ID      string
	Members []Member // by id
	// IdleStandbys are the ids of the members with another prefix that become standbys when no elected instance can serve.
	IdleStandbys []string
	// route is the announced route. It stays for a while after the last instance is gone (see Until). It is nil if there is no
	// route.
	route          *spec.Route
	destinations   []Destination // the members that serve, by id
	standbys       []*Standby
	standbyMembers []Destination // the members that serve as standbys
	sides          []*Side       // the definitions that have a side route
	side           *Side         // set only in Side.service
	unready        []*Instance   // the members that report that they are not ready
	placeholders   []*Instance   // stand for the instances that are starting; they are not members
	displaced      bool          // the cluster with its id discovers its instances, so no member serves
	sum            digest        // the digest of the route and its destinations
	// lists contains the endpoints of the members, by digest.
	lists map[string]*endpoints.List
	// formerEndpoints keeps the endpoints of the last destinations while the service has no destinations. It is nil if one of those
	// destinations had no list of endpoints.
	formerEndpoints *endpoints.Table
	// Until is when a route without instances expires. It is zero if there are instances, and during a maintenance.
	Until time.Time
	life  // the state and history, which outlive the instances
}

// Member is an instance of a Service. Why is empty if the instance is one of the elected destinations. Otherwise it gives the
// reason why it is not, for users to read.
type Member struct {
	*Instance
	Why          string
	HasSideRoute bool // it is not elected, but serves hosts or paths of its own
}

func (p *planner) service(id string) *Service {
	return p.resultEdit.Get(InstancePrefix + id).GetService()
}

// GetService returns the service of a result, or nil. v may be nil.
func (v *Result) GetService() *Service {
	if v == nil {
		return nil
	}
	return v.Service
}

// serviceKeys returns the keys of all services. p may be nil.
func (p *Plan) serviceKeys() (keys []string) {
	if p == nil {
		return nil
	}
	for key := range p.Results.Under(InstancePrefix) {
		keys = append(keys, key)
	}
	return keys
}

// validateService decides which instances of a route id get requests, and which route they define. It returns nil if there
// are no instances, and the service is forgotten.
func (p *planner) validateService(key string) *Result {
	f := &Service{ID: IDOf(key), displaced: p.discovers(IDOf(key))}
	f.stored = p.storedRecord(f.ID)
	size := 0
	for range p.announced.instances.Under(key + "/") {
		size++
	}
	f.Members = make([]Member, 0, size)
	usable := make([]*Instance, 0, size)
	for _, i := range p.announced.instances.Under(key + "/") {
		if i.Problem == stillStarting {
			f.placeholders = append(f.placeholders, i)
			continue
		}
		m := Member{Instance: i, Why: i.Problem}
		if m.Why == "" && f.displaced { // otherwise its route would lead to the discovered instances
			m.Why = "cluster " + f.ID + " discovers its instances; announce another route id"
		}
		if m.Why == "" {
			m.Why = p.newerClaim(i)
		}
		if m.Why == "" {
			m.Why = p.readEndpoints(f, i)
		}
		if m.Why == "" && i.Spec.Unready {
			m.Why = "it reports that it is not ready"
			f.unready = append(f.unready, i)
		}
		f.Members = append(f.Members, m)
		if m.Why == "" {
			usable = append(usable, i)
		}
	}
	v := &Result{Service: f}
	if len(usable) > 0 {
		p.runElection(f, preferTrusted(usable))
	}
	p.noteDue(key, p.completeService(f))
	if f.keeps == keepNothing {
		return nil
	}
	v.Sum = f.sum
	if notice := f.notice(key); notice != nil {
		v.Notices = spec.Faults{*notice}
	}
	return v
}

// newerClaim returns the reason why i gets no requests if another instance has announced the same address later. Otherwise it
// returns "".
func (p *planner) newerClaim(i *Instance) string {
	if by := p.announced.contested.Get(string(i.Key)); by != nil {
		return fmt.Sprintf("instance %s announced the same address later; if one process serves both routes, announce them with the same instance id", by.name())
	}
	return ""
}

const isStandbyNote = "; it is a standby, and gets requests whenever no elected instance is usable"

// applyElection makes route the service's route, after the instance leader has won the election. The members that agree with leader
// on hosts, path, prefix and access become the destinations. The other members become standbys if they can.
func (f *Service) applyElection(leader *Instance, route *spec.Route) {
	f.route = route
	f.elected = &definition{route: f.route}
	f.sum = digestOf("fleet %s", spec.Encode(f.route))
	f.destinations = make([]Destination, 0, len(f.Members))
	var losers, otherPrefix []*Member
	for i := range f.Members {
		m := &f.Members[i]
		if m.Why != "" {
			continue
		}
		if m.shape != leader.shape {
			m.Why = fmt.Sprintf("it announces %s, but instance %s announces %s", m.definition(), leader.name(), leader.definition())
			losers = append(losers, m)
			switch {
			case !m.mayReplace(leader):
			case segmentsOf(m.Spec.PathRemovePrefix) == segmentsOf(leader.Spec.PathRemovePrefix):
				f.addStandby(m, leader, isStandbyNote)
			default:
				otherPrefix = append(otherPrefix, m)
			}
			continue
		}
		d := m.destination()
		d.Version = m.Spec.Version
		d.Endpoints = f.EndpointsOf(m.Instance)
		f.elected.add(m.Instance, d.Endpoints)
		f.destinations = append(f.destinations, d)
		f.sum.xor(m.sum)
	}
	f.addPrefixStandbys(otherPrefix, leader)
	f.addSides(losers, leader)
}

func (i *Instance) destination() Destination {
	d := Destination{ID: i.ID, Address: i.Spec.Address, Weight: 1, Region: i.Spec.Region, Status: i.Spec.Status, Instance: i}
	if weight := cmp.Or(i.Spec.OperatorWeight, i.Spec.Weight); weight != nil {
		d.Weight = *weight
		d.Weighted = true
	}
	if i.Draining() {
		d.Status = StatusDraining
	}
	return d
}

// route returns the route that a valid instance announces: requests for its path go to the cluster with the id
// of its route.
func (i *Instance) route() *spec.Route {
	s := i.Spec
	id := IDOf(ServiceKey(i.Key))
	r := &spec.Route{
		Meta: s.Meta, Hosts: s.Hosts, Path: s.Path, PathRemovePrefix: s.PathRemovePrefix, Cluster: spec.ClusterID(id),
		RequireAuth: s.RequireAuth, AllowAnonymous: s.AllowAnonymous,
	}
	r.ManagedBy = "" // an announcement must not pass for a generated route
	if len(s.Claims) > 0 {
		r.Auth = &spec.RouteAuth{Claims: s.Claims}
	}
	return r
}

// definition returns a text for messages with the properties on which all members must agree: path, hosts, prefix and access.
func (i *Instance) definition() string {
	words := []string{string(i.Spec.Path)}
	if len(i.Spec.Hosts) > 0 {
		words = append(words, fmt.Sprint("hosts=", i.Spec.Hosts))
	}
	if i.Spec.PathRemovePrefix != "" {
		words = append(words, "pathRemovePrefix="+string(i.Spec.PathRemovePrefix))
	}
	if i.Spec.RequireAuth || len(i.Spec.Claims) > 0 {
		words = append(words, "with a required token")
		for _, claim := range i.Spec.Claims {
			words = append(words, string(spec.Encode(claim)))
		}
	}
	if i.Spec.AllowAnonymous {
		words = append(words, "allowAnonymous")
	}
	return strings.Join(words, " ")
}

// notice describes members that don't serve, or returns nil if all do. It names at most three.
func (f *Service) notice(key string) *spec.Fault {
	const most = 3
	var names []string
	silent := 0
	for _, m := range f.Members {
		if m.Why == "" {
			continue
		}
		silent++
		if silent <= most {
			names = append(names, m.ID+": "+m.Why)
		}
	}
	if silent == 0 {
		return nil
	}
	if silent > most {
		names = append(names, "…")
	}
	state := "get no requests"
	if f.sides != nil {
		state = "are not elected"
	} else if f.standbys != nil && !f.electedCanServe() {
		state = "are not elected, and only standbys can serve"
	}
	return &spec.Fault{Key: key, Problem: fmt.Sprintf("%d of %d instances %s: %s", silent, len(f.Members), state, strings.Join(names, "; "))}
}

// useInstances makes the instances of the service f the destinations of the cluster, unless the cluster discovers its destinations
// or the store lists others. In the latter case, it adds a notice about key to v. f may be nil. It returns the service's digest if
// its instances are used.
func (c *Cluster) useInstances(key string, f *Service, v *Result) (sum digest) {
	operators := c.Layer == LayerOperator && len(c.Destinations) > 0
	switch {
	case !f.hasCluster() || c.Policy.Discover != nil:
	case !f.hasDestinations():
		if c.Layer == LayerAnnounced || (f.facts.maintained && !operators) {
			c.requireTokensOf(f.elected.route)
		}
	case operators:
		v.Notices = append(v.Notices, spec.Fault{
			Key: key, Field: "destinations",
			Problem: fmt.Sprintf("%d announced instances get no requests, because an operator has set destinations", len(f.destinations)),
		})
	default:
		others := f.standbyMembers
		if f.yields() { // the destinations of a file take over, and the draining instances stay until their requests have ended
			others = slices.Concat(others, c.Destinations)
		}
		c.Destinations = append(slices.Clip(f.destinations), others...)
		c.Layer, c.service = LayerAnnounced, f
		c.requireTokensOf(f.route)
		return f.sum
	}
	return digest{}
}

// requireTokensOf records in c whether an announced route requires a token, and with which claims.
func (c *Cluster) requireTokensOf(announced *spec.Route) {
	c.guarded = requiresToken(announced)
	if announced.Auth != nil {
		c.claims = announced.Auth.Claims
	}
}

package replay

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// Request is a recorded request with the headers, query parameters and cookies that the configurations refer to.
type Request struct {
	Method string
	URL    string // without the query
	Query  string // empty, or with its question mark
	Fields exchange.Fields
	Client netip.Addr
	// Listener is the named listener that has received it, or "" for a default one.
	Listener string

	known     map[uint32]bool // for the name of each field: its value is known
	truncated bool
}

// unknownValue replaces a value that no configuration contains.
const unknownValue = "unknown-value"

// dictionary translates hashes back to the names and values that configurations contain. Its keys are hashes of names.
type dictionary map[uint32]*term

type term struct {
	kind   kind
	name   string
	values map[uint32]string // by hash
}

func newDictionary(plans ...*plan.Plan) dictionary {
	d := dictionary{}
	// These headers identify a CORS preflight, and determine its route.
	d.add(header, "Origin")
	d.add(header, "Access-Control-Request-Method", "GET", "HEAD", "POST", "PUT", "PATCH", "DELETE")
	for _, p := range plans {
		for _, v := range p.Results.Under(plan.RoutePrefix) {
			for _, c := range conditionsOf(v.Route) {
				d.add(c.kind, c.Name, c.Value)
				d.add(c.kind, c.Name, c.Values...)
			}
		}
		d.addTenants(p)
		d.addVersions(p)
	}
	return d
}

func (d dictionary) add(k kind, name string, values ...string) *term {
	key := hashName(k, []byte(name))
	if d[key] == nil {
		d[key] = &term{k, name, map[uint32]string{}}
	}
	for _, value := range values {
		if k != header || !isAuthorization([]byte(name)) {
			d[key].values[hash([]byte(value))] = value
		}
	}
	return d[key]
}

func (d dictionary) addVersions(p *plan.Plan) {
	for _, v := range p.Results.Under(plan.ClusterPrefix) {
		if name := v.Cluster.Policy.Versions.HeaderName(); name != "" {
			for _, destination := range v.Cluster.Destinations {
				d.add(header, name, destination.Version)
			}
		}
	}
}

func (d dictionary) addTenants(p *plan.Plan) {
	if p.Settings.Tenancy == nil {
		return
	}
	name := p.Settings.Tenancy.HeaderName()
	if t := d.add(header, name); d[tenantField] == nil {
		d[tenantField] = t
	}
	for _, v := range p.Results.Under(plan.TenantPrefix) {
		d.add(header, name, v.Tenant.ID)
		for _, alias := range v.Tenant.Aliases {
			d.add(header, name, string(alias))
		}
	}
}

// restore returns a request that meets the same conditions as the recorded one, except those that undecided reports.
func (d dictionary) restore(r *request) *Request {
	q := &Request{known: map[uint32]bool{}, truncated: r.truncated}
	q.Method, q.URL, _ = strings.Cut(string(r.line[:r.length]), " ")
	if r.client != [16]byte{} {
		q.Client = netip.AddrFrom16(r.client).Unmap()
	}
	query := url.Values{}
	for _, f := range r.fields[:r.count] {
		t := d[f.name]
		if t == nil || t == d[tenantField] && q.Fields.Has(t.name) { // a trusted proxy's tenant header is recorded twice
			continue
		}
		value, known := t.values[f.value]
		if q.known[f.name] = known; !known {
			value = unknownValue
		}
		switch t.kind {
		case header:
			q.Fields.Add(t.name, []byte(value))
		case cookie:
			q.Fields.Add("Cookie", []byte(t.name+"="+value))
		case parameter:
			query.Add(t.name, value)
		}
	}
	if len(query) > 0 {
		q.Query = "?" + query.Encode()
	}
	return q
}

type condition struct {
	kind kind
	spec.Match
}

// conditionsOf returns the conditions of a route and of its split. r may be nil.
func conditionsOf(r *plan.Route) (all []condition) {
	if r == nil {
		return nil
	}
	add := func(k kind, matches []spec.Match) {
		for _, m := range matches {
			all = append(all, condition{k, m})
		}
	}
	add(header, r.Spec.Headers)
	add(parameter, r.Spec.Query)
	for _, share := range r.Spec.Split {
		add(header, share.Headers)
		add(cookie, share.Cookies)
	}
	return all
}

// undecided reports whether a condition of the route needs something that was not recorded.
func (q *Request) undecided(r *plan.Route) bool {
	return slices.ContainsFunc(conditionsOf(r), func(c condition) bool {
		known, present := q.known[hashName(c.kind, []byte(c.Name))]
		if !present {
			return q.truncated
		}
		return !known && (c.Regex != "" || c.Present == nil && c.kind == header && isAuthorization([]byte(c.Name)))
	})
}

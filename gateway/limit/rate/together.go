package rate

import (
	"net/netip"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/limit/usage"
	"grapevine/gateway/spec"
)

// together counts the requests of each caller, route or tenant on all nodes together.
type together struct {
	table  *usage.Table
	by     spec.RateBy
	header string // of by=header:NAME
}

// These are the kinds of names for usage.Table.Key. All nodes must agree on them.
const (
	kindAddress   = 'a'
	kindText      = 't'
	kindRealm     = 'k'
	kindRealmName = 'n'
	kindIssuer    = 'i'
)

// newTogether opens the table with a name, which must be the same on all nodes.
func newTogether(set *usage.Set, name string, by spec.RateBy, r Rule) *together {
	t := &together{table: set.Open(name, r.Limit, r.Window), by: by}
	if header, ok := strings.CutPrefix(string(by), "header:"); ok {
		t.header = header
	}
	return t
}

// close ends the exchange of the counts. t may be nil.
func (t *together) close() {
	if t != nil {
		t.table.Close()
	}
}

// take counts a request, or only returns the state of its caller in a dry run.
func (t *together) take(x *exchange.Exchange) (r Result, known bool) {
	if t.by == "caller" && x.Principal != "" {
		return t.takePrincipal(x), true
	}
	key, known := t.keyOf(x)
	if known {
		r = t.count(x, key)
	}
	return r, known
}

// takePrincipal counts a request under its caller's name and realm.
func (t *together) takePrincipal(x *exchange.Exchange) Result {
	name := t.keyOfText(kindText, x.Principal)
	realm := t.keyOfText(kindRealm, x.Realm.Kind) ^ t.keyOfText(kindRealmName, x.Realm.Name) ^ t.keyOfText(kindIssuer, x.Realm.Issuer)
	return t.count(x, name^realm)
}

func (t *together) keyOfText(kind byte, text string) uint64 {
	var memory [256]byte // a conversion would allocate from 33 bytes on
	return t.table.Key(kind, append(memory[:0], text...))
}

func (t *together) count(x *exchange.Exchange, key uint64) (r Result) {
	r.OK, r.Remaining, r.Reset = t.table.Take(key, timeOf(x), x.DryRun != nil)
	return r
}

func (t *together) keyOf(x *exchange.Exchange) (key uint64, known bool) {
	if t.by.IsGroup() {
		name, known := groupOf(t.by, x)
		return t.keyOfText(kindText, name), known
	}
	if t.header != "" {
		if value := x.Request.FieldsFor(t.header).Get(t.header); len(value) > 0 {
			return t.table.Key(kindText, value), true
		}
	}
	var ip [16]byte
	return t.table.Key(kindAddress, network(x.Request.Client, &ip)), x.Request.Client.IsValid()
}

// network returns the bytes of an address that identify a client, see Address.
func network(client netip.Addr, memory *[16]byte) []byte {
	if *memory = client.As16(); client.Unmap().Is4() {
		return memory[12:]
	}
	return memory[:8]
}

// Usage returns the counts of callers on all nodes. The program that runs the gateway connects it to the other nodes.
func (p *Policies) Usage() *usage.Set { return p.usage }

// NewEdge is like the function NewEdge, and also enforces scope=cluster. Edges with the same name then count together
// on all nodes. The name of gateway/config/edge is "".
func (p *Policies) NewEdge(name string, s *spec.Edge, further exchange.Step, open *Connections, before *Edge, c Counter) *Edge {
	e := NewEdge(s, further, open, before, c)
	if e == nil || e.requests == nil || s.Scope != "cluster" {
		p.KeepEdges(func(other string) bool { return other != name })
		return e
	}
	e.together = newTogether(p.usage, "edge/"+name, "client", e.rule())
	e.requests, p.edges[name] = nil, e.together
	e.refusal.rule += onAllNodes
	return e
}

// KeepEdges forgets the counts of the edges for whose name exists returns false.
func (p *Policies) KeepEdges(exists func(name string) bool) {
	for name, t := range p.edges {
		if !exists(name) {
			t.close()
			delete(p.edges, name)
		}
	}
}

// onAllNodes follows the description of a limit.
const onAllNodes = " on all nodes together"

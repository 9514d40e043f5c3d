package selection

import (
	"crypto/sha256"
	"fmt"

	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// access describes what a route says about its callers.
type access struct {
	route *plan.Route
	rule  *routing.Rule
	// sent and forwarded are the depths of its path, as clients send it and as the backend receives it.
	sent, forwarded int
	group           string // in the index: its BackendSet, filesGroup, or "" if it has neither
	// kinds are those of its own checks. demands is the same, but is Who if it has only the token of the default provider.
	kinds, demands plan.Kinds
	// states is set if an operator has given it a check, or made it public.
	// public is set if it is an exception to the routes around it.
	states, public, inherits, announced, private, disabled, scheduled, refuses, changesPath, hasTarget bool
}

func accessOf(r *plan.Route) access {
	a := access{
		route: r, rule: routing.NewRule(r.ID, r.Spec, nil), kinds: r.Kinds(), states: r.StatesAccess(), public: r.IsPublic() && !r.InheritsAccess(),
		inherits: r.InheritsAccess(), announced: r.Layer == plan.LayerAnnounced, private: !r.Spec.OnDefaultListener(),
		disabled: !r.Spec.IsEnabled(), scheduled: r.Spec.IsScheduled(), refuses: r.Spec.RejectsAll(), changesPath: r.ChangesPath(),
	}
	a.rule.Hosts = xslices.Except(a.rule.Hosts, "") // an invalid route may have unreadable ones
	a.sent = a.rule.Depth()
	a.forwarded, a.demands = forwardedDepth(r, a.sent), a.kinds
	return a
}

// forwardedDepth returns the depth of a route's path as its backend receives it, or 0 if that depends on the request.
func forwardedDepth(r *plan.Route, sent int) int {
	if r.Spec.Rewrite != nil {
		return 0
	}
	return max(sent-r.Spec.PathRemovePrefix.Template().Literals(), 0) + spec.Path(r.Spec.PathPrefix).Template().Literals()
}

// byDefault reports whether only the mode of the default provider makes the route need a token.
func (a *access) byDefault() bool { return a.demands != a.kinds }

// protection is a route in the index, and the Value of its rules there.
type protection struct {
	access
	key    string // see entryKey
	guards bool   // it protects its path
	shape  string // equal for guards that differ only in their hosts and checks; "" unless anyHost is set
	// asSent is its rule in Protections.sent, or nil. The others are for its group, and are nil if it names no path there.
	asSent, onHosts, anyHost *routing.Rule
}

func (p *protection) Planned() *plan.Route  { return p.route }
func (p *protection) Replaced() *plan.Route { return nil }
func (p *protection) Memo() *Memo           { return nil }

func protectionOf(rule *routing.Rule) *protection { return rule.Value.(*protection) }

// appendProtections appends the entries for a route: none unless it protects or publishes a path, and a second one for its files.
func appendProtections(all []*protection, r *plan.Route) []*protection {
	if !r.DecidesAccess() {
		return all
	}
	p := &protection{access: accessOf(r), guards: r.Protects()}
	p.hasTarget = r.HasTarget()
	if !p.hasTarget && (p.disabled || !p.states) {
		return all
	}
	if p.guards && p.kinds == 0 && !p.private {
		p.demands = plan.Who
	}
	ofFiles := *p
	p.asSent = r.FoldedRule(false)
	p.asSent.Value = p
	p.join(r.BackendSet(), r)
	all = append(all, p)
	if files := r.Files(); files != nil && p.guards {
		ofFiles.forwarded, ofFiles.changesPath = files.ForwardedPath().Literals(), true
		ofFiles.join(filesGroup, files)
		all = append(all, &ofFiles)
	}
	return all
}

// join gives the entry a group, and its rules there. r has the paths that the group's backends or files receive.
func (p *protection) join(group string, r *plan.Route) {
	p.group = group
	if group == "" {
		return
	}
	onHosts := r.FoldedRule(true)
	if onHosts.Depth() == 0 {
		return
	}
	p.onHosts, onHosts.Value = onHosts, p
	if !p.guards || len(onHosts.Hosts) == 0 {
		return
	}
	p.anyHost = new(*onHosts)
	p.anyHost.Hosts = nil
	s := r.Spec
	conditions := spec.Route{PathRegex: s.PathRegex, Methods: s.Methods, Headers: s.Headers, Query: s.Query, Order: s.Order, Listeners: s.Listeners}
	text := fmt.Sprintln(onHosts.Path.Shape(), string(spec.Encode(&conditions)), p.sent, len(s.Clients) > 0, p.kinds != 0, p.demands != 0, p.disabled)
	sum := sha256.Sum256([]byte(text))
	p.shape = fmt.Sprintf("%x", sum[:16])
}

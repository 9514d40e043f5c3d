package plan

import (
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// maxTakeovers limits the routes that the notices of one key name.
const maxTakeovers = 5

// Takeovers returns a notice for the routes of other owners whose requests a write of w newly takes. It is for writes
// without OwnershipViolations. A team gets none, because it can only take requests for its own hosts and paths.
func (w Writer) Takeovers(before, after *Plan) (notices spec.Faults) {
	if w.IsTeam() {
		return nil
	}
	c := &writeCheck{Writer: w, before: before, after: after}
	for k := range c.written() {
		taken := c.newlyTaken(k.key)
		if r := c.routeWithClusterID(k.key); r != nil && k.isCreated() {
			taken = append(taken, r)
		}
		for _, r := range taken {
			notices = append(notices, spec.Fault{Key: k.key, Problem: "takes requests from " + r.Key + ", which is outside the token's prefixes"})
		}
	}
	SortFaults(notices)
	return notices
}

// newlyTaken returns the first routes of other owners that lose requests to the route with this key.
func (c *writeCheck) newlyTaken(key string) (taken []*Route) {
	r, old := c.after.storedRoute(key), c.before.storedRoute(key)
	placed := r != nil && keepsAccess(r, old)
	if r == nil || (placed && !addsChecks(r, old)) {
		return nil
	}
	now := c.contenderOf(r)
	for _, other := range now.rivals {
		route := other.Value.(*Route)
		if slices.Contains(taken, route) || (placed && !now.overrules(other)) {
			continue
		}
		if now.takes(other, func(*Route) bool { return true }) {
			taken = append(taken, route)
		}
		if len(taken) == maxTakeovers {
			break
		}
	}
	return taken
}

// routeProblem describes the requests that the route with this key must not take, or returns "". A route that already
// takes them can be changed, unless it then selects other requests or admits more.
func (c *writeCheck) routeProblem(key string) string {
	r, old := c.after.storedRoute(key), c.before.storedRoute(key)
	if r == nil {
		return ""
	}
	if keepsAccess(r, old) && !addsChecks(r, old) {
		if isFixedError(old) && !isFixedError(r) {
			return c.contenderOf(r).reservationProblem()
		}
		return ""
	}
	const remedy = "choose other paths or hosts, or let an administrator write it first"
	now := c.contenderOf(r)
	if guard := now.intruded(keepsAccess(r, old) && !closesOutsidePeriod(r, old)); guard != nil {
		return fmt.Sprintf("would take requests from %s, which restricts access; %s", guard.Key, remedy)
	}
	if problem := now.reservationProblem(); problem != "" {
		return problem
	}
	if !c.IsTeam() {
		return ""
	}
	for _, other := range now.rivals {
		if !c.isDefaultForTeam(other) && now.reaches(other) {
			return fmt.Sprintf("would take requests from %s; %s", other.Value.(*Route).Key, remedy)
		}
	}
	return ""
}

func isFixedError(r *Route) bool {
	return r.Spec.Respond != nil && routing.NewRule(r.ID, r.Spec, nil).FixedError
}

// keepsAccess reports whether a route selects the same requests as its old version, and admits no more. old may be nil.
func keepsAccess(r, old *Route) bool {
	return old != nil && spec.SameRequests(r.Spec, old.Spec) && spec.AsStrict(r.Spec, old.Spec) && r.requires(old.Tokens)
}

// addsChecks reports whether a route starts to check clients. It then affects announced and generated routes that come first.
func addsChecks(r, old *Route) bool {
	newlyRestricts := r.Spec.RestrictsAccess() && !old.Spec.RestrictsAccess()
	return newlyRestricts || !old.requires(r.Tokens)
}

// closesOutsidePeriod reports whether a route refuses the requests that an older one left to the next route while it was inactive.
func closesOutsidePeriod(r, old *Route) bool {
	return old.Spec.IsScheduled() && addsChecks(r, old)
}

// isDefaultForTeam reports whether another owner's rule gets requests of the team only because it is for more hosts or
// paths than the team has.
func (c *writeCheck) isDefaultForTeam(other *routing.Rule) bool {
	if len(c.grant.Hosts) == 0 && len(other.Hosts) > 0 { // a team without hosts has no right to any host
		return false
	}
	inHosts := len(c.grant.Hosts) == 0 || slices.ContainsFunc(other.Hosts, func(host string) bool { return c.grant.CoversHosts(spec.Host(host)) })
	return !inHosts || !c.grant.CoversPath(other.Outline())
}

// storedRoute returns the valid and enabled route that the store has for a key, or nil. Other nodes may serve it even
// if this one can't. It then has no Tokens.
func (p *Plan) storedRoute(key string) *Route {
	v := p.Versions.Get(key)
	if v == nil || len(v.Faults) > 0 {
		return nil
	}
	stored, ok := v.Value.(*spec.Route)
	if !ok || !stored.IsEnabled() {
		return nil
	}
	if served := p.Results.Get(key).GetRoute(); served != nil && served.Spec == stored {
		return served
	}
	return &Route{ID: IDOf(key), Key: key, Layer: LayerOperator, Spec: stored}
}

// foreignRule is a rule of another owner's route.
type foreignRule struct {
	*routing.Rule
	start string // the literal segments with which all paths of the rule begin, in lower case
}

// startOf returns the literal segments with which all paths of a rule begin, in lower case.
func startOf(rule *routing.Rule) string {
	var start strings.Builder
	for _, segment := range rule.Outline().Segments {
		if segment.Kind != spec.Literal {
			break
		}
		start.WriteString(strings.ToLower(segment.Text))
		start.WriteByte('/')
	}
	return start.String()
}

func (c *writeCheck) foreignRules() []foreignRule {
	if c.rules != nil {
		return c.rules
	}
	c.rules = []foreignRule{}
	for key, v := range c.after.Results.Under(RoutePrefix) {
		if c.Owns(key) {
			continue
		}
		for _, rule := range v.rules() {
			c.rules = append(c.rules, foreignRule{rule, startOf(rule)})
		}
	}
	return c.rules
}

// rules returns the rules of a route's result. Their values are the routes as they check requests.
func (v *Result) rules() []*routing.Rule {
	switch {
	case v.Route == nil:
		return nil
	case v.Replaced == nil:
		return v.Route.Rules(v.Route)
	}
	announced := v.Route
	if v.Replaced.Restricted { // the restrictions apply to the service under any path
		merged := *announced.WithRestrictionsOf(v.Replaced)
		merged.Restricted = true
		announced = &merged
	}
	return append(v.Route.Rules(announced), v.Replaced.Rules(v.Replaced)...)
}

// contender is a written route with the rules of other owners that may match the same requests.
type contender struct {
	check     *writeCheck
	plan      *Plan
	route     *Route
	restricts bool // the route restricts access
	rule      *routing.Rule
	rivals    []*routing.Rule
	// overruling is the rule as announced and generated routes meet it: they inherit its checks or yield to it, whatever its
	// order and listeners are. It is nil if the route checks nothing.
	overruling *routing.Rule
}

func (c *writeCheck) contenderOf(r *Route) contender {
	now := contender{check: c, plan: c.after, route: r, restricts: r.Spec.RestrictsAccess(), rule: routing.NewRule(r.ID, r.Spec, nil)}
	if now.restricts || r.Tokens != nil {
		first := *now.rule
		first.Order = firstOrder - 1
		first.Conditions = &routing.Conditions{Listeners: []spec.ListenerName{routing.AnyListener}}
		now.overruling = &first
	}
	start := startOf(now.rule)
	for _, other := range c.foreignRules() {
		sharePaths := strings.HasPrefix(start, other.start) || strings.HasPrefix(other.start, start)
		if sharePaths && shareHosts(now.rule.Hosts, other.Hosts) {
			now.rivals = append(now.rivals, other.Rule)
		}
	}
	return now
}

// shareHosts reports whether some host matches both lists. An empty list matches all.
func shareHosts(a, b []string) bool {
	for _, x := range a {
		for _, y := range b {
			if x == y || within(spec.Host(x), spec.Host(y)) || within(spec.Host(y), spec.Host(x)) {
				return true
			}
		}
	}
	return len(a) == 0 || len(b) == 0
}

// reaches reports whether the route may change the result of a request that matches a rival.
func (c contender) reaches(other *routing.Rule) bool {
	return c.rule.Opens(other) || c.overrules(other)
}

func (c contender) overrules(other *routing.Rule) bool {
	if c.overruling == nil || !(other.Inherits() || other.Managed) {
		return false
	}
	yields := c.restricts || (other.Managed && c.plan.MoreOpen(other.Value.(*Route), c.route))
	return yields && c.overruling.Opens(other)
}

// takes is like reaches, but leaves out the requests that never get to the rival, because a route comes first for which
// counts returns true.
func (c contender) takes(other *routing.Rule, counts func(*Route) bool) bool {
	return c.reaches(other) && !slices.ContainsFunc(c.rivals, func(first *routing.Rule) bool {
		if first.Value == other.Value || first.Inherits() || first.Managed {
			return false
		}
		return first.Shields(c.rule, other) && counts(first.Value.(*Route))
	})
}

// isWritersAlready reports whether a route of the writer has got all the contender's requests before a rival, and admits
// at least as much.
func (c contender) isWritersAlready(rival *routing.Rule) bool {
	return slices.ContainsFunc(c.check.writersRules(), func(own *routing.Rule) bool {
		if own.Inherits() && !c.rule.Inherits() { // the rival has guarded these requests
			return false
		}
		old := own.Value.(*Route)
		return own.Shields(c.rule, rival) && !c.plan.MoreOpen(c.route, old) && !closesOutsidePeriod(c.route, old)
	})
}

// writersRules returns the rules of the writer's routes before the write.
func (c *writeCheck) writersRules() (rules []*routing.Rule) {
	for key := range c.before.Results.Under(RoutePrefix) {
		if !c.Owns(key) {
			continue
		}
		if own := c.before.storedRoute(key); own != nil {
			rules = append(rules, routing.NewRule(own.ID, own.Spec, own))
		}
	}
	return rules
}

// reservationProblem names a rival whose requests the route lets services get, although they are reserved for other listeners.
// It returns "" if there is none.
func (c contender) reservationProblem() string {
	const problem = "would publish services on hosts and paths that %s reserves for other listeners; choose other paths or hosts"
	served := slices.DeleteFunc(slices.Clone(c.rivals), func(rule *routing.Rule) bool {
		route := rule.Value.(*Route)
		return c.plan.Results.Get(route.Key).Replaced == route
	})
	for _, private := range c.rivals {
		// The first call only saves the search for the writer's routes.
		if c.rule.Lifts(private, served) && c.rule.Lifts(private, slices.Concat(served, c.check.writersRules())) {
			return fmt.Sprintf(problem, private.Value.(*Route).Key)
		}
	}
	return ""
}

// displaces reports whether the route may become the guard of an announced one in a rival's place, for the requests that fail
// the rival's conditions. See routing.Trie.Guard.
func (c contender) displaces(guard *routing.Rule) bool {
	if !guard.Restricted || guard.Conditions == nil {
		return false
	}
	literals := c.rule.Path.Literals()
	if c.rule.Regex != nil {
		literals = 1
	}
	isSpecific := literals >= guard.Path.Literals() && (literals > 0 || guard.Regex == nil)
	return (isSpecific || c.restricts) && slices.ContainsFunc(c.rivals, func(other *routing.Rule) bool {
		return other.Inherits() && other.Opens(guard) && other.Opens(c.rule)
	})
}

// lastOrder is above the maximum of spec.Route's order.
const lastOrder = -firstOrder + 1

// intruded returns a route whose restrictions the contender would bypass, or nil. placed means that an earlier version
// came before the same routes.
func (c contender) intruded(placed bool) *Route {
	p := c.plan
	r := c.route
	rule := c.rule
	isOpen := func(other *Route) bool { return !p.bypasses(r, other) }
	// A route with listeners closes announced routes on all others, also where they serve the requests of a restricted route.
	hidesServices := len(r.Spec.Listeners) > 0 && slices.ContainsFunc(c.rivals, func(other *routing.Rule) bool {
		return other.Inherits() && c.overrules(other)
	})
	for _, guard := range c.rivals {
		route := guard.Value.(*Route)
		if isOpen(route) {
			continue
		}
		if placed && !hidesServices && !c.overrules(guard) {
			continue
		}
		if c.takes(guard, isOpen) && !c.isWritersAlready(guard) {
			return route
		}
		if hidesServices && route.Restricted && c.overruling.Opens(guard) {
			return route
		}
		selectsClients := len(route.Spec.Clients)+len(route.Spec.Listeners) > 0
		getsOtherClients := selectsClients && rule.Path.Literals() >= guard.Path.Literals() // they get a later route
		if getsOtherClients || c.displaces(guard) {
			last := *guard
			last.Order = lastOrder
			// A route with listeners reserves its paths on the others, until a route there is as specific.
			servesAlready := func(other *Route) bool {
				return isOpen(other) && (len(route.Spec.Listeners) == 0 || other.Spec.Path.Template().Literals() >= guard.Path.Literals())
			}
			if c.takes(&last, servesAlready) {
				return route
			}
		}
	}
	// The built-in route yields to every route that names its paths.
	own := p.Settings.OpenAPIRoute
	if own == nil || placed {
		return nil
	}
	if r.Spec.NamesPaths() && !r.requires(own.Tokens) {
		for _, path := range []spec.Path{"/openapi.json", "/openapi.yaml"} {
			if rule.Opens(routing.NewRule(own.ID, &spec.Route{Path: path, Hosts: own.Spec.Hosts, Order: lastOrder}, nil)) {
				return own
			}
		}
	}
	return nil
}

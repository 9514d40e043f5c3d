package analysis

import (
	"iter"
	"slices"
	"strings"
	"sync"

	"grapevine/gateway/auth/ipfilter"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
)

const (
	accessKey   = "gateway/config/access"
	authKey     = "gateway/config/auth"
	edgeKey     = "gateway/config/edge"
	headersKey  = "gateway/config/headers"
	readyKey    = "gateway/config/ready"
	timeoutsKey = "gateway/config/timeouts"
)

// Lint returns all findings about the state after a change.
func Lint(c Change) Report {
	c.all, c.changes = true, slices.Collect(c.After.Since(nil))
	return c.run(isState)
}

func isState(r rule) bool { return r.state }

// linter checks the configuration after a change, for the rules that look at one value at a time. Its function fields compute
// their result at the first call, so that all rules share it.
type linter struct {
	*Change
	plan          *plan.Plan // Change.After
	access        func() *ipfilter.Filter
	tenantHosts   func() tenantHosts
	passwordUsers func() map[string]bool
	hasRoutes     func() bool // whether the change includes a route
	key           string      // the key whose value is being checked
	found         spec.Faults // what the current rule has found
	compared      int         // how many pairs of a route and a tenant the current rule has compared
}

func newLinter(c *Change) *linter {
	s := &linter{Change: c, plan: c.After}
	s.access = sync.OnceValue(s.accessFilter)
	s.tenantHosts = sync.OnceValue(s.hostsOfTenants)
	s.passwordUsers = sync.OnceValue(s.routesWithPasswords)
	s.hasRoutes = sync.OnceValue(func() bool { return c.touches(plan.RoutePrefix) })
	return s
}

// lint returns a rule about configuration that works, but is probably a mistake.
func lint(code string, find func(*linter)) rule {
	return rule{code: code, severity: finding.Info, state: true, find: func(c *Change) []effect {
		if c.linter == nil {
			c.linter = newLinter(c)
		}
		c.linter.compared, c.linter.found = 0, nil
		find(c.linter)
		return effectsOf(c.linter.found)
	}}
}

func (r rule) warning() rule {
	r.severity = finding.Warning
	return r
}

// lintOnly returns a rule that runs only in Lint. A review has another rule for the same mistake.
func lintOnly(code string, find func(*linter)) rule {
	return lint(code, func(s *linter) {
		if s.all {
			find(s)
		}
	})
}

// results yields the results of the keys under a prefix, after the change. Unless all is set, it yields only the changed ones.
func (c *Change) results(prefix string, all bool) iter.Seq2[string, *plan.Result] {
	if all {
		return c.After.Results.Under(prefix)
	}
	return func(yield func(string, *plan.Result) bool) {
		for _, change := range c.changes {
			if change.Now != nil && strings.HasPrefix(change.Key, prefix) && !yield(change.Key, change.Now) {
				return
			}
		}
	}
}

// routes is like results, for the routes that are served.
func (c *Change) routes(all bool) iter.Seq[*plan.Route] {
	return func(yield func(*plan.Route) bool) {
		for _, v := range c.results(plan.RoutePrefix, all) {
			if v.Route != nil && !v.Route.Invalid && !yield(v.Route) {
				return
			}
		}
	}
}

// A cause reports whether a change may lead to findings in keys that it doesn't touch. For example, a lower cap in
// gateway/config/timeouts can limit the timeout of any route. The rule then checks all keys of its kind, and not only the changed
// ones.
//
// A change of a route's cluster or policy needs no cause, because it changes the result of each route that it affects.
type cause func(*Change) bool

func afterKeys(prefixes ...string) cause {
	return func(c *Change) bool { return c.touches(prefixes...) }
}

func afterTenantNames(c *Change) bool {
	return c.touches(plan.TenancyKey) || slices.ContainsFunc(c.changes, losesName)
}

func afterTenantClusters(c *Change) bool {
	mayCloseCluster := func(change plan.Change) bool {
		return strings.HasPrefix(change.Key, plan.ClusterPrefix) && !change.KeepsRoutes()
	}
	return c.After.Settings.Tenancy != nil && (c.touches(plan.TenantPrefix) || slices.ContainsFunc(c.changes, mayCloseCluster))
}

func afterConsumers(c *Change) bool {
	return c.After.Counts.Restricted > 0 && c.touches(plan.ConsumerPrefix)
}

func besideSchedules(c *Change) bool {
	return c.After.Counts.Scheduled > 0 && c.touches(plan.RoutePrefix)
}

// eachRoute returns a lint rule that calls find for each changed route, or for all routes if wide returns true. wide may be nil.
func eachRoute(code string, find func(*linter, *plan.Route), wide cause) rule {
	return lint(code, func(s *linter) {
		for r := range s.routes(wide != nil && wide(s.Change)) {
			s.key = r.Key
			find(s, r)
		}
	})
}

// report records a finding about s.key. For a route, it must not name another route, tenant or consumer, because the owner
// may not be allowed to know them.
func (s *linter) report(field, value, problem string) {
	s.add(spec.Fault{Key: s.key, Field: field, Value: value, Problem: problem})
}

func (s *linter) add(faults ...spec.Fault) { s.found = append(s.found, faults...) }

// eachValue returns a lint rule that calls find for each changed value of type T whose key begins with prefix. If a key under one
// of the prefixes in others has changed, it calls find for all such values.
func eachValue[T any](code, prefix string, find func(*linter, T), others ...string) rule {
	return eachValueAfter(code, prefix, find, afterKeys(others...))
}

// eachValueAfter is like eachValue, but checks all values if wide returns true.
func eachValueAfter[T any](code, prefix string, find func(*linter, T), wide cause) rule {
	return lint(code, func(s *linter) {
		check := func(key string, value any) {
			if typed, is := value.(T); is {
				s.key = key
				find(s, typed)
			}
		}
		for key, v := range s.results(prefix, wide(s.Change)) {
			switch {
			case v.Route != nil:
				check(key, v.Route.Spec)
			case v.Good != nil:
				check(key, v.Good.Value)
			case !v.Quarantined:
				check(key, inFile(s.plan, key))
			}
		}
	})
}

// layer says where the value of s.key comes from.
func (s *linter) layer() string {
	if s.plan.Versions.Get(s.key) == nil {
		return plan.LayerStatic
	}
	return plan.LayerOperator
}

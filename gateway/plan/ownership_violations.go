package plan

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

	"grapevine/gateway/spec"
)

// OwnershipViolations returns faults for the keys with which a write of w affects another owner, or exceeds the hosts and paths of
// a team. Each problem is a predicate of the fault's field, or of its key if it has no field. See
// docs/design/security.md#owners.
func (w Writer) OwnershipViolations(before, after *Plan) (faults spec.Faults) {
	grant, err := w.asGrant()
	c := &writeCheck{Writer: w, grant: grant, before: before, after: after}
	for k := range c.written() {
		if err != nil {
			return spec.Faults{{Key: k.key, Problem: "needs a token with valid hosts and paths: " + err.Error()}}
		}
		if f, found := c.nameFault(k); found {
			faults = append(faults, f)
		}
		for _, problem := range []string{c.keyProblem(k), c.routeProblem(k.key)} {
			if problem != "" {
				faults = append(faults, spec.Fault{Key: k.key, Problem: problem})
			}
		}
	}
	return faults
}

// writeCheck compares a write with the keys of other owners. It reads them only when it needs them, and only once.
type writeCheck struct {
	Writer
	grant         spec.Grant
	before, after *Plan

	// names caches the results of foreignNames: the keys of other owners, by the kind of a name and by the name.
	names map[spec.NameKind]map[string][]string
	// rules caches the result of foreignRules: the routing rules of other owners.
	rules []foreignRule
}

// writtenKey is a key of the writer that a write sets or deletes.
type writtenKey struct {
	key      string
	old, now any // the readable parts of the stored values, or nil; old can be the value of the file
	// existed and exists also count the file and announcements.
	existed, exists bool
}

func (k writtenKey) isCreated() bool { return k.old == nil && k.now != nil }

func (k writtenKey) isUnder(prefix string) bool { return strings.HasPrefix(k.key, prefix) }

func (c *writeCheck) written() iter.Seq[writtenKey] {
	return func(yield func(writtenKey) bool) {
		for change := range c.after.Since(c.before) {
			old, now := c.before.Versions.Get(change.Key), c.after.Versions.Get(change.Key)
			if !c.Owns(change.Key) || sameVersion(old, now) {
				continue
			}
			k := writtenKey{key: change.Key, old: c.before.staticValue(change.Key), existed: change.Old != nil, exists: change.Now != nil}
			if !c.Owns(RoutePrefix + IDOf(k.key)) { // another owner's backends entrust nothing to the owner of the cluster's key
				k.existed = k.existed && !c.before.isOnlyFormed(k.key)
				k.exists = k.exists && !c.after.isOnlyFormed(k.key)
			}
			if old != nil {
				k.old = old.Value
			}
			if now != nil {
				k.now = now.Value
			}
			if !yield(k) {
				return
			}
		}
	}
}

func sameVersion(a, b *Version) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Rev == b.Rev && bytes.Equal(a.value, b.value)
}

// nameFault returns a fault for the first name that a value must not claim or refer to.
func (c *writeCheck) nameFault(k writtenKey) (_ spec.Fault, found bool) {
	had := c.keptNames(k)
	for _, use := range usesOf(k.key, k.now, spec.NameKinds()...) {
		problem := c.scopeProblem(k, use)
		if problem == "" && !had[spec.NameUse{Kind: use.Kind, Name: use.Name}] && !appliesToAllRoutes(k.key) {
			problem = c.conflict(k, use)
		}
		if problem != "" {
			return spec.Fault{Key: k.key, Field: use.Field, Problem: problem}, true
		}
	}
	return spec.Fault{}, false
}

// keptNames returns the names that a key may keep because its old value had them, without their fields.
func (c *writeCheck) keptNames(k writtenKey) map[spec.NameUse]bool {
	kinds := spec.NameKinds()
	if old, isRoute := k.old.(*spec.Route); isRoute {
		kinds = nil
		if old.IsEnabled() && old.OnDefaultListener() {
			kinds = append(kinds, spec.ClaimsHost)
		}
		// The other fields decide who can use up the counts, and whose probes the route answers.
		if r := c.after.storedRoute(k.key); r != nil && keepsAccess(r, c.before.storedRoute(k.key)) {
			kinds = spec.NameKinds()
		}
	}
	had := map[spec.NameUse]bool{}
	for _, use := range usesOf(k.key, k.old, kinds...) {
		had[spec.NameUse{Kind: use.Kind, Name: use.Name}] = true
	}
	return had
}

// appliesToAllRoutes reports whether a key is for everyone's requests. A token that has it is trusted with them.
func appliesToAllRoutes(key string) bool {
	listener, isListener := strings.CutPrefix(key, ListenerPrefix)
	return strings.HasPrefix(key, configPrefix) || key == MaintenanceKey || (isListener && spec.ListenerName(listener).IsDefault())
}

const askAdministrator = "; let an administrator write it first"

// keyProblem describes how a key affects other owners through its id, whatever its fields are, or returns "".
func (c *writeCheck) keyProblem(k writtenKey) string {
	switch {
	case appliesToAllRoutes(k.key) && c.IsTeam():
		return "applies to all hosts and paths; use a token without --host and --path"
	case appliesToAllRoutes(k.key):
		return ""
	case isMaintenance(k.key) && c.IsTeam() && !c.ownsRequestsOf(MaintainedCluster(k.key)):
		return "applies to a cluster or route outside the token's prefixes"
	case k.isUnder(RoutePrefix):
		if problem := cmp.Or(c.foreignCheckSecret(k), c.backendsProblem(k)); problem != "" {
			return problem
		}
	case k.isUnder(TenantPrefix):
		if problem := c.replacementProblem(k); problem != "" {
			return problem
		}
	case k.isUnder(ClusterPrefix):
		if problem := c.clusterProblem(k); problem != "" {
			return problem
		}
	}
	// An operator who refers to an existing key has entrusted it to its owner. A missing key may be meant for someone else.
	if k.existed == k.exists {
		return ""
	}
	if k.existed && !c.IsTeam() {
		return ""
	}
	user := c.foreignUserOf(k.key)
	switch {
	case user == "":
		return ""
	case k.exists:
		return "is a name that " + describe(user) + " already refers to" + askAdministrator
	default:
		return "is still used by " + describe(user)
	}
}

// backendsProblem describes what the changed backends of a route would get from other owners as a cluster, or returns "".
func (c *writeCheck) backendsProblem(k writtenKey) string {
	id, backends := IDOf(k.key), backendsIn(k.now)
	if len(backends) == 0 || slices.Equal(backends, backendsIn(k.old)) || !c.after.mayBeFormed(id) {
		return ""
	}
	cluster := ClusterPrefix + id
	isEntrusted := len(backendsIn(k.old)) > 0 || (c.Owns(cluster) && c.before.isConfigured(cluster))
	if !isEntrusted {
		if user := c.foreignSenderTo(id); user != "" {
			return "has backends that would be the cluster that " + user + " already refers to" + askAdministrator
		}
	}
	return c.trustProblem(id, id)
}

// foreignSenderTo returns another owner's route or tenant that sends requests to a cluster, or may do so later, or "".
func (c *writeCheck) foreignSenderTo(id string) string {
	for key := range c.after.keysNaming(id) {
		if !c.Owns(key) {
			return key
		}
	}
	for routeID, r := range c.after.Static.Routes { // a route that hides one of them can be deleted
		if key := RoutePrefix + routeID; namesCluster(key, r, id) && !c.Owns(key) {
			return key
		}
	}
	return ""
}

// trustProblem describes a secret or an authentication that another owner's route leaves to a cluster, or returns "". It ignores
// the route with the id except.
func (c *writeCheck) trustProblem(id, except string) string {
	for routeID, r := range c.after.possibleUsers(id) {
		if routeID == except {
			continue
		}
		for _, ref := range secretsFor(r, routeID, spec.ClusterID(id)) {
			if secret := spec.TLSRef(ref).Key(); !c.Owns(secret) {
				return fmt.Sprintf("receives %s from %s%s", secret, RoutePrefix, routeID)
			}
		}
		if r.ForwardAuth != nil && string(r.ForwardAuth.Cluster) == id && !c.Owns(RoutePrefix+routeID) {
			return "is the authentication service of " + RoutePrefix + routeID + "; let an administrator write it"
		}
	}
	return ""
}

// clusterProblem describes what a cluster would get from another owner's route, or returns "".
func (c *writeCheck) clusterProblem(k writtenKey) string {
	if problem := c.trustProblem(IDOf(k.key), ""); problem != "" {
		return problem
	}
	r := c.routeWithClusterID(k.key)
	switch {
	case r == nil:
		return ""
	case c.IsTeam():
		return "would apply to the backends of " + r.Key + ", which has the same id; choose another id"
	case k.isCreated() && (c.before.MoreOpen(nil, r) || c.before.inheritsRestrictions(r)):
		return "would apply to the backends of " + r.Key + ", which has the same id and restricts access" + askAdministrator
	}
	return ""
}

// routeWithClusterID returns another owner's route whose backends or instances are the cluster with this key, or nil.
func (c *writeCheck) routeWithClusterID(key string) *Route {
	id, isCluster := strings.CutPrefix(key, ClusterPrefix)
	if !isCluster || c.Owns(RoutePrefix+id) {
		return nil
	}
	return c.before.routeAsCluster(id)
}

// routeAsCluster returns the route whose backends or instances are the cluster with this id, or nil.
func (p *Plan) routeAsCluster(id string) *Route {
	v := p.Results.Get(RoutePrefix + id)
	if v == nil {
		return nil
	}
	for _, r := range slices.Concat([]*Route{v.Replaced, v.Route}, v.Hidden) {
		if r != nil && (r.Layer == LayerAnnounced || len(r.Spec.Backends) > 0) {
			return r
		}
	}
	return nil
}

// OwnsCluster reports whether the owner of some keys has all that define a cluster: its own key, and a route with the same id and
// backends or instances. If neither exists, either key is enough.
func (p *Plan) OwnsCluster(id string, owns func(key string) bool) bool {
	if owns(ClusterPrefix + id) {
		return owns(RoutePrefix+id) || p.routeAsCluster(id) == nil
	}
	return owns(RoutePrefix+id) && !p.isConfigured(ClusterPrefix+id)
}

func (c *writeCheck) ownsRequestsOf(cluster string) bool {
	return c.before.OwnsCluster(cluster, c.Owns) && c.after.OwnsCluster(cluster, c.Owns)
}

// isConfigured reports whether the store or the file has a key.
func (p *Plan) isConfigured(key string) bool {
	return p.Versions.Get(key) != nil || p.staticValue(key) != nil
}

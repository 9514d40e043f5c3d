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

// This file checks a write by a token that may write only some keys, the Writer. The writer owns these keys, and all other keys
// belong to other owners. The write must not affect them. For example, the owner of gateway/routes/shop must not give that route a
// path that takes requests from another owner's protected route, or send another owner's secret to its backends.
//
// A team is a writer whose token is also limited to hosts or paths. Each function whose name ends in Problem returns the text of a
// fault, or "" if the write is allowed.

// OwnershipViolations returns a fault for each way in which a write by w affects another owner, or exceeds the hosts and paths of a
// team. before and after are the plans without and with the write. The text of a fault continues a sentence whose subject is the
// fault's field, or its key if it has no field: "is still used by …". See docs/design/security.md#owners.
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
		for _, problem := range []string{c.keyProblem(k), cmp.Or(c.routeProblem(k.key), c.protectionProblem(k.key))} {
			if problem != "" {
				faults = append(faults, spec.Fault{Key: k.key, Problem: problem})
			}
		}
	}
	return faults
}

// writeCheck compares one write with the keys of other owners. It indexes those keys on first use.
type writeCheck struct {
	Writer
	grant         spec.Grant // the writer's hosts and paths
	before, after *Plan      // the plans without and with the write

	// names caches the results of foreignNames: the keys of other owners, by the kind of a name and by the name.
	names map[spec.NameKind]map[string][]string
	// rules caches the result of foreignRules: the routing rules of other owners.
	rules []foreignRule
	// comparedTenants is set by tenantsProblem, whose result is the same for all keys of a write.
	comparedTenants bool
}

// writtenKey is a key of the writer that a write sets or deletes.
type writtenKey struct {
	key string
	// old and now are the decoded values before and after the write, or nil. If the store didn't have the key, old is the static
	// file's value. Of an invalid value, they hold the part that could be decoded.
	old, now any
	// existed and exists say whether the plan has the key before and after the write: from the store, the file or an announcement.
	existed, exists bool
}

func (k writtenKey) isCreated() bool { return k.old == nil && k.now != nil }

func (k writtenKey) isUnder(prefix string) bool { return strings.HasPrefix(k.key, prefix) }

// written yields the writer's keys whose stored value the write changes.
func (c *writeCheck) written() iter.Seq[writtenKey] {
	return func(yield func(writtenKey) bool) {
		for change := range c.after.Since(c.before) {
			old, now := c.before.Versions.Get(change.Key), c.after.Versions.Get(change.Key)
			if !c.Owns(change.Key) || sameVersion(old, now) {
				continue
			}
			k := writtenKey{key: change.Key, old: c.before.staticValue(change.Key), existed: change.Old != nil, exists: change.Now != nil}
			// A cluster that consists only of the backends of another owner's route doesn't count as an existing key.
			// Otherwise keyProblem would assume that those who refer to the cluster trust the writer.
			if !c.Owns(RoutePrefix + IDOf(k.key)) {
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

// nameFault returns a fault for the first name, such as a host, a port or a cluster's id, that the new value of k must not claim or
// refer to.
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

// keptNames returns the names that are not checked for conflicts, because the key's old value already had them. The Field of each
// entry is empty. A route that now selects other requests, or admits more, keeps at most its hosts.
func (c *writeCheck) keptNames(k writtenKey) map[spec.NameUse]bool {
	kinds := spec.NameKinds()
	if old, isRoute := k.old.(*spec.Route); isRoute {
		kinds = nil
		if old.IsEnabled() && old.OnDefaultListener() {
			kinds = append(kinds, spec.ClaimsHost)
		}
		// What a route does with its other names, such as a policy, depends on the requests that it selects and admits.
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

// appliesToAllRoutes reports whether a key affects the requests of all owners: a section under gateway/config/, the maintenance of
// the whole gateway, or a default listener. A token that may write such a key is trusted with these requests.
func appliesToAllRoutes(key string) bool {
	listener, isListener := strings.CutPrefix(key, ListenerPrefix)
	return strings.HasPrefix(key, configPrefix) || (isMaintenance(key) && MaintainedCluster(key) == "") || (isListener && spec.ListenerName(listener).IsDefault())
}

// askAdministrator ends the text of a fault that an administrator can resolve by making the same write.
const askAdministrator = "; let an administrator write it first"

// keyProblem checks how a key affects other owners through its id: for example, a new cluster has an id that another owner's route
// already refers to.
func (c *writeCheck) keyProblem(k writtenKey) string {
	switch {
	case appliesToAllRoutes(k.key) && c.IsTeam():
		return "applies to all hosts and paths; use a token without --host and --path"
	case appliesToAllRoutes(k.key):
		return ""
	case isMaintenance(k.key) && c.IsTeam() && !c.ownsRequestsOf(MaintainedCluster(k.key)):
		return "applies to a cluster or route outside the token's prefixes"
	case k.isUnder(RoutePrefix):
		if problem := cmp.Or(c.settingsProblem(k), c.foreignCheckSecret(k), c.backendsProblem(k)); problem != "" {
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

// backendsProblem checks a route whose backends have changed. The backends can serve as the cluster with the route's id, and would
// then receive the requests and secrets that other owners send to that cluster.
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

// trustProblem checks whether the cluster with this id is trusted with something that the writer doesn't own: a route sends it
// another owner's secret, or another owner's route uses it for forward authentication. The route with the id except is ignored.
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

// clusterProblem checks a written cluster. It must pass trustProblem. Its settings also apply to the backends of a route with the
// same id. If another owner has that route, a team may not write the cluster, and other writers may create it only if the route
// restricts no access.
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

// OwnsCluster reports whether owns is true for all keys that define the cluster with this id. These are gateway/clusters/ID if it is
// configured, and gateway/routes/ID if that route has backends or announced instances. If neither defines the cluster, it is enough
// to own one of the two keys.
func (p *Plan) OwnsCluster(id string, owns func(key string) bool) bool {
	if owns(ClusterPrefix + id) {
		return owns(RoutePrefix+id) || p.routeAsCluster(id) == nil
	}
	return owns(RoutePrefix+id) && !p.isConfigured(ClusterPrefix+id)
}

// ownsRequestsOf reports whether the writer owns a cluster both before and after the write.
func (c *writeCheck) ownsRequestsOf(cluster string) bool {
	return c.before.OwnsCluster(cluster, c.Owns) && c.after.OwnsCluster(cluster, c.Owns)
}

// isConfigured reports whether the store or the file has a key.
func (p *Plan) isConfigured(key string) bool {
	return p.Versions.Get(key) != nil || p.staticValue(key) != nil
}

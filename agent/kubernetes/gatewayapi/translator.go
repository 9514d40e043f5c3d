package gatewayapi

import (
	"reflect"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
)

// Translator translates resources. It remembers earlier results, only to save time. The zero value is ready for use. It is
// not safe for concurrent use.
//
// Gateways and policies are few, so each call translates them again. The parts that routes depend on keep their pointers
// while they are equal. A route is translated again only if it or one of these parts has changed.
type Translator struct {
	routes   map[kuberoutes.Ref]*translatedRoute
	clusters map[target]*cluster
	round    int // counts the calls; entries of the two maps are removed if the last call has not used them

	parents  memo[kuberoutes.Ref, *parent]
	sockets  memo[spec.ListenerName, *socket]
	policies memo[kuberoutes.Name, *policy]
	pems     memo[pemSource, pems]
	values   memo[string, checkedValue]
}

// translation is the state of one call of Translate.
type translation struct {
	*Translator
	kuberoutes.Input
	out    kuberoutes.Output
	shared *sharedAddress // nil: each Gateway has its own

	grants   map[string][]*referenceGrant          // by namespace
	secured  map[kuberoutes.Name][]*attachedPolicy // by Service, the oldest first
	attached map[*listener]int                     // number of routes
	ports    int                                   // of all Gateways
}

// Translate depends only on in. The order of its results is not specified.
func (tr *Translator) Translate(in kuberoutes.Input) kuberoutes.Output {
	tr.round++
	if tr.routes == nil {
		tr.routes, tr.clusters = map[kuberoutes.Ref]*translatedRoute{}, map[target]*cluster{}
	}
	tr.parents.turn()
	tr.sockets.turn()
	tr.policies.turn()
	tr.pems.turn()
	tr.values.turn()
	t := &translation{
		Translator: tr, Input: in, shared: newSharedAddress(&in),
		grants: map[string][]*referenceGrant{}, secured: map[kuberoutes.Name][]*attachedPolicy{}, attached: map[*listener]int{},
	}
	t.out.Keys = make([]kuberoutes.Key, 0, len(tr.routes)+len(tr.clusters)+len(tr.values.before)+8)
	for name, o := range in.Objects[grants] {
		if _, incomplete := in.Rejected[kuberoutes.RefOf(grants, o)]; !incomplete { // without a name, it would grant more
			t.grants[name.Namespace] = append(t.grants[name.Namespace], o.(*referenceGrant))
		}
	}
	t.reportClasses()
	owners, policies := t.translateGateways(), t.translatePolicies()
	t.translateRoutes()
	// These statuses depend on the routes.
	for _, o := range owners {
		t.reportListeners(o)
	}
	for _, p := range policies {
		t.reportPolicy(p)
	}
	return t.out
}

// memo has the results of this translation and of the previous one.
type memo[K comparable, V any] struct{ before, now map[K]V }

func (m *memo[K, V]) turn() { m.before, m.now = m.now, make(map[K]V, len(m.now)) }

// keep stores v, or else its predecessor if that is equal, and returns the stored value.
func (m *memo[K, V]) keep(key K, v V) V {
	if before, has := m.before[key]; has && reflect.DeepEqual(before, v) {
		v = before
	}
	m.now[key] = v
	return v
}

// Prefixes of the generated keys.
const (
	routePrefix       = "gateway/routes/"
	clusterPrefix     = "gateway/clusters/"
	listenerPrefix    = "gateway/listeners/"
	certificatePrefix = "gateway/certs/"
)

// newKey checks a value as the gateway will, and returns its key with the canonical value.
func newKey(key string, value any, owner kuberoutes.Ref) (kuberoutes.Key, error) {
	decoded, err := spec.Decode(key, spec.Encode(value), spec.FormJSON)
	return kuberoutes.Key{Key: key, Value: decoded.Value, Owner: owner}, err
}

type checkedValue struct {
	given any
	key   kuberoutes.Key
	err   error
}

// key is like newKey, but reuses the previous result for an equal value.
func (t *translation) key(key string, value any, owner kuberoutes.Ref) (kuberoutes.Key, error) {
	v := t.values.before[key]
	if !reflect.DeepEqual(v.given, value) {
		v.given = value
		v.key, v.err = newKey(key, value, owner)
	}
	t.values.now[key] = v
	return v.key, v.err
}

func managedBy(owner kuberoutes.Ref) spec.Meta { return spec.Meta{ManagedBy: owner.String()} }

// Package keyscope defines what a token with prefixes owns.
package keyscope

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"grapevine/kv"
)

// MaintenanceKey holds the maintenance of the whole gateway. The keys for the maintenance of clusters are below it.
const MaintenanceKey = "gateway/maintenance"

const routePrefix, clusterPrefix = "gateway/routes/", "gateway/clusters/"

// Scope limits a token. Without prefixes it covers all keys. It is immutable.
type Scope struct {
	Prefixes []string `json:"prefixes"`
	// Hosts and Paths are what the token's values may claim, as in a grant.
	Hosts []string `json:"hosts,omitempty"`
	Paths []string `json:"paths,omitempty"`
}

// Limited reports whether the scope has prefixes.
func (s Scope) Limited() bool { return len(s.Prefixes) > 0 }

// IsTeam reports whether the scope has hosts or paths.
func (s Scope) IsTeam() bool { return len(s.Hosts)+len(s.Paths) > 0 }

// Covers reports whether the scope includes a key, or all keys under a prefix.
func (s Scope) Covers(key string) bool {
	if !s.Limited() {
		return true
	}
	key = Unplanned(key)
	return key != "" && slices.ContainsFunc(s.Prefixes, func(prefix string) bool { return covers(prefix, key) })
}

// covers is kv.Under, except that a prefix with a final * may end within a segment. No key contains a *.
func covers(prefix, key string) bool {
	if start, open := strings.CutSuffix(prefix, "*"); open {
		return strings.HasPrefix(key, start)
	}
	return kv.Under(prefix, kv.Key(key))
}

// Overlaps reports whether the scope includes some keys under a prefix.
func (s Scope) Overlaps(prefix string) bool {
	isBelow := func(own string) bool { return kv.Under(prefix, kv.Key(own)) }
	return s.Covers(prefix) || slices.ContainsFunc(s.Prefixes, isBelow) || (s.IsTeam() && isBelow(MaintenanceKey+"/"))
}

// Maintains reports whether a key is the maintenance of a cluster that a team may own, and returns the cluster's id. Only
// the configuration tells whether a route or a cluster with this id defines it.
func (s Scope) Maintains(key string) (cluster string, ok bool) {
	cluster, ok = strings.CutPrefix(Unplanned(key), MaintenanceKey+"/")
	if !ok || cluster == "" || !s.IsTeam() {
		return "", false
	}
	return cluster, s.Covers(clusterPrefix+cluster) || s.Covers(routePrefix+cluster)
}

// Routes selects the routes of a scope, on all nodes. It is a text, so that the values that contain it are comparable:
// the prefixes, separated by spaces. The empty text selects all requests, including the requests without a route.
type Routes string

// Routes returns the routes that the scope covers.
func (s Scope) Routes() Routes { return Routes(strings.Join(s.Prefixes, " ")) }

// Has reports whether the route with an id is selected.
func (r Routes) Has(id string) bool {
	if r == "" {
		return true
	}
	key := routePrefix + id
	for prefix := range strings.FieldsSeq(string(r)) {
		if id != "" && covers(prefix, key) {
			return true
		}
	}
	return false
}

// HasOnlyPrefixes reports whether the scope has no hosts, no paths and no prefix that ends with *.
func (s Scope) HasOnlyPrefixes() bool {
	hasWildcard := slices.ContainsFunc(s.Prefixes, func(prefix string) bool { return strings.HasSuffix(prefix, "*") })
	return len(s.Hosts) == 0 && len(s.Paths) == 0 && !hasWildcard
}

// IsZero distinguishes a scope that is absent from one with an empty list of prefixes.
func (s Scope) IsZero() bool { return s.Prefixes == nil }

// object is a Scope without its methods.
type object Scope

// MarshalJSON returns a list if the scope has only prefixes, and otherwise an object. A returning node below feature
// level 4 then fails to decode a scope whose limits it would ignore.
func (s Scope) MarshalJSON() ([]byte, error) {
	if s.HasOnlyPrefixes() {
		return json.Marshal(s.Prefixes)
	}
	return json.Marshal(object(s))
}

// UnmarshalJSON reads both forms of MarshalJSON. Unknown fields are errors, because they may be further limits.
func (s *Scope) UnmarshalJSON(data []byte) error {
	*s = Scope{}
	if !bytes.HasPrefix(data, []byte("{")) {
		return json.Unmarshal(data, &s.Prefixes)
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	return decoder.Decode((*object)(s))
}

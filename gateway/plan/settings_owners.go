package plan

import (
	"bytes"
	"strings"

	"grapevine/gateway/spec"
)

// This file limits the settings that a token with prefixes writes for a service. The service can announce other hosts and paths
// afterwards, and a plan doesn't know who has written a key. So a team's settings carry its hosts and paths, in the field within.

// Confine returns the value that is stored if w writes value to key. That is value itself, unless a team writes valid settings.
func (w Writer) Confine(key string, value []byte) []byte {
	if !w.IsTeam() || !strings.HasPrefix(key, RoutePrefix) {
		return value
	}
	decoded, err := spec.DecodeStored(key, value)
	r, _ := decoded.Value.(*spec.Route)
	if err != nil || !r.IsSettings() {
		return value
	}
	grant, _ := w.asGrant() // OwnershipViolations refuses all writes of a token with an invalid one
	r.Within = reachOf(grant)
	return spec.Encode(r)
}

func reachOf(g spec.Grant) *spec.Reach { return &spec.Reach{Hosts: g.Hosts, Paths: g.Paths} }

// settingsProblem checks a route that is written as settings. routeProblem compares the result with the routes of other owners.
func (c *writeCheck) settingsProblem(k writtenKey) string {
	now, _ := k.now.(*spec.Route)
	old, _ := k.old.(*spec.Route)
	switch reach := reachOf(c.grant); {
	case !now.IsSettings(): // routeProblem checks complete routes
	case now.Order != 0 && (!old.IsSettings() || old.Order != now.Order):
		return "sets order, which would apply to any host and path that the service announces" + askAdministrator
	case !c.IsTeam(): // only a team's token is limited to hosts and paths
	case now.Within == nil || !bytes.Equal(spec.Encode(now.Within), spec.Encode(reach)):
		return "needs the token's hosts and paths in within; write it with agent config set --merge"
	case !c.after.serviceOf(IDOf(k.key)).isWithin(reach):
		return "would apply to service " + IDOf(k.key) + ", which announces a host or path outside the token's"
	}
	return ""
}

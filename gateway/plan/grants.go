package plan

import (
	"crypto/subtle"
	"slices"
	"strings"

	"grapevine/gateway/spec"
)

// This file applies gateway/config/announce, for the leases and for the review of a change to it.

// Announcer is the sender of an announcement.
type Announcer struct {
	Token  string // the hash in lower case, or "" without a token
	Remote bool   // it is on another host, or its user may not open the agent's unix socket
}

// MayAnnounce reports whether a policy, which may be nil, allows the client an instance of a route.
func (c Announcer) MayAnnounce(policy *spec.Announce, route string, i *spec.Instance) bool {
	if !c.needsGrant(policy, i) {
		return true
	}
	return policy != nil && slices.ContainsFunc(policy.Grants, func(g spec.Grant) bool { return c.Holds(g) && g.Covers(route, i) })
}

// needsGrant applies the policy's default. If it has none, its grants bind only remote clients,
// because the others could change the policy anyway. Remote clients always need a grant
// for a host, because its route comes before all routes without hosts, and may take the root.
func (c Announcer) needsGrant(policy *spec.Announce, i *spec.Instance) bool {
	switch {
	case c.Remote && len(i.Hosts) > 0:
		return true
	case policy == nil:
		return false
	case policy.Default == "":
		return c.Remote && len(policy.Grants) > 0
	}
	return policy.Default == "deny"
}

// Holds reports whether the client has the token of a grant.
func (c Announcer) Holds(g spec.Grant) bool {
	return c.Token != "" && subtle.ConstantTimeCompare([]byte(strings.ToLower(string(g.Token))), []byte(c.Token)) == 1
}

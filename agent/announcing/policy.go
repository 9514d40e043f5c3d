package announcing

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// HashToken returns a token's hash as used in gateway/config/announce: its SHA-256 in lower-case hexadecimal
// digits. It returns "" for an empty token.
func HashToken(token string) string {
	if token == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}

// allowed returns an error if the policy does not allow an announcement. policy may be nil.
func allowed(policy *spec.Announce, a Announcement, token string) error {
	client := plan.Announcer{Token: token, Remote: a.Remote}
	if client.MayAnnounce(policy, a.Route, &a.Instance) {
		return nil
	}
	whose := "without a token"
	if token != "" {
		whose = "with token hash " + token[:12] + "…"
	}
	problem := fmt.Sprintf("gateway/config/announce does not allow clients %s to announce route %q at path %q", whose, a.Route, a.Instance.Path)
	if hosts := a.Instance.Hosts; len(hosts) > 0 {
		problem += fmt.Sprintf(" for the hosts %q: that needs a grant that lists them in hosts", hosts)
	}
	return &DeniedError{problem}
}

// Policy returns the policy that is in effect, from the store or the node's files, or nil. l may be nil.
func (l *Leases) Policy() *spec.Announce {
	if l == nil {
		return nil
	}
	if l.o.ReadPolicy != nil {
		l.o.ReadPolicy()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.policy
}

// HasGrant reports whether the policy has a grant for a token. l may be nil.
func (l *Leases) HasGrant(token string) bool {
	policy := l.Policy()
	client := plan.Announcer{Token: HashToken(token)}
	return policy != nil && slices.ContainsFunc(policy.Grants, client.Holds)
}

// ClientOf returns who has announced an instance, if its lease is on this node. l may be nil.
func (l *Leases) ClientOf(instance kv.Key) (client plan.Announcer, found bool) {
	if l == nil {
		return client, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	lease := l.byKey[instance]
	if lease == nil {
		return client, false
	}
	return plan.Announcer{Token: lease.token, Remote: lease.announcement.Remote}, true
}

// IsServiceOf reports whether a service belongs to a client: a grant names it for the client's token, or the client has announced
// it at this node. mayBecomeOwn is false if the token's grants name only other services. l may be nil.
func (l *Leases) IsServiceOf(client plan.Announcer, service string) (isOwn, mayBecomeOwn bool) {
	if l == nil {
		return false, false
	}
	var grants []spec.Grant
	if policy := l.Policy(); policy != nil {
		grants = xslices.Without(policy.Grants, func(g spec.Grant) bool { return !client.Holds(g) })
	}
	grants, hasGrants := xslices.Without(grants, func(g spec.Grant) bool { return !g.CoversRoute(service) }), len(grants) > 0
	isOwn = slices.ContainsFunc(grants, func(g spec.Grant) bool { return len(g.Routes) > 0 })
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, lease := range l.byKey {
		isOwn = isOwn || (lease.announcement.Route == service && lease.token == client.Token && lease.announcement.Remote == client.Remote)
	}
	return isOwn, isOwn || !hasGrants || len(grants) > 0
}

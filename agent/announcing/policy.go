package announcing

import (
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
	"strings"

	"grapevine/gateway/spec"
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
	if !needsGrant(policy, a) {
		return nil
	}
	for _, grant := range cmp.Or(policy, &spec.Announce{}).Grants {
		if sameToken(string(grant.Token), token) && grant.Covers(a.Route, &a.Instance) {
			return nil
		}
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

// needsGrant applies the policy's default. If it has none, its grants bind only the clients of the address for other
// hosts: those of the unix socket and of loopback could change the policy anyway. The others always need a grant
// for a host, because its route comes before all routes without hosts, and may take the root.
func needsGrant(policy *spec.Announce, a Announcement) bool {
	if a.Remote && len(a.Instance.Hosts) > 0 {
		return true
	}
	return policy != nil && (policy.Default == "deny" || policy.Default == "" && a.Remote && len(policy.Grants) > 0)
}

func sameToken(hash, token string) bool {
	return token != "" && subtle.ConstantTimeCompare([]byte(strings.ToLower(hash)), []byte(token)) == 1
}

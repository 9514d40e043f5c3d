package api

import (
	"regexp"
	"slices"

	"grapevine/agent/apitoken"
	"grapevine/agent/operation"
	"grapevine/gateway/rollout"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// hashed are the prefixes of the cluster's own keys with hashes of tokens. For the gateway's keys, package spec knows them.
var hashed = []string{"cluster/access", "cluster/tokens"}

// hashSyntax matches a SHA-256 in hexadecimal digits.
var hashSyntax = regexp.MustCompile(`"[0-9a-fA-F]{64}"`)

// seesHashes reports whether the client may see the hashes in the value of a key. Only clients that may write the key
// see them, because a weak password can be guessed from its hash.
func seesHashes(c *operation.Call, key kv.Key) bool {
	switch c.Role() {
	case "", apitoken.RoleAdmin:
		return true
	case apitoken.RoleWrite:
		return !kv.Under(operation.NodesPrefix, key)
	}
	return false
}

// visible returns an entry without the hashes that the client may not see.
func visible(c *operation.Call, e kv.Entry) kv.Entry {
	key := e.Key
	if changed, _ := rollout.Owns(key); changed != "" { // the value of a canary, or of an undo
		key = changed
	}
	switch {
	case seesHashes(c, key):
	case slices.ContainsFunc(hashed, func(prefix string) bool { return kv.Under(prefix, key) }):
		e.Value = hashSyntax.ReplaceAll(e.Value, []byte(`"hidden"`))
	default:
		e.Value, _ = spec.HideCredentials(string(key), e.Value)
	}
	return e
}

package operation

import (
	"strings"

	"grapevine/gateway/spec"
	"grapevine/kv"
)

// ReadableKey returns the canonical form of a key, or an error if it can't exist.
func ReadableKey(s string) (kv.Key, error) {
	if _, err := kv.ParseKey(s); err != nil {
		return "", err
	}
	canonical, err := spec.CanonicalKey(s)
	switch {
	case err == nil:
		return kv.Key(canonical), nil
	case spec.Ephemeral(s), spec.Managed(s): // only nodes write it, but everyone may read it
		return kv.Key(s), nil
	}
	return "", CodeBadKey.Errorf("%v", err).About(s)
}

// WritableKey returns the canonical form of a key that an operator may write.
func WritableKey(s string) (kv.Key, error) {
	key, err := ReadableKey(s)
	switch {
	case err != nil:
		return "", err
	case spec.Ephemeral(string(key)), spec.Managed(string(key)):
		if _, err := spec.CanonicalKey(s); err != nil {
			return "", CodeBadKey.Errorf("%v", err).About(s)
		}
		return "", CodeBadKey.Errorf("key %q: is ephemeral and can't be written; announce the instance instead", s).About(s)
	}
	return key, CheckNotReserved(s)
}

// NodesPrefix is the prefix of the keys about the cluster itself. Write access to them would allow creating tokens
// of any role and readmitting revoked nodes, without a trace in the history.
const NodesPrefix = "cluster"

// CheckNotReserved returns an error for a key or a prefix below NodesPrefix.
func CheckNotReserved(s string) error {
	if kv.Under(NodesPrefix, kv.Key(strings.TrimSuffix(s, "/"))) {
		return CodeBadKey.Errorf("key %q: is reserved for the nodes; use agent token, agent force-leave or agent keyring to change such keys", s).About(s)
	}
	return nil
}

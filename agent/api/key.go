package api

import (
	"strings"

	"grapevine/agent/operation"
	"grapevine/gateway/auth/block"
	"grapevine/gateway/rollout"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// readable returns the canonical form of a key, or an error if it can't exist.
func readable(s string) (kv.Key, error) {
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
	return "", operation.CodeBadKey.Errorf("%v", err).About(s)
}

// writable returns the canonical form of a key that an operator may write.
func writable(s string) (kv.Key, error) {
	key, err := readable(s)
	switch {
	case err != nil:
		return "", err
	case spec.Ephemeral(string(key)), spec.Managed(string(key)):
		if _, err := spec.CanonicalKey(s); err != nil {
			return "", operation.CodeBadKey.Errorf("%v", err).About(s)
		}
		return "", operation.CodeBadKey.Errorf("key %q: is ephemeral and can't be written; announce the instance instead", s).About(s)
	}
	return key, checkOwner(s)
}

// ownPrefix is the prefix of the keys about the cluster itself. Write access to them would allow creating tokens
// of any role and readmitting revoked nodes, without a trace in the history.
const ownPrefix = "cluster"

func checkOwner(s string) error {
	if kv.Under(ownPrefix, kv.Key(strings.TrimSuffix(s, "/"))) {
		return operation.CodeBadKey.Errorf("key %q: is reserved for the nodes; use agent token, agent force-leave or agent keyring to change such keys", s).About(s)
	}
	return nil
}

// deletable returns an error unless an operator may delete the prefix.
func deletable(prefix string) error {
	if err := checkPrefix(prefix); err != nil {
		return err
	}
	var problem string
	switch _, owned := rollout.Owns(kv.Key(prefix + "/")); {
	case spec.Fetched(prefix + "/"):
		problem = "contains the public keys of providers; delete a provider in gateway/config/auth instead"
	case prefix == spec.ControllerKey:
		problem = "belongs to the Kubernetes controller; agent config delete --generated deletes it"
	case owned && !kv.Under(ownPrefix, kv.Key(prefix)):
		problem = "belongs to a canary or an unconfirmed change; end it with agent canary abort or agent config confirm"
	case strings.HasPrefix(prefix+"/", block.Prefix):
		problem = "contains blocks; end them with agent block remove"
	case spec.Managed(prefix + "/"):
		problem = "contains revocations, which can't be undone; they expire by themselves"
	default:
		return checkOwner(prefix)
	}
	return operation.CodeBadKey.Errorf("%q: %s", prefix, problem).About(prefix)
}

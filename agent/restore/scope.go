package restore

import (
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Kind is a kind of credentials. Credentials are only restored on request, because an earlier state may contain some
// that have been revoked or have expired since.
type Kind string

// The kinds of credentials.
const (
	Secrets   Kind = "secrets"
	Certs     Kind = "certs"
	Consumers Kind = "consumers" // API keys and passwords of the gateway's clients
	Tokens    Kind = "tokens"    // for the API and for announcements
	ACME      Kind = "acme"      // accounts, and the certificates that they obtained
)

var kinds = []Kind{Secrets, Certs, Consumers, Tokens, ACME}

var credentials = []struct {
	prefix string
	kind   Kind
}{
	{"gateway/secrets", Secrets},
	{"gateway/certs", Certs},
	{"gateway/consumers", Consumers},
	{"gateway/config/announce", Tokens},
	{"cluster/access", Tokens},
	{"cluster/acme", ACME},
}

// ParseKinds parses names of kinds that are separated by commas. The name "all" stands for all kinds.
func ParseKinds(list string) (parsed []Kind, err error) {
	for name := range strings.SplitSeq(list, ",") {
		switch kind := Kind(strings.TrimSpace(name)); {
		case kind == "all":
			parsed = append(parsed, kinds...)
		case slices.Contains(kinds, kind):
			parsed = append(parsed, kind)
		case kind != "":
			return nil, fmt.Errorf("%.80q: must be secrets, certs, consumers, tokens, acme or all", kind)
		}
	}
	return parsed, nil
}

// KindOf returns the kind of credentials in a key, or "" if it contains none.
func KindOf(key kv.Key) Kind {
	for _, c := range credentials {
		if kv.Under(c.prefix, key) {
			return c.kind
		}
	}
	return ""
}

// Restorable reports whether a key can be restored. Keys that describe the running cluster can't: its members, its
// gossip key, its join tokens, its revocations, and the data that nodes fetch or announce.
func Restorable(key kv.Key) bool {
	return KindOf(key) != "" || !kv.Under("cluster", key) && !spec.Ephemeral(string(key)) && !spec.Managed(string(key))
}

// Select divides changes into those to write, and those to credentials whose kind is not in include. It drops the changes
// to keys that can't be restored, and to generated keys, which must follow their resources.
func Select(changes []Change, include []Kind) (selected, skipped []Change) {
	for _, c := range changes {
		switch kind := KindOf(c.Key); {
		case !Restorable(c.Key), isGenerated(c.Before), isGenerated(c.After):
		case kind == "" || slices.Contains(include, kind):
			selected = append(selected, c)
		default:
			skipped = append(skipped, c)
		}
	}
	return selected, skipped
}

func isGenerated(e *kv.Entry) bool { return e != nil && spec.ManagerOf(string(e.Key), e.Value) != "" }

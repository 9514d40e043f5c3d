// Package endpoints stores the lists of endpoints that instances announce, and matches requests against them.
// docs/design/services.md#versions-endpoints-and-openapi has the reasons.
package endpoints

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Prefix begins the keys of stored lists: Prefix{routeId}/{digest}/{nodeId}/{part}. The keys are below gateway/nodes/
// because nodes forward only the kinds of ephemeral keys that they know.
const Prefix = "gateway/nodes/endpoints/"

// RouteOf returns the id of the route that a key belongs to, or "" if the key is not a part of a list.
func RouteOf(key kv.Key) string {
	rest, ok := strings.CutPrefix(string(key), Prefix)
	if !ok {
		return ""
	}
	route, _, _ := strings.Cut(rest, "/")
	return route
}

// Digest identifies a list by its canonical JSON.
func Digest(encoded []byte) string {
	sum := sha256.Sum256(encoded)
	return hex.EncodeToString(sum[:])
}

// Location identifies a stored list. All instances of a route on one node share a list if it is equal.
type Location struct {
	Route, Digest string
	Owner         kv.OwnerID
}

func (l Location) prefix() string {
	return Prefix + l.Route + "/" + l.Digest + "/" + string(l.Owner) + "/"
}

// Split divides the canonical JSON of a list into values that fit into ephemeral keys.
func (l Location) Split(encoded []byte) (parts []kv.Entry) {
	for value := range slices.Chunk(encoded, spec.MaxEphemeralValue) {
		parts = append(parts, kv.Entry{Key: kv.Key(fmt.Sprintf("%s%03d", l.prefix(), len(parts))), Value: value})
	}
	return parts
}

// List contains the endpoints of an instance. It is immutable.
type List struct {
	Digest    string
	Endpoints []spec.Endpoint
	// NeedsTokens reports whether any endpoint requires a token.
	NeedsTokens bool
}

// Read returns the stored list, or an error if it is incomplete or invalid.
func (l Location) Read(view kv.View) (*List, error) {
	var encoded []byte
	for part := range view.Under(l.prefix()) {
		if encoded = append(encoded, part.Value...); len(encoded) > spec.MaxValue {
			return nil, fmt.Errorf("the list of endpoints is larger than %d bytes", spec.MaxValue)
		}
	}
	if Digest(encoded) != l.Digest {
		return nil, errors.New("this node has not received the complete list of endpoints")
	}
	all, err := spec.DecodeEndpoints(encoded)
	if err != nil {
		return nil, err
	}
	return &List{l.Digest, all, slices.ContainsFunc(all, func(e spec.Endpoint) bool { return e.NeedsToken() })}, nil
}

package operation

import (
	"net/http"
	"net/url"
	"strings"

	"grapevine/agent/apitoken"
)

// Endpoint is the address of an operation, and its access rule. The server, the commands and the checks of edges use the same value.
type Endpoint struct {
	Name         string // unique; the operationId, and its name in the metrics
	Method, Path string // the path may end in /{key...}, or have segments in braces, as {node}
	// Role is what a token needs, and Scope says how its prefixes apply. An operation that lacks either is refused.
	Role  apitoken.Role
	Scope keyScope
	// Allows has the exceptions that the methods of Endpoint add.
	Allows struct{ WithoutLeader, FromEdges, OnReadOnlyEdges, Announcers bool }
}

// These functions return an endpoint with their method.
var Get, Put, Post, Patch, Delete = with(http.MethodGet), with(http.MethodPut), with(http.MethodPost), with(http.MethodPatch), with(http.MethodDelete)

func with(method string) func(name, path string, role apitoken.Role, scope keyScope) Endpoint {
	return func(name, path string, role apitoken.Role, scope keyScope) Endpoint {
		return Endpoint{Name: name, Method: method, Path: path, Role: role, Scope: scope}
	}
}

// WithoutLeader lets tokens use the operation while the node is cut off from the leader, although it needs more than the role read.
// An accepted instance must stay reachable and healthy then, and be able to leave.
func (e Endpoint) WithoutLeader() Endpoint {
	e.Allows.WithoutLeader = true
	return e
}

// FromEdges lets edges forward the operation to other nodes although it is no read. It may write only keys, which are validated
// like all others.
func (e Endpoint) FromEdges() Endpoint {
	e.Allows.FromEdges = true
	return e
}

// OnReadOnlyEdges lets a read-only edge execute the operation although it is no read. It may concern only that node.
func (e Endpoint) OnReadOnlyEdges() Endpoint {
	e.Allows.OnReadOnlyEdges = true
	return e
}

// ForAnnouncers lets tokens with the role announce use the operation too. Its handler must limit them to their own services.
func (e Endpoint) ForAnnouncers() Endpoint {
	e.Allows.Announcers = true
	return e
}

// For returns the endpoint with values in place of the names in braces. The slashes of a key are not escaped.
func (e Endpoint) For(values ...string) Endpoint {
	if prefix, keyed := strings.CutSuffix(e.Path, KeySuffix); keyed {
		e.Path = prefix + "/" + values[0]
		return e
	}
	for _, value := range values {
		before, name, _ := strings.Cut(e.Path, "{")
		_, after, _ := strings.Cut(name, "}")
		e.Path = before + url.PathEscape(value) + after
	}
	return e
}

// Anonymous is the role of an operation that needs no token.
const Anonymous apitoken.Role = "anonymous"

// keyScope says which keys the prefixes of a token must cover.
type keyScope int

const (
	AllKeys       keyScope = iota + 1 // tokens with prefixes are refused
	NoKeys                            // the operation reveals and changes no keys
	KeyInPath                         // the key that matches {key...}
	PrefixInQuery                     // some keys under the parameter prefix; the handler leaves out the others
	KeysInBody                        // the handler checks them, which only the node that received the token can do
	TeamsOwn                          // only tokens with hosts or paths; the handler leaves out or refuses what they don't own
)

// KeySuffix ends a path whose rest is a key.
const KeySuffix = "/{key...}"

// Match reports whether the path belongs to the endpoint, and returns the parts that match {key...} or the
// names in braces, in order. Paths are neither cleaned nor redirected: a request for a/../b must fail, and not
// write b.
func (e Endpoint) Match(path string) (named []string, ok bool) {
	if prefix, keyed := strings.CutSuffix(e.Path, KeySuffix); keyed {
		rest, ok := strings.CutPrefix(path, prefix+"/")
		return []string{rest}, ok
	}
	start := strings.IndexByte(e.Path, '{')
	if start < 0 || !strings.HasPrefix(path, e.Path[:start]) {
		return nil, e.Path == path
	}
	want, got := strings.Split(e.Path[start:], "/"), strings.Split(path[start:], "/")
	if len(want) != len(got) {
		return nil, false
	}
	for i := range want {
		switch {
		case !strings.HasPrefix(want[i], "{"):
			ok = want[i] == got[i]
		default:
			named, ok = append(named, got[i]), got[i] != ""
		}
		if !ok {
			return nil, false
		}
	}
	return named, true
}

package operation

import (
	"strings"

	"grapevine/agent/access"
)

// Operation is an entry of the API's table: its documentation, parameters, responses and handler.
type Operation struct {
	Name         string // unique; the operationId, and its name in the metrics
	Method, Path string // the path may end in /{key...}, or have segments in braces, as {node}
	// Role is what a token needs, and scope says how its prefixes apply. An operation that lacks either is refused.
	Role  access.Role
	Scope keyScope
	// WithoutLeader: tokens may use it while the node is cut off from the leader, although it needs more than the role read.
	// An accepted instance must stay reachable and healthy then, and be able to leave.
	WithoutLeader bool
	Summary       string
	Text          string
	Params        []Param
	Body          *Body // nil: no body
	Responses     []Response
	// Endless: the response continues until the client or the agent ends it.
	Endless bool
	// Bearer: it accepts a bearer token. This is not a parameter, because OpenAPI ignores parameters named
	// Authorization.
	Bearer bool
	// NeedsGateway: it is refused on a node without a gateway.
	NeedsGateway bool
	Serve        func(*Call) error
}

// Purpose returns the summary, to continue a sentence.
func (op Operation) Purpose() string { return strings.ToLower(op.Summary[:1]) + op.Summary[1:] }

// Anonymous is the role of an operation that needs no token.
const Anonymous access.Role = "anonymous"

// keyScope says which keys the prefixes of a token must cover.
type keyScope int

const (
	AllKeys       keyScope = iota + 1 // tokens with prefixes are refused
	NoKeys                            // the operation reveals and changes no keys
	KeyInPath                         // the key that matches {key...}
	PrefixInQuery                     // the parameter prefix
	KeysInBody                        // the handler checks them, which only the node that received the token can do
)

type Param struct {
	Name   string
	Header bool
	Text   string
	Values []string // allowed values; nil: any text
	// Repeated: the parameter may be given several times. The handler reads it from the whole query.
	Repeated bool
	Required bool
}

type Body struct {
	Types    []string
	Document any // a value of the type of its JSON form; nil: any JSON
	Limit    int64
}

type Response struct {
	Status   int
	Text     string
	Document any    // a value of the document's type; nil: none
	Media    string // media type if it is not application/json
}

const KeySuffix = "/{key...}"

// Match reports whether the path belongs to this operation, and returns the parts that match {key...} or the
// names in braces, in order. Paths are neither cleaned nor redirected: a request for a/../b must fail, and not
// write b.
func (op Operation) Match(path string) (named []string, ok bool) {
	if prefix, keyed := strings.CutSuffix(op.Path, KeySuffix); keyed {
		rest, ok := strings.CutPrefix(path, prefix+"/")
		return []string{rest}, ok
	}
	start := strings.IndexByte(op.Path, '{')
	if start < 0 || !strings.HasPrefix(path, op.Path[:start]) {
		return nil, op.Path == path
	}
	want, got := strings.Split(op.Path[start:], "/"), strings.Split(path[start:], "/")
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

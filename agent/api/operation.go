package api

import (
	"net/http"
	"slices"
	"strings"

	"grapevine/agent/access"
)

// operation is an entry of the API's table: its documentation, parameters, responses and handler.
type operation struct {
	name         string // unique; the operationId, and its name in the metrics
	method, path string // the path may end in /{key...}, or have segments in braces, as {node}
	// role is what a token needs, and scope says how its prefixes apply. An operation that lacks either is refused.
	role  access.Role
	scope keyScope
	// withoutLeader: tokens may use it while the node is cut off from the leader, although it needs more than the role read.
	// An accepted instance must stay reachable and healthy then, and be able to leave.
	withoutLeader bool
	summary       string
	text          string
	params        []param
	body          *body // nil: no body
	answers       []answer
	// endless: the response continues until the client or the agent ends it.
	endless bool
	// bearer: it accepts a bearer token. This is not a parameter, because OpenAPI ignores parameters named
	// Authorization.
	bearer bool
	// gateway: it is refused on a node without a gateway.
	gateway bool
	serve   func(*call) error
}

// anonymous is the role of an operation that needs no token.
const anonymous access.Role = "anonymous"

// keyScope says which keys the prefixes of a token must cover.
type keyScope int

const (
	allKeys       keyScope = iota + 1 // tokens with prefixes are refused
	noKeys                            // the operation reveals and changes no keys
	keyInPath                         // the key that matches {key...}
	prefixInQuery                     // the parameter prefix
	keysInBody                        // the handler checks them, which only the node that received the token can do
)

// purpose returns the summary, to continue a sentence.
func (op operation) purpose() string { return strings.ToLower(op.summary[:1]) + op.summary[1:] }

type param struct {
	name   string
	header bool
	text   string
	values []string // allowed values; nil: any text
	// repeated: the parameter may be given several times. The handler reads it from the whole query.
	repeated bool
	required bool
}

type body struct {
	types    []string
	document any // a value of the type of its JSON form; nil: any JSON
	limit    int64
}

type answer struct {
	status   int
	text     string
	document any    // a value of the document's type; nil: none
	media    string // media type if it is not application/json
}

const keySuffix = "/{key...}"

// match reports whether the path belongs to this operation, and returns the parts that match {key...} or the
// names in braces, in order. Paths are neither cleaned nor redirected: a request for a/../b must fail, and not
// write b.
func (op operation) match(path string) (named []string, ok bool) {
	if prefix, keyed := strings.CutSuffix(op.path, keySuffix); keyed {
		rest, ok := strings.CutPrefix(path, prefix+"/")
		return []string{rest}, ok
	}
	start := strings.IndexByte(op.path, '{')
	if start < 0 || !strings.HasPrefix(path, op.path[:start]) {
		return nil, op.path == path
	}
	want, got := strings.Split(op.path[start:], "/"), strings.Split(path[start:], "/")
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

// find returns the operation for a request. HEAD is handled as GET; net/http omits the body.
func (a *API) find(method, path string) (op operation, named []string, err error) {
	if method == http.MethodHead {
		method = http.MethodGet
	}
	var allow []string
	for _, op := range a.operations {
		named, ok := op.match(path)
		switch {
		case ok && op.method == method:
			return op, named, nil
		case ok:
			allow = append(allow, op.method)
		}
	}
	if allow == nil {
		return operation{}, nil, codeNotFound.errorf("path %q: the API has no such path; GET /v1/openapi.json lists them", path)
	}
	if slices.Contains(allow, http.MethodGet) {
		allow = append(allow, http.MethodHead)
	}
	slices.Sort(allow)
	f := codeMethod.errorf("method %s: %s takes %s", method, path, strings.Join(allow, ", "))
	f.allow = strings.Join(allow, ", ")
	return operation{}, nil, f
}

package spec

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"

	"grapevine/gateway/spec/syntax"
)

// Endpoint is a method and a path that an instance serves.
type Endpoint struct {
	Method         Method   `json:"method,omitzero" owner:"none" doc:"request method; GET includes HEAD; absent: any method"`
	Path           Path     `json:"path" owner:"none" required:"true" doc:"template of the path as the instance receives it, without pathRemovePrefix"`
	Timeout        Duration `json:"timeout,omitzero" owner:"none" range:"1ms.." doc:"replaces the timeout of the route"`
	RequireAuth    bool     `json:"requireAuth,omitzero" owner:"none" doc:"refuse requests without a valid token"`
	AllowAnonymous bool     `json:"allowAnonymous,omitzero" owner:"none" doc:"requireAuth and claims of the instance don't apply to this endpoint"`
	Claims         []Claim  `json:"claims,omitzero" owner:"none" doc:"claims that a token must have, in addition to the instance's claims"`
}

// Name returns the method and the path, such as "GET /orders/{id}". Any method is written as "*".
func (e *Endpoint) Name() string { return cmp.Or(string(e.Method), "*") + " " + string(e.Path) }

// Shape returns a text that is equal for endpoints that match the same requests.
func (e *Endpoint) Shape() string { return e.Path.Template().Shape() + " " + string(e.Method) }

// NeedsToken reports whether the endpoint itself requires a token.
func (e *Endpoint) NeedsToken() bool { return e.RequireAuth || len(e.Claims) > 0 }

func (Endpoint) example(string) string { return `{"method":"GET","path":"/orders/{id}"}` }

func (e *Endpoint) check(c *checks) {
	if strings.ContainsAny(string(e.Method), "*|") {
		c.fault("method", "must be one method: for all methods, leave it out")
	}
	noticeLiterals(c, e.Path)
	noticeCap(c, "timeout", e.Timeout)
	checkAccess(c, e.RequireAuth, e.AllowAnonymous)
	checkClaims(c, "claims", e.Claims, e.AllowAnonymous)
}

// checkEndpoints refuses duplicates, and adds a notice for each endpoint that the announced route doesn't reach.
func (i *Instance) checkEndpoints(c *checks) {
	if len(i.Endpoints) == 0 {
		return
	}
	received := i.Path.Template()
	received.Segments = received.Segments[min(len(received.Segments), len(i.PathRemovePrefix.Template().Segments)):]
	seen := map[string]int{}
	for n, e := range i.Endpoints {
		field, shape := fmt.Sprintf("endpoints[%d].path", n), e.Shape()
		switch first, twice := seen[shape]; {
		case e.Path == "" || i.Path == "":
		case twice:
			c.fault(field, "matches the same requests as endpoints[%d]", first)
		case !received.Overlaps(e.Path.Template()):
			c.notice(field, "gets no requests from the announced route, which forwards only %s", received)
		}
		seen[shape] = n
	}
}

// DecodeAnnouncement is like Decode for the JSON of an instance, but accepts up to MaxValue bytes. An announcement
// may be larger than its stored value, because its endpoints are stored separately.
func DecodeAnnouncement(key string, data []byte) (Decoded, error) {
	return decode(&decoder{announcement: true}, key, data, FormJSON)
}

// DecodeEndpoints decodes and checks a JSON list of endpoints. The error is Faults.
func DecodeEndpoints(data []byte) ([]Endpoint, error) {
	t, faults := parseAs(syntax.Source{}, data, FormJSON, nil)
	if faults != nil {
		return nil, faults
	}
	var (
		d    = decoder{stored: true}
		list []Endpoint
	)
	d.value(t, reflect.ValueOf(&list).Elem(), "endpoints", &field{})
	if faults := inOrder(d.faults); faults != nil {
		return nil, faults
	}
	return list, nil
}

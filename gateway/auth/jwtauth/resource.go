package jwtauth

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// ResourcePath is the path of the metadata of protected resources. A resource's own path follows (RFC 9728 §3.1).
const ResourcePath = "/.well-known/oauth-protected-resource"

// Resource tells clients how to get tokens for a route (RFC 9728). It is immutable.
type Resource struct {
	// Base is the path with which all paths of the route begin, without a slash at its end.
	Base     string
	audience string
	metadata resourceMetadata
}

type resourceMetadata struct {
	Resource string   `json:"resource"`
	Servers  []string `json:"authorization_servers"`
	Scopes   []string `json:"scopes_supported,omitempty"`
	Methods  []string `json:"bearer_methods_supported"`

	ProofAlgorithms []string `json:"dpop_signing_alg_values_supported,omitempty"`
	RequiresProof   bool     `json:"dpop_bound_access_tokens_required,omitempty"`
}

// NewResource returns the Resource of a route that has auth, and requires these claims of a provider's tokens.
func NewResource(route *spec.Route, claims []spec.Claim, provider *spec.Provider) *Resource {
	r := &Resource{Base: BasePath(route), audience: provider.Audience}
	r.metadata = resourceMetadata{Servers: []string{string(provider.Authority)}, Methods: []string{"header"}}
	if route.Auth.TokenQuery != "" {
		r.metadata.Methods = append(r.metadata.Methods, "query")
	}
	if provider.DPoP {
		r.metadata.ProofAlgorithms, r.metadata.RequiresProof = spec.DefaultAlgorithms(), route.Auth.RequireProof
	}
	for i := range claims {
		for _, scope := range acceptedValues(&claims[i]) {
			if isScope(claims[i].Type) && !slices.Contains(r.metadata.Scopes, scope) {
				r.metadata.Scopes = append(r.metadata.Scopes, scope)
			}
		}
	}
	return r
}

// BasePath returns the literal segments at the beginning of a route's path, or "".
func BasePath(route *spec.Route) (base string) {
	if route.Path == "" {
		return ""
	}
	for _, segment := range route.Path.Template().Segments {
		if segment.Kind != spec.Literal {
			break
		}
		base += "/" + segment.Text
	}
	return base
}

// Describe responds with the metadata of the resource at path. All web pages may read it.
func (r *Resource) Describe(x *exchange.Exchange, path []byte) {
	switch x.Request.Method {
	case http.MethodGet, http.MethodHead:
		m := r.metadata
		m.Resource = r.identifier(string(appendOrigin(nil, x)), string(appendPath(nil, path)))
		body, _ := json.Marshal(m) // strings always marshal
		if x.Respond(http.StatusOK, "application/json", body); x.Request.Method == http.MethodHead {
			x.Response.Body = nil
		}
	case http.MethodOptions: // MCP clients send the header MCP-Protocol-Version, which needs a preflight
		x.Response.Status = http.StatusNoContent
		x.Response.Fields.Add("Access-Control-Allow-Methods", []byte("GET, HEAD"))
		x.Response.Fields.Add("Access-Control-Allow-Headers", []byte("*, Authorization, MCP-Protocol-Version"))
	default:
		x.Fail(errcode.MethodNotAllowed.Problem("The metadata of a resource can only be read.",
			exchange.Field{Name: []byte("Allow"), Value: []byte("GET, HEAD, OPTIONS")}))
	}
	x.Response.Fields.Add("Access-Control-Allow-Origin", []byte("*"))
}

// identifier returns the URL for which clients request tokens. That is the requested URL (RFC 9728 §3.3), unless the
// provider's audience is a URL of the route above it: tokens for the requested URL would then be refused.
func (r *Resource) identifier(origin, path string) string {
	audience := strings.TrimSuffix(r.audience, "/") + "/"
	if strings.HasPrefix(origin+path+"/", audience) && strings.HasPrefix(audience, origin+r.Base+"/") {
		return r.audience
	}
	return origin + path
}

const (
	challengeHeader   = "WWW-Authenticate"
	exposeHeader      = "Access-Control-Expose-Headers"
	metadataParameter = "resource_metadata="
)

// NameResource adds the URL of the resource's metadata to the Bearer challenges of a response (RFC 9728 §5.1), whether
// they are the gateway's or a backend's. A 401 without such a challenge gets one.
func NameResource(x *exchange.Exchange) {
	fields, named := &x.Response.Fields, false
	for i := range *fields {
		if f := &(*fields)[i]; exchange.EqualName(f.Name, challengeHeader) && hasScheme(f.Value, scheme) {
			if named = true; !bytes.Contains(f.Value, []byte(metadataParameter)) {
				f.Value = challengeWith(x, bytes.TrimSpace(f.Value[len(scheme):]))
			}
		}
	}
	if !named && x.Response.Status == http.StatusUnauthorized {
		fields.Add(challengeHeader, challengeWith(x, nil))
		named = true
	}
	if !named {
		return
	}
	if exposed := fields.Get(exposeHeader); exposed != nil {
		fields.Set(exposeHeader, x.Keep(append(append(x.Scratch(), exposed...), ", "+challengeHeader...)))
	}
}

// challengeWith puts the new parameter first, because others may end with the challenges of other schemes.
func challengeWith(x *exchange.Exchange, others []byte) []byte {
	b := append(appendOrigin(append(x.Scratch(), scheme+" "+metadataParameter+`"`...), x), ResourcePath...)
	if path, _, _ := bytes.Cut(x.OriginalTarget, []byte("?")); len(path) > len("/") {
		b = appendPath(b, path)
	}
	if b = append(b, '"'); len(others) > 0 {
		b = append(append(b, ", "...), others...)
	}
	return x.Keep(b)
}

// appendOrigin appends the scheme, host and port of the requested URL, as URL parsers normalize them.
func appendOrigin(b []byte, x *exchange.Exchange) []byte {
	port := ":80"
	if x.Request.Scheme == "https" {
		port = ":443"
	}
	b = append(append(b, x.Request.Scheme...), "://"...)
	return appendPath(b, bytes.ToLower(bytes.TrimSuffix(x.OriginalHost, []byte(port))))
}

// appendPath escapes what a quoted parameter can't contain.
func appendPath(b, path []byte) []byte {
	for _, c := range path {
		if c <= ' ' || c > '~' || c == '"' || c == '\\' {
			b = fmt.Appendf(b, "%%%02X", c)
		} else {
			b = append(b, c)
		}
	}
	return b
}

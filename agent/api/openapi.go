package api

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"grapevine/agent/apitoken"
	"grapevine/agent/operation"
)

// This file generates the OpenAPI description of the agent's API from the list of operations. schema.go generates the schemas in it.

// object is a JSON object.
type object = map[string]any

// openAPI returns the OpenAPI 3.1 description of ops, as JSON.
func openAPI(ops []operation.Operation) []byte {
	schemas := schemas{byName: object{}, types: map[string]reflect.Type{}}
	paths := object{}
	for _, op := range ops {
		path := pathOf(op)
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path].(object)[strings.ToLower(op.Method)] = describe(op, schemas)
	}
	document, err := json.MarshalIndent(object{
		"openapi": "3.1.0",
		"info": object{
			"title": "Grapevine agent", "version": "1",
			"description": "The API of one node. Errors are problem documents (RFC 9457). The slashes of a key are not escaped in a path.",
		},
		"servers":    []object{{"url": "http://127.0.0.1:8500"}},
		"paths":      paths,
		"components": object{"schemas": schemas.byName, "securitySchemes": securitySchemes()},
	}, "", "  ")
	if err != nil { // made of maps, slices and strings
		panic(err)
	}
	return append(document, '\n')
}

// The names of the security schemes.
const (
	apiTokenScheme    = "apiToken"
	certificateScheme = "clientCertificate"
	grantScheme       = "token" // generated clients have this name
)

// securitySchemes returns the OpenAPI security scheme objects, by name.
func securitySchemes() object {
	return object{
		apiTokenScheme: object{
			"type": "http", "scheme": "bearer",
			"description": "A token from agent token create. Each operation names the role that it needs: write includes read, and admin includes all. " +
				"Clients of the unix socket need no token. Nor do clients on loopback whose user may open that socket, unless a proxy has forwarded the request.",
		},
		certificateScheme: object{
			"type":        "mutualTLS",
			"description": "Replaces the token on the listener for other hosts, if the node runs with --admin-client-ca.",
		},
		grantScheme: object{"type": "http", "scheme": "bearer", "description": "A token that gateway/config/announce checks."},
	}
}

// security returns the OpenAPI security requirements of op, of which a client must meet one.
func security(op operation.Operation) []object {
	if op.Role == operation.Anonymous {
		return []object{}
	}
	roles := []apitoken.Role{op.Role}
	if op.Allows.Announcers {
		roles = append(roles, apitoken.RoleAnnounce)
	}
	alternatives := []object{{}} // trusted local users present nothing
	for _, role := range roles {
		alternatives = append(alternatives, object{apiTokenScheme: []apitoken.Role{role}}, object{certificateScheme: []apitoken.Role{role}})
	}
	if op.Bearer {
		alternatives = append(alternatives, object{grantScheme: []string{}})
	}
	return alternatives
}

// describe returns the OpenAPI operation object for op, and adds the schemas that it refers to to s.
func describe(op operation.Operation, s schemas) object {
	o := object{"operationId": op.Name, "summary": op.Summary, "security": security(op), "responses": responses(op, s)}
	if op.Text != "" {
		o["description"] = op.Text
	}
	if params := parameters(op); len(params) > 0 {
		o["parameters"] = params
	}
	if op.Body != nil {
		content := object{}
		for _, media := range op.Body.Types {
			content[media] = object{"schema": s.of(op.Body.Document)}
		}
		o["requestBody"] = object{"required": true, "content": content, "description": fmt.Sprintf("at most %d KiB", op.Body.Limit>>10)}
	}
	return o
}

// parameters returns the OpenAPI parameter objects of op: first those in the path, then those in the query and the headers.
func parameters(op operation.Operation) []object {
	var params []object
	for step := range strings.SplitSeq(pathOf(op), "/") {
		name, ok := strings.CutPrefix(step, "{")
		if !ok {
			continue
		}
		name = strings.TrimSuffix(name, "}")
		params = append(params, object{
			"name": name, "in": "path", "required": true, "schema": object{"type": "string"}, "description": pathParams[name],
		})
	}
	for _, p := range op.Params {
		schema := object{"type": "string"}
		if p.Values != nil {
			schema["enum"] = p.Values
		}
		if p.Repeated {
			schema = object{"type": "array", "items": schema}
		}
		in := "query"
		if p.Header {
			in = "header"
		}
		params = append(params, object{"name": p.Name, "in": in, "schema": schema, "description": p.Text, "required": p.Required})
	}
	return params
}

// pathParams has the descriptions of the parameters in paths, by name.
var pathParams = map[string]string{
	"key":      "the key, with its slashes",
	"node":     "the node, by name or id",
	"id":       "the id",
	"name":     "the name",
	"host":     "the host name",
	"lease":    "the id of the lease, from its first event",
	"route":    "the id of the route that the instance serves",
	"instance": "the id of the instance",
	"cluster":  "the id of a cluster, or of the route that defines its backends",
}

// pathOf returns the path of op as an OpenAPI template, in which a key at the end is the parameter {key}.
func pathOf(op operation.Operation) string {
	return strings.Replace(op.Path, operation.KeySuffix, "/{key}", 1)
}

// responses returns the OpenAPI response objects of op by status, and adds the schemas that they refer to to s.
func responses(op operation.Operation, s schemas) object {
	responses := object{}
	for _, a := range allAnswers(op) {
		r := object{"description": a.Text}
		if media := mediaType(a); media != "" {
			r["content"] = object{media: object{"schema": s.of(a.Document)}}
		}
		if _, isValue := a.Document.(valueOrEnvelope); isValue { // a free key can have any bytes
			r["content"].(object)[operation.TypeBytes] = object{}
		}
		if a.Events != nil {
			r["x-events"] = s.ofEach(a.Events) // OpenAPI 3.1 has no field for the items of a stream
		}
		status := strconv.Itoa(a.Status)
		if earlier, exists := responses[status].(object); exists {
			r["description"] = fmt.Sprintf("%s; %s", earlier["description"], a.Text)
		}
		responses[status] = r
	}
	responses["default"] = object{
		"description": "any other problem, for example internal: an error in the agent",
		"content":     object{"application/problem+json": object{"schema": s.of(operation.Problem{})}},
	}
	return responses
}

// allAnswers returns the responses that op declares, and the errors 401, 403 and 415 that a listener may send before op runs.
func allAnswers(op operation.Operation) []operation.Response {
	answers := append(slices.Clone(op.Responses),
		operation.Fails(401, "unauthorized: the token is wrong, or a required one is missing"),
		operation.Fails(403, "forbidden_host, forbidden_origin: on TCP, a request that a web page could have sent"))
	if op.Role != operation.Anonymous {
		answers = append(answers, operation.Fails(403, "denied: the token's role or prefixes don't allow it"))
	}
	if op.Body != nil {
		answers = append(answers, operation.Fails(415, "unsupported_content_type: on TCP"))
	}
	return answers
}

// mediaType returns the media type of a response's body, or "" if the response has no body.
func mediaType(a operation.Response) string {
	switch a.Document.(type) {
	case nil:
		return a.Media
	case operation.Problem:
		return "application/problem+json"
	default:
		return operation.TypeJSON
	}
}

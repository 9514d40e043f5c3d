package api

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"grapevine/agent/operation"
)

// This file generates the OpenAPI description of the agent's API from the list of operations. schema.go generates the schemas in it.

// object is a JSON object.
type object = map[string]any

// openAPI returns the OpenAPI 3.1 description of ops, as JSON.
func openAPI(ops []operation.Operation) []byte {
	schemas := schemas{}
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
		"servers": []object{{"url": "http://127.0.0.1:8500"}},
		"paths":   paths,
		"components": object{"schemas": schemas, "securitySchemes": object{bearerScheme: object{
			"type": "http", "scheme": "bearer", "description": "a token that gateway/config/announce checks",
		}}},
	}, "", "  ")
	if err != nil { // made of maps, slices and strings
		panic(err)
	}
	return append(document, '\n')
}

// bearerScheme is the name of the description's security scheme for bearer tokens.
const bearerScheme = "token"

// describe returns the OpenAPI operation object for op, and adds the schemas that it refers to to s.
func describe(op operation.Operation, s schemas) object {
	o := object{"operationId": op.Name, "summary": op.Summary, "responses": responses(op, s)}
	if op.Text != "" {
		o["description"] = op.Text
	}
	if params := parameters(op); len(params) > 0 {
		o["parameters"] = params
	}
	if op.Bearer {
		o["security"] = []object{{}, {bearerScheme: []string{}}} // the token is optional
	}
	if op.Body != nil {
		content := object{}
		for _, media := range op.Body.Types {
			content[media] = object{"schema": s.of(op.Body.Document)}
		}
		o["requestBody"] = object{"required": true, "content": content}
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
		responses[strconv.Itoa(a.Status)] = r
	}
	responses["default"] = object{
		"description": "any other problem, for example internal: an error in the agent",
		"content":     object{"application/problem+json": object{"schema": s.of(operation.Problem{})}},
	}
	return responses
}

// allAnswers returns the responses that op declares, and the errors 403 and 415 that a TCP listener may send before op runs.
func allAnswers(op operation.Operation) []operation.Response {
	answers := append(slices.Clone(op.Responses), operation.Fails(403, "forbidden_host, forbidden_origin: on TCP, a request that a web page could have sent"))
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

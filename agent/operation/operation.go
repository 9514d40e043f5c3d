package operation

import "strings"

// Operation is an entry of the API's table: its documentation, parameters, responses and handler.
type Operation struct {
	Endpoint
	Summary   string
	Text      string
	Params    []Param
	Body      *Body // nil: no body
	Responses []Response
	// Endless: the response continues until the client or the agent ends it.
	Endless bool
	// Bearer: it accepts a bearer token. This is not a parameter, because OpenAPI ignores parameters named
	// Authorization.
	Bearer bool
	// NeedsGateway: a node without a gateway passes it to another node, or refuses it if edges may not forward it.
	NeedsGateway bool
	Serve        func(*Call) error
}

// Purpose returns the summary, to continue a sentence.
func (op Operation) Purpose() string { return strings.ToLower(op.Summary[:1]) + op.Summary[1:] }

// Param is a query parameter or a header. A request with another query parameter is refused.
type Param struct {
	Name   string
	Header bool
	Text   string
	Values []string // allowed values; nil: any text
	// Repeated: the parameter may be given several times. The handler reads it from the whole query.
	Repeated bool
	Required bool
}

// Body describes the body of a request, with its limit in bytes.
type Body struct {
	Types    []string
	Document any // a value of the type of its JSON form; nil: any JSON
	Limit    int64
}

// Response documents one status of an operation.
type Response struct {
	Status   int
	Text     string
	Document any    // a value of the document's type; nil: none
	Media    string // media type if it is not application/json
	Events   []any  // for a stream, a value of each type that its events have
}

// Responses returns the response 200 with a document of this type, followed by the others.
func Responses(document any, text string, others ...Response) []Response {
	return append([]Response{{Status: 200, Text: text, Document: document}}, others...)
}

// Fails returns a response whose document is a Problem.
func Fails(status int, text string) Response {
	return Response{Status: status, Text: text, Document: Problem{}}
}

// SmallBody returns the body that is a JSON document of this type, of up to MaxSmallBody bytes.
func SmallBody(document any) *Body {
	return &Body{Types: []string{TypeJSON}, Document: document, Limit: MaxSmallBody}
}

// BatchBody is like SmallBody, with up to MaxBatchBody bytes.
func BatchBody(document any) *Body {
	return &Body{Types: []string{TypeJSON}, Document: document, Limit: MaxBatchBody}
}

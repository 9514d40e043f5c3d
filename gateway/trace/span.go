package trace

import "time"

// Span is a finished operation of a trace. Its names and attributes follow the semantic conventions of OpenTelemetry.
type Span struct {
	Context
	// Parent is the id of the span that caused this span. It is zero if this span is the first of its trace.
	Parent SpanID
	// RemoteParent is set if Parent belongs to another service.
	RemoteParent bool
	// Link identifies a span of another trace that also caused this span. It is zero if there is no such span.
	Link Context
	// State is the value of the header Tracestate.
	State string

	Name       string
	Kind       Kind
	Start, End time.Time
	Failed     bool
	Attributes []Attribute
}

// Kind is the role of the gateway in a span.
type Kind int

const (
	// Server is the kind of a span for a client's request.
	//
	//unused:keep it names the zero value
	Server Kind = iota
	// Client is the kind of a span for an attempt to send a request to a destination.
	Client
)

// Attribute is a property of a span.
type Attribute struct {
	Key string
	// Text is the value. If it is "", the value is Number.
	Text   string
	Number int64
}

// Recording holds the spans of a request while the request is in progress.
type Recording struct {
	// Spans begins with the span of the client's request. The spans of the attempts at destinations follow, in order.
	Spans []Span
}

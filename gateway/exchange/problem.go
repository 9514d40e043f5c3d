package exchange

import (
	"encoding/json"
	"io"
	"strings"
)

// ProblemType is the media type of a Problem (RFC 9457).
const ProblemType = "application/problem+json"

// Problem is an error response of the gateway itself (RFC 9457). Code is a stable identifier in snake case.
// Detail is a sentence for people, without internal addresses.
type Problem struct {
	Status int
	Code   string
	Detail string
	// Fields are added to the response, such as Allow or Retry-After.
	Fields Fields
}

// Fail responds with p and sets x.Reason to its code.
func (x *Exchange) Fail(p Problem) {
	x.Reason, x.Detail, x.Cause = p.Code, p.Detail, nil
	if x.DryRun != nil {
		x.DryRun.Refuse(p.Status, p.Code, p.Detail)
	}
	x.Respond(p.Status, ProblemType, p.document(x.CorrelationID))
	x.Response.Fields = append(x.Response.Fields, p.Fields...)
}

// Respond responds with a body held in memory. It replaces the previous response.
func (x *Exchange) Respond(status int, contentType string, body []byte) {
	x.DropResponse()
	r := &x.Response
	r.Status = status
	r.Fields.Add("Content-Type", []byte(contentType))
	r.Body, r.ContentLength = &content{body}, int64(len(body))
}

// content is a body in memory. It has the methods Buffered and Discard of http1.Stream, so that a server can
// send the body together with the head.
type content struct{ rest []byte }

func (c *content) Read(p []byte) (int, error) {
	if len(c.rest) == 0 {
		return 0, io.EOF
	}
	n := copy(p, c.rest)
	c.Discard(n)
	return n, nil
}

func (c *content) Buffered() []byte { return c.rest }

func (c *content) Discard(n int) { c.rest = c.rest[n:] }

func (c *content) Close() error { return nil }

func (p Problem) document(correlationID string) []byte {
	doc, err := json.Marshal(struct {
		Type          string `json:"type"`
		Title         string `json:"title"`
		Status        int    `json:"status"`
		Detail        string `json:"detail,omitempty"`
		CorrelationID string `json:"correlationId,omitempty"`
	}{
		"urn:grapevine:" + strings.ReplaceAll(p.Code, "_", "-"), p.Code,
		p.Status, p.Detail, correlationID,
	})
	if err != nil { // strings and an int always marshal
		panic(err)
	}
	return append(doc, '\n')
}

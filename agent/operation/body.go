package operation

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"net/http"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/spec"
	"grapevine/kv"
)

const (
	MaxValueBody = kv.MaxValueBytes
	// MaxBatchBody is larger than the 4 MiB of a transaction, because its JSON may take more space.
	MaxBatchBody = 16 << 20
	MaxSmallBody = 64 << 10
	bodyTimeout  = time.Minute
	// maxItems limits the operations or values in a body before it is decoded. It is far above kv.MaxTxnOps, whose error is
	// more helpful.
	maxItems = 100_000
	// MaxBatchFaults is the number of faults after which the faults of further values are not reported.
	MaxBatchFaults = 20_000
)

const (
	TypeJSON      = "application/json"
	TypeYAML      = "application/yaml"
	TypeShorthand = "application/x-grapevine-shorthand"
	TypeBytes     = "application/octet-stream"
	TypePatch     = "application/merge-patch+json"
)

// CheckType rejects, on TCP, a body whose type an HTML form can send, or that the operation does not accept.
func (op Operation) CheckType(c *Call) error {
	if op.Body == nil || !OnTCP(c.Listener) {
		return nil
	}
	given := c.R.Header.Get("Content-Type")
	if media, charset := MediaType(c.R); slices.Contains(op.Body.Types, media) && charset {
		return nil
	}
	if op.Method == http.MethodPatch { // RFC 5789 §2.2
		c.W.Header().Set("Accept-Patch", strings.Join(op.Body.Types, ", "))
	}
	return CodeContentType.Errorf("Content-Type %q: %s takes %s in UTF-8", given, op.Method+" "+op.Path,
		strings.Join(op.Body.Types, ", "))
}

// MediaType returns the type of the body, and whether its text, if it is one, is in UTF-8.
func MediaType(r *http.Request) (media string, utf8 bool) {
	media, params, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil {
		return "", false
	}
	charset := params["charset"]
	return media, charset == "" || strings.EqualFold(charset, "utf-8")
}

// Form returns the format of a value's body. The unix socket accepts any type, so that curl -d works there.
func (c *Call) Form() spec.Form {
	switch media, _ := MediaType(c.R); media {
	case TypeJSON:
		return spec.FormJSON
	case TypeYAML:
		return spec.FormYAML
	case TypeShorthand:
		return spec.FormShorthand
	default:
		return spec.FormAuto
	}
}

// Read returns the body, of at most limit bytes.
func (c *Call) Read(limit int64) (data []byte, err error) {
	err = c.Consume(limit, func(body io.Reader) error {
		data, err = io.ReadAll(body)
		if err != nil && !errors.As(err, new(*http.MaxBytesError)) {
			return CodeBadRequest.Errorf("body: %v", err)
		}
		return err
	})
	return data, err
}

// Consume passes the body to read, which gets at most limit bytes. A larger Content-Length is rejected without reading the
// body.
func (c *Call) Consume(limit int64, read func(body io.Reader) error) error {
	if c.R.ContentLength > limit {
		return &http.MaxBytesError{Limit: limit}
	}
	c.ExtendRead()
	defer http.NewResponseController(c.W).SetReadDeadline(time.Time{})
	return read(http.MaxBytesReader(c.W, c.R.Body, limit))
}

// ExtendRead gives the client bodyTimeout for the rest of the body. Not all connections support that.
func (c *Call) ExtendRead() {
	_ = http.NewResponseController(c.W).SetReadDeadline(time.Now().Add(bodyTimeout))
}

// Document decodes a JSON body into v, strictly.
func (c *Call) Document(limit int64, v any) error {
	data, err := c.Read(limit)
	if err != nil {
		return err
	}
	if spec.CountJSON(data, 2) > maxItems {
		return CodeTooLarge.Errorf("the body has more than the limit of %d operations or values", maxItems)
	}
	return decodeDocument(data, v)
}

// Optional is like Document, for a small body that may be empty.
func (c *Call) Optional(v any) error {
	data, err := c.Read(MaxSmallBody)
	if err != nil || len(data) == 0 {
		return err
	}
	return decodeDocument(data, v)
}

func decodeDocument(data []byte, v any) error {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	if err := dec.Decode(v); err != nil {
		return CodeBadRequest.Errorf("body: %v", err)
	}
	if _, err := dec.Token(); err != io.EOF {
		return CodeBadRequest.Errorf("body: more than one JSON document")
	}
	return nil
}

// WithDocument returns a handler that decodes the request's body, of at most MaxSmallBody bytes, and passes it to serve.
func WithDocument[T any](serve func(*Call, T) error) func(*Call) error {
	return func(c *Call) error {
		var doc T
		if err := c.Document(MaxSmallBody, &doc); err != nil {
			return err
		}
		return serve(c, doc)
	}
}

// WithOptional returns a handler that decodes the request's body and passes it to serve. An empty body gives the zero value.
func WithOptional[T any](serve func(*Call, T) error) func(*Call) error {
	return func(c *Call) error {
		var doc T
		if err := c.Optional(&doc); err != nil {
			return err
		}
		return serve(c, doc)
	}
}

package api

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
	maxValueBody = kv.MaxValueBytes
	// maxBatchBody is larger than the 4 MiB of a transaction, because its JSON may take more space.
	maxBatchBody = 16 << 20
	maxSmallBody = 64 << 10
	bodyTimeout  = time.Minute
	// maxItems limits the operations or values in a body before it is decoded. It is far above kv.MaxTxnOps, whose error is
	// more helpful.
	maxItems = 100_000
	// maxBatchFaults is the number of faults after which those of further values are not reported.
	maxBatchFaults = 20_000
)

const (
	typeJSON      = "application/json"
	typeYAML      = "application/yaml"
	typeShorthand = "application/x-grapevine-shorthand"
	typeBytes     = "application/octet-stream"
	typePatch     = "application/merge-patch+json"
)

// checkType rejects, on TCP, a body whose type an HTML form can send, or that the operation does not accept.
func (op operation) checkType(c *call) error {
	if op.body == nil || !c.listener.onTCP() {
		return nil
	}
	given := c.r.Header.Get("Content-Type")
	if media, charset := mediaType(c.r); slices.Contains(op.body.types, media) && charset {
		return nil
	}
	if op.method == http.MethodPatch { // RFC 5789 §2.2
		c.w.Header().Set("Accept-Patch", strings.Join(op.body.types, ", "))
	}
	return codeContentType.errorf("Content-Type %q: %s takes %s in UTF-8", given, op.method+" "+op.path,
		strings.Join(op.body.types, ", "))
}

// mediaType returns the type of the body, and whether its text, if it is one, is in UTF-8.
func mediaType(r *http.Request) (media string, utf8 bool) {
	media, params, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil {
		return "", false
	}
	charset := params["charset"]
	return media, charset == "" || strings.EqualFold(charset, "utf-8")
}

// form returns the format of a value's body. The unix socket accepts any type, so that curl -d works there.
func (c *call) form() spec.Form {
	switch media, _ := mediaType(c.r); media {
	case typeJSON:
		return spec.FormJSON
	case typeYAML:
		return spec.FormYAML
	case typeShorthand:
		return spec.FormShorthand
	default:
		return spec.FormAuto
	}
}

// read returns the body, of at most limit bytes.
func (c *call) read(limit int64) (data []byte, err error) {
	err = c.consume(limit, func(body io.Reader) error {
		data, err = io.ReadAll(body)
		if err != nil && !errors.As(err, new(*http.MaxBytesError)) {
			return codeBadRequest.errorf("body: %v", err)
		}
		return err
	})
	return data, err
}

// consume passes the body to read, which gets at most limit bytes. A larger Content-Length is rejected without reading the
// body.
func (c *call) consume(limit int64, read func(body io.Reader) error) error {
	if c.r.ContentLength > limit {
		return &http.MaxBytesError{Limit: limit}
	}
	c.extendRead()
	defer http.NewResponseController(c.w).SetReadDeadline(time.Time{})
	return read(http.MaxBytesReader(c.w, c.r.Body, limit))
}

// extendRead gives the client bodyTimeout for the rest of the body. Not all connections support that.
func (c *call) extendRead() {
	_ = http.NewResponseController(c.w).SetReadDeadline(time.Now().Add(bodyTimeout))
}

// document decodes a JSON body into v, strictly.
func (c *call) document(limit int64, v any) error {
	data, err := c.read(limit)
	if err != nil {
		return err
	}
	if spec.CountJSON(data, 2) > maxItems {
		return codeTooLarge.errorf("the body has more than the limit of %d operations or values", maxItems)
	}
	return decodeDocument(data, v)
}

// optional is document for a small body that may be empty.
func (c *call) optional(v any) error {
	data, err := c.read(maxSmallBody)
	if err != nil || len(data) == 0 {
		return err
	}
	return decodeDocument(data, v)
}

func decodeDocument(data []byte, v any) error {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	if err := dec.Decode(v); err != nil {
		return codeBadRequest.errorf("body: %v", err)
	}
	if _, err := dec.Token(); err != io.EOF {
		return codeBadRequest.errorf("body: more than one JSON document")
	}
	return nil
}

package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/kv"
)

// code identifies a kind of failure for programs. Its name never changes.
type code struct {
	name   string
	status int
}

var (
	codeBadRequest      = code{"bad_request", http.StatusBadRequest}
	codeUnauthorized    = code{"unauthorized", http.StatusUnauthorized}
	codeBadKey          = code{"bad_key", http.StatusBadRequest}
	codeForbiddenHost   = code{"forbidden_host", http.StatusForbidden}
	codeForbiddenOrigin = code{"forbidden_origin", http.StatusForbidden}
	codeNotFound        = code{"not_found", http.StatusNotFound}
	codeMethod          = code{"method_not_allowed", http.StatusMethodNotAllowed}
	codeGone            = code{"compacted", http.StatusGone}
	codeConflict        = code{"conflict", http.StatusPreconditionFailed}
	codeTooLarge        = code{"too_large", http.StatusRequestEntityTooLarge}
	codeContentType     = code{"unsupported_content_type", http.StatusUnsupportedMediaType}
	codeInvalid         = code{"invalid", http.StatusUnprocessableEntity}
	codeInternal        = code{"internal", http.StatusInternalServerError}
	codeReadOnly        = code{"read_only", http.StatusServiceUnavailable}
	codeNotReady        = code{"not_ready", http.StatusServiceUnavailable}
	codeDiskFull        = code{"disk_full", http.StatusInsufficientStorage}
	codeStoreFull       = code{"store_full", http.StatusInsufficientStorage}
	codeNoQuorum        = code{"no_quorum", http.StatusServiceUnavailable}
	codeUnknownOutcome  = code{"unknown_outcome", http.StatusGatewayTimeout}
	codeTimeout         = code{"timeout", http.StatusGatewayTimeout}
	codeRefused         = code{"refused", http.StatusConflict}
	codeUnreachable     = code{"node_unreachable", http.StatusBadGateway}
	codeLoop            = code{"loop_detected", http.StatusLoopDetected}
	codeDenied          = code{"denied", http.StatusForbidden}
	codeTooMany         = code{"too_many_instances", http.StatusTooManyRequests}
	codeNeedsUpgrade    = code{"needs_upgrade", http.StatusConflict}
	codeClockSkew       = code{"clock_skew", http.StatusConflict}
)

type failure struct {
	code   code
	detail string
	key    string
	rev    string
	faults spec.Faults
	allow  string
	// file is the name of the configuration file that defines the requested key, with the position in that file. It is
	// empty if the store contains the key, or if no file defines the key.
	file string
	// prefixes are the prefixes of the token, if they don't allow the request.
	prefixes []string
}

func (f *failure) Error() string { return f.detail }

// errorf returns a failure with this code.
func (c code) errorf(format string, args ...any) *failure {
	return &failure{code: c, detail: fmt.Sprintf(format, args...)}
}

func (f *failure) about(key string) *failure {
	f.key = key
	return f
}

// failureOf converts an error of another package to a failure. It returns nil for unknown errors, whose text is
// only for the log.
func failureOf(err error) *failure {
	var (
		own       *failure
		key       *kv.KeyError
		fault     spec.Fault
		faults    spec.Faults
		compacted *kv.CompactedError
		body      *http.MaxBytesError
	)
	if f := clusterFailure(err); f != nil {
		return f
	}
	if f := announceFailure(err); f != nil {
		return f
	}
	switch {
	case errors.As(err, &own):
		return own
	case errors.As(err, &key):
		return codeBadKey.errorf("%v", err).about(string(key.Key))
	case errors.As(err, &faults):
		return invalidValues(codeInvalid, faults)
	case errors.As(err, &fault):
		return invalidValues(codeInvalid, spec.Faults{fault})
	case errors.As(err, new(*kv.LimitError)):
		return codeTooLarge.errorf("%v", err)
	case errors.As(err, &compacted):
		return &failure{code: codeGone, detail: err.Error(), rev: compacted.Oldest.String()}
	case errors.As(err, &body):
		return codeTooLarge.errorf("the body is larger than %d bytes, the limit of this path", body.Limit)
	case errors.Is(err, kv.ErrFuture):
		return codeBadRequest.errorf("%v", err)
	case errors.Is(err, kv.ErrDiskFull):
		return codeDiskFull.errorf("%v", err)
	case errors.Is(err, kv.ErrReadOnly):
		return codeReadOnly.errorf("%v", err)
	default:
		return nil
	}
}

// invalidValues returns the failure for values with faults. It names a key if all faults are about that key.
func invalidValues(c code, faults spec.Faults) *failure {
	f := &failure{code: c, detail: faults.Error(), faults: faults, key: faults[0].Key}
	for _, fault := range faults {
		if fault.Key != f.key {
			f.key = ""
		}
	}
	return f
}

func (a *API) refuse(c *call, err error) {
	f := failureOf(err)
	switch {
	case c.w.status != 0: // the response has begun, and must not look complete
		panic(http.ErrAbortHandler)
	case f != nil:
		if f.allow != "" {
			c.w.Header().Set("Allow", f.allow)
		}
		if f.code == codeUnauthorized {
			c.w.Header().Set("WWW-Authenticate", `Bearer realm="grapevine"`)
		}
		c.answerProblem(f.problem())
	case c.r.Context().Err() != nil && errors.Is(err, context.Canceled):
		panic(http.ErrAbortHandler) // the client is gone
	default:
		a.Logger.Error("api request failed", "id", c.id, "method", c.r.Method, "path", c.r.URL.Path, "err", err)
		c.answerProblem(c.internalProblem())
	}
}

func (f *failure) problem() Problem {
	return Problem{
		Type:   "urn:grapevine:" + strings.ReplaceAll(f.code.name, "_", "-"),
		Title:  f.code.name,
		Status: f.code.status, Detail: f.detail, Code: f.code.name,
		Key: f.key, Faults: f.faults, Rev: f.rev, File: f.file, Prefixes: f.prefixes,
		NothingWritten: f.code != codeUnknownOutcome && f.code != codeClockSkew,
	}
}

// internalProblem returns the problem for a fault in the agent. The outcome of a write is unknown then.
func (c *call) internalProblem() Problem {
	p := codeInternal.errorf("internal error; see the agent's log for id %s", c.id).problem()
	p.NothingWritten = c.reads()
	return p
}

func (c *call) answerProblem(p Problem) {
	p.describe(c.w.Header())
	c.answer(p.Status, p)
}

// describe sets the headers of a response with the problem.
func (p Problem) describe(h http.Header) {
	h.Set("Content-Type", "application/problem+json")
	if p.Status == http.StatusServiceUnavailable || p.Status == http.StatusTooManyRequests {
		h.Set("Retry-After", "1")
	}
}

// answer responds with a JSON document, without the values of variables that the client must not see.
func (c *call) answer(status int, document any) {
	h := c.w.Header()
	if h.Get("Content-Type") == "" {
		h.Set("Content-Type", "application/json")
	}
	if v := c.hiddenVariables(); v != nil && document != nil {
		document = v.hide(reflect.ValueOf(document)).Interface()
	}
	c.w.WriteHeader(status)
	// An error means that the connection is broken, so it can't be reported.
	_ = encode(c.w, document)
}

// encode does not escape <, > and &, so that paths remain readable.
func encode(w interface{ Write([]byte) (int, error) }, document any) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	return enc.Encode(document)
}

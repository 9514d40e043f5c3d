package api

import (
	"cmp"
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

// code identifies a kind of failure for programs. It never changes.
type code string

const (
	codeBadRequest      code = "bad_request"
	codeUnauthorized    code = "unauthorized"
	codeBadKey          code = "bad_key"
	codeForbiddenHost   code = "forbidden_host"
	codeForbiddenOrigin code = "forbidden_origin"
	codeNotFound        code = "not_found"
	codeMethod          code = "method_not_allowed"
	codeGone            code = "compacted"
	codeConflict        code = "conflict"
	codeTooLarge        code = "too_large"
	codeContentType     code = "unsupported_content_type"
	codeInvalid         code = "invalid"
	codeInternal        code = "internal"
	codeReadOnly        code = "read_only"
	codeNotReady        code = "not_ready"
	codeDiskFull        code = "disk_full"
	codeStoreFull       code = "store_full"
	codeNoQuorum        code = "no_quorum"
	codeUnknownOutcome  code = "unknown_outcome"
	codeTimeout         code = "timeout"
	codeRefused         code = "refused"
	codeUnreachable     code = "node_unreachable"
	codeLoop            code = "loop_detected"
	codeDenied          code = "denied"
	codeTooMany         code = "too_many_instances"
	codeNeedsUpgrade    code = "needs_upgrade"
	codeClockSkew       code = "clock_skew"
)

// statuses contains the HTTP status for each code. Codes that are missing here get 500.
var statuses = map[code]int{
	codeBadRequest:      http.StatusBadRequest,
	codeUnauthorized:    http.StatusUnauthorized,
	codeBadKey:          http.StatusBadRequest,
	codeForbiddenHost:   http.StatusForbidden,
	codeForbiddenOrigin: http.StatusForbidden,
	codeDenied:          http.StatusForbidden,
	codeNotFound:        http.StatusNotFound,
	codeMethod:          http.StatusMethodNotAllowed,
	codeGone:            http.StatusGone,
	codeConflict:        http.StatusPreconditionFailed,
	codeTooLarge:        http.StatusRequestEntityTooLarge,
	codeContentType:     http.StatusUnsupportedMediaType,
	codeInvalid:         http.StatusUnprocessableEntity,
	codeRefused:         http.StatusConflict,
	codeNeedsUpgrade:    http.StatusConflict,
	codeClockSkew:       http.StatusConflict,
	codeTooMany:         http.StatusTooManyRequests,
	codeUnreachable:     http.StatusBadGateway,
	codeReadOnly:        http.StatusServiceUnavailable,
	codeNotReady:        http.StatusServiceUnavailable,
	codeNoQuorum:        http.StatusServiceUnavailable,
	codeUnknownOutcome:  http.StatusGatewayTimeout,
	codeTimeout:         http.StatusGatewayTimeout,
	codeLoop:            http.StatusLoopDetected,
	codeDiskFull:        http.StatusInsufficientStorage,
	codeStoreFull:       http.StatusInsufficientStorage,
}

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

func fail(c code, format string, args ...any) *failure {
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
		return fail(codeBadKey, "%v", err).about(string(key.Key))
	case errors.As(err, &faults):
		return invalidValues(codeInvalid, faults)
	case errors.As(err, &fault):
		return invalidValues(codeInvalid, spec.Faults{fault})
	case errors.As(err, new(*kv.LimitError)):
		return fail(codeTooLarge, "%v", err)
	case errors.As(err, &compacted):
		return &failure{code: codeGone, detail: err.Error(), rev: compacted.Oldest.String()}
	case errors.As(err, &body):
		return fail(codeTooLarge, "the body is larger than %d bytes, the limit of this path", body.Limit)
	case errors.Is(err, kv.ErrFuture):
		return fail(codeBadRequest, "%v", err)
	case errors.Is(err, kv.ErrDiskFull):
		return fail(codeDiskFull, "%v", err)
	case errors.Is(err, kv.ErrReadOnly):
		return fail(codeReadOnly, "%v", err)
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
		a.answerProblem(c, f.problem())
	case c.r.Context().Err() != nil && errors.Is(err, context.Canceled):
		panic(http.ErrAbortHandler) // the client is gone
	default:
		a.Logger.Error("api request failed", "id", c.id, "method", c.r.Method, "path", c.r.URL.Path, "err", err)
		a.answerProblem(c, a.internal(c))
	}
}

func (f *failure) problem() Problem {
	return Problem{
		Type:   "urn:grapevine:" + strings.ReplaceAll(string(f.code), "_", "-"),
		Title:  string(f.code),
		Status: cmp.Or(statuses[f.code], http.StatusInternalServerError), Detail: f.detail, Code: string(f.code),
		Key: f.key, Faults: f.faults, Rev: f.rev, File: f.file, Prefixes: f.prefixes,
		NothingWritten: f.code != codeUnknownOutcome && f.code != codeClockSkew,
	}
}

// internal returns the problem for a fault in the agent. The outcome of a write is unknown then.
func (a *API) internal(c *call) Problem {
	p := fail(codeInternal, "internal error; see the agent's log for id %s", c.id).problem()
	p.NothingWritten = c.reads()
	return p
}

func (a *API) answerProblem(c *call, p Problem) {
	p.describe(c.w.Header())
	a.answer(c, p.Status, p)
}

// describe sets the headers of a response with the problem.
func (p Problem) describe(h http.Header) {
	h.Set("Content-Type", "application/problem+json")
	if p.Status == http.StatusServiceUnavailable || p.Status == http.StatusTooManyRequests {
		h.Set("Retry-After", "1")
	}
}

func (a *API) answer(c *call, status int, document any) {
	h := c.w.Header()
	if h.Get("Content-Type") == "" {
		h.Set("Content-Type", "application/json")
	}
	if v := a.hiddenVariables(c); v != nil && document != nil {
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

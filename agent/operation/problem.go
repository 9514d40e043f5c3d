package operation

import (
	"fmt"
	"net/http"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
)

// Problem is the document of every error (RFC 9457), as application/problem+json.
type Problem struct {
	Type           string            `json:"type" doc:"urn:grapevine: and the code with hyphens"`
	Title          string            `json:"title" doc:"the same as code"`
	Status         int               `json:"status" doc:"the status"`
	Detail         string            `json:"detail" doc:"a description of the problem for people"`
	Code           string            `json:"code" doc:"the kind of problem, for programs"`
	Key            string            `json:"key,omitempty" doc:"the key that the problem is about"`
	Faults         []spec.Fault      `json:"faults,omitempty" doc:"everything that is wrong with the values"`
	Findings       []finding.Finding `json:"findings,omitempty" doc:"opens_access: what the write would open"`
	Rev            string            `json:"rev,omitempty" doc:"conflict: the revision that the key has now; compacted: the oldest that is left"`
	NeedsTenant    bool              `json:"needsTenant,omitempty" doc:"not_found, for a consumer with file=1: a new one should have a tenant, because tenancy has the resolver claim"`
	File           string            `json:"file,omitempty" doc:"not_found: the configuration file and line that define the key on this node, if there are any"`
	Prefixes       []string          `json:"prefixes,omitempty" doc:"denied: the prefixes of the keys that the token may use, if they don't allow the request"`
	NothingWritten bool              `json:"nothingWritten" doc:"nothing was written: the store is unchanged"`
}

// Code identifies a kind of failure for programs. Its name never changes.
type Code struct {
	name   string
	status int
}

// Errorf returns a failure with this code.
func (c Code) Errorf(format string, args ...any) *Failure {
	return &Failure{Code: c, Detail: fmt.Sprintf(format, args...)}
}

var (
	CodeBadRequest      = Code{"bad_request", http.StatusBadRequest}
	CodeUnauthorized    = Code{"unauthorized", http.StatusUnauthorized}
	CodeBadKey          = Code{"bad_key", http.StatusBadRequest}
	CodeForbiddenHost   = Code{"forbidden_host", http.StatusForbidden}
	CodeForbiddenOrigin = Code{"forbidden_origin", http.StatusForbidden}
	CodeNotFound        = Code{"not_found", http.StatusNotFound}
	CodeMethod          = Code{"method_not_allowed", http.StatusMethodNotAllowed}
	CodeGone            = Code{"compacted", http.StatusGone}
	CodeConflict        = Code{"conflict", http.StatusPreconditionFailed}
	CodeTooLarge        = Code{"too_large", http.StatusRequestEntityTooLarge}
	CodeContentType     = Code{"unsupported_content_type", http.StatusUnsupportedMediaType}
	CodeInvalid         = Code{"invalid", http.StatusUnprocessableEntity}
	CodeOpensAccess     = Code{"opens_access", http.StatusUnprocessableEntity}
	codeInternal        = Code{"internal", http.StatusInternalServerError}
	CodeReadOnly        = Code{"read_only", http.StatusServiceUnavailable}
	CodeNotReady        = Code{"not_ready", http.StatusServiceUnavailable}
	CodeDiskFull        = Code{"disk_full", http.StatusInsufficientStorage}
	CodeStoreFull       = Code{"store_full", http.StatusInsufficientStorage}
	CodeNoQuorum        = Code{"no_quorum", http.StatusServiceUnavailable}
	CodeUnknownOutcome  = Code{"unknown_outcome", http.StatusGatewayTimeout}
	CodeTimeout         = Code{"timeout", http.StatusGatewayTimeout}
	CodeRefused         = Code{"refused", http.StatusConflict}
	CodeUnreachable     = Code{"node_unreachable", http.StatusBadGateway}
	CodeLoop            = Code{"loop_detected", http.StatusLoopDetected}
	CodeDenied          = Code{"denied", http.StatusForbidden}
	CodeTooMany         = Code{"too_many_instances", http.StatusTooManyRequests}
	CodeNeedsUpgrade    = Code{"needs_upgrade", http.StatusConflict}
	CodeUnsupported     = Code{"unsupported", http.StatusConflict}
	CodeRestartFailed   = Code{"restart_failed", http.StatusConflict}
	CodeClockSkew       = Code{"clock_skew", http.StatusConflict}

	CodeNeedsConfirmation = Code{"needs_confirmation", http.StatusPreconditionFailed}
)

// Failure is an error that the client gets as a Problem. The text of other errors is only logged.
type Failure struct {
	Code   Code
	Detail string
	key    string
	Rev    string
	faults spec.Faults
	Allow  string
	// Findings are those that the client has to accept.
	Findings []finding.Finding
	// File is the name of the configuration file that defines the requested key, with the position in that file. It is
	// empty if the store contains the key, or if no file defines the key.
	File string
	// NeedsTenant is as in Problem.
	NeedsTenant bool
	// prefixes are the prefixes of the token, if they don't allow the request.
	prefixes []string
	// MayBeWritten overrides a Code that usually means that nothing was written.
	MayBeWritten bool
}

func (f *Failure) Error() string { return f.Detail }

// About names the key that f is about, and returns f.
func (f *Failure) About(key string) *Failure {
	f.key = key
	return f
}

func (f *Failure) Problem() Problem {
	return Problem{
		Type:   "urn:grapevine:" + strings.ReplaceAll(f.Code.name, "_", "-"),
		Title:  f.Code.name,
		Status: f.Code.status, Detail: f.Detail, Code: f.Code.name,
		Key: f.key, Faults: f.faults, Findings: f.Findings, Rev: f.Rev, File: f.File, NeedsTenant: f.NeedsTenant, Prefixes: f.prefixes,
		NothingWritten: f.Code != CodeUnknownOutcome && f.Code != CodeClockSkew && !f.MayBeWritten,
	}
}

// InvalidValues returns the failure for values with faults. It names a key if all faults are about that key.
func InvalidValues(c Code, faults spec.Faults) *Failure {
	f := &Failure{Code: c, Detail: faults.Error(), faults: faults, key: faults[0].Key}
	for _, fault := range faults {
		if fault.Key != f.key {
			f.key = ""
		}
	}
	return f
}

// SetProblemHeaders sets the headers of a response with the problem.
func SetProblemHeaders(p Problem, h http.Header) {
	h.Set("Content-Type", "application/problem+json")
	if p.Status == http.StatusServiceUnavailable || p.Status == http.StatusTooManyRequests {
		h.Set("Retry-After", "1")
	}
}

func (c *Call) AnswerProblem(p Problem) {
	SetProblemHeaders(p, c.W.Header())
	c.Answer(p.Status, p)
}

// InternalProblem returns the problem for a fault in the agent. The outcome of a write is unknown then.
func (c *Call) InternalProblem() Problem {
	p := codeInternal.Errorf("internal error; see the agent's log for id %s", c.ID).Problem()
	p.NothingWritten = c.Reads()
	return p
}

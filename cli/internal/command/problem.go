package command

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"grapevine/agent/operation"
	"grapevine/agent/operation/endpoint"
	"grapevine/gateway/analysis"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

func responseFailure(r Request, response *http.Response, body []byte) error {
	var p operation.Problem
	mime, _, _ := strings.Cut(response.Header.Get("Content-Type"), ";")
	if err := plainToTLS(response, body); err != nil {
		return err
	}
	if mime != "application/problem+json" || json.Unmarshal(body, &p) != nil {
		return NotAnAgent(r, response.Status)
	}
	f := &Failure{Code: CodeOf(response.StatusCode, p.Code), Problem: sentence(p), Next: r.Next, InFile: p.File != "", NeedsTenant: p.NeedsTenant}
	f.Unaccepted = slices.Compact(xslices.Map(p.Findings, analysis.Name))
	if !p.NothingWritten {
		f.Outcome = unknownOutcome
	}
	switch {
	case p.Code == "clock_skew":
		f.Outcome, f.Next = Written, "agent status"
	case p.Code == "unsupported":
		f.Code = ExitUnsupported
	case p.Code == "restart_failed":
		f.Outcome = Explained
	case p.Code == "unauthorized":
		f.Next = "--api-token-file FILE with a token from agent token create, which needs access to the API of a node"
	case len(p.Prefixes) > 0:
		f.Next = allowedCommand(r, p.Prefixes)
	case f.Code == ExitNoQuorum, p.Code == "node_unreachable":
		f.Next = "agent members"
	case f.Outcome == unknownOutcome:
		f.Next = cmp.Or(r.Check, f.Next)
	case r.Key != "" && r.Method != http.MethodGet && f.Code == ExitInvalid: // the stored value doesn't explain what is wrong with the new value
		f.Next = ""
	case f.InFile:
		f.Next = ""
	case r.Key != "" && isMissing(p):
		f.Next = strings.TrimSpace("agent config list " + r.Key[:strings.LastIndex(r.Key, "/")+1])
	}
	if len(p.Faults) > 0 {
		f.Cause = spec.Faults(p.Faults)
		f.Problem, f.Details = FaultLines(cmp.Or(p.Key, r.Key), p.Faults)
		if r.Method == http.MethodDelete {
			f.nameUsers(r.Key, p.Faults)
		}
	}
	return f
}

// nameUsers describes why a key can't be deleted: other keys refer to this key or to a key below it.
func (f *Failure) nameUsers(deleted string, faults []spec.Fault) {
	var users []string
	for _, fault := range faults {
		if fault.Key == "" || fault.Field == "" || kv.Under(deleted, kv.Key(fault.Key)) {
			return
		}
		user := fmt.Sprintf("%s (%s)", fault.Key, fault.Field)
		if fault.File != "" {
			user += " in " + fault.File
		}
		users = append(users, user)
	}
	f.Problem, f.Details = deleted+": is used by "+users[0], nil
	if len(users) > 1 {
		f.Problem, f.Details = fmt.Sprintf("%s: is used by %d fields", deleted, len(users)), users
	}
	if faults[0].File == "" {
		f.Next = "agent config get " + faults[0].Key
	}
}

// allowedCommand is called if a token has no permission for the keys in a request. It returns a similar command
// that only reads keys with one of the token's prefixes. The result is "" if no such command exists for the
// request.
func allowedCommand(r Request, prefixes []string) string {
	command := map[string]string{endpoint.ListKeys.Path: "agent config list ", endpoint.Watch.Path: "agent config watch "}[r.Path]
	if command == "" {
		return ""
	}
	prefix := prefixes[0]
	if strings.HasSuffix(prefix, "*") { // only a token's prefix can end within an id
		prefix = prefix[:strings.LastIndex(prefix, "/")+1]
	}
	return strings.TrimSpace(command + prefix)
}

// isMissing reports whether the key of a request does not exist. A conflict has the revision of a key that does.
func isMissing(p operation.Problem) bool {
	return p.Code == "not_found" || p.Code == "conflict" && p.Rev == ""
}

// NotAnAgent returns the failure for a response that can't be from an agent.
func NotAnAgent(r Request, why string) error {
	return &Failure{
		Code: ExitFailure, Problem: fmt.Sprintf("%s %s: the response is not from an agent: %s", r.Method, r.Path, why),
		Outcome: unknownOutcome, Next: "another --addr",
	}
}

// sentence returns the error message of the agent, preceded by the key if the message doesn't contain it.
func sentence(p operation.Problem) string {
	if p.Key == "" || strings.Contains(p.Detail, p.Key) {
		return p.Detail
	}
	return p.Key + ": " + p.Detail
}

// CodeOf returns the exit code for a problem. It uses the problem's code where the status is ambiguous.
func CodeOf(status int, code string) int {
	if code == "no_quorum" || code == "no_leader" {
		return ExitNoQuorum
	}
	switch status {
	case http.StatusBadGateway:
		return ExitUnreachable
	case http.StatusBadRequest, http.StatusUnprocessableEntity, http.StatusRequestEntityTooLarge:
		return ExitInvalid
	case http.StatusNotFound, http.StatusGone:
		return ExitNotFound
	case http.StatusPreconditionFailed:
		return ExitConflict
	case http.StatusUnauthorized, http.StatusForbidden:
		return ExitDenied
	}
	return ExitFailure
}

// Faulty returns the failure for a key or value that package spec rejects.
func Faulty(key string, err error) *Failure {
	f := &Failure{Code: ExitInvalid, Problem: err.Error(), Cause: err}
	if faults, ok := errors.AsType[spec.Faults](err); ok {
		f.Problem, f.Details = FaultLines(key, faults)
	}
	return f
}

// FaultLines puts a single fault on the first line, and several faults on separate lines below it.
func FaultLines(thing string, faults spec.Faults) (first string, more []string) {
	if len(faults) == 1 {
		return faults[0].Error(), nil
	}
	return fmt.Sprintf("%s: %d faults", cmp.Or(thing, "configuration files"), len(faults)), strings.Split(faults.Error(), "\n")
}

package announce

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// ErrSuperseded means that the same instance id was announced on another connection.
var ErrSuperseded = errors.New("another connection announced the same instance")

// ErrWithdrawn means that an operator or a policy withdrew the announcement. See Config.Retry.
var ErrWithdrawn = errors.New("the instance was withdrawn")

// retryError is a withdrawal after which the agent allows further attempts.
type retryError struct{ error }

func (e retryError) Unwrap() error { return e.error }

// RefusedError means that the agent rejected the announcement.
type RefusedError struct {
	Agent  string // address of the agent
	Status int    // of HTTP
	Code   string // for programs; the codes never change
	Detail string // for people; includes the field and its value
	Faults []Fault
}

// Fault is an error in an announcement.
type Fault struct {
	Field   string `json:"field"`
	Value   string `json:"value"`
	Problem string `json:"problem"`
}

func (e *RefusedError) Error() string {
	return fmt.Sprintf("announce: refused by the agent at %s (%d %s): %s", e.Agent, e.Status, e.Code, e.Detail)
}

// isFinal reports whether retrying with the same announcement is useless. Retrying can help if a limit was reached or
// the agent is not ready, because these problems are temporary.
func (e *RefusedError) isFinal() bool {
	return e.Status < 500 && e.Status != http.StatusTooManyRequests && e.Status != http.StatusRequestTimeout
}

// maxProblem is the maximum number of bytes read from a refusal.
const maxProblem = 64 << 10

// refusal returns the error for a response that contains a problem document (RFC 9457). If it contains something
// else, the error quotes that.
func refusal(agent string, response *http.Response) *RefusedError {
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxProblem)) // a truncated body is still useful
	refused := &RefusedError{Agent: agent, Status: response.StatusCode}
	var problem struct {
		Code, Title, Detail string
		Faults              []Fault
	}
	if json.Unmarshal(body, &problem) == nil && problem.Detail != "" {
		refused.Code, refused.Detail, refused.Faults = problem.Code, problem.Detail, problem.Faults
		refused.Code = cmp.Or(refused.Code, problem.Title)
		return refused
	}
	refused.Code = strings.ToLower(strings.ReplaceAll(http.StatusText(response.StatusCode), " ", "_"))
	refused.Detail = fmt.Sprintf("a response that is not from an agent: %.200q", body)
	return refused
}

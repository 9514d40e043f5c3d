package api

import (
	"slices"

	"grapevine/agent/access"
	"grapevine/internal/operation"
)

// refusals are the error codes of requests that fail the authentication, the authorization, or the check of the host or
// origin.
var refusals = []operation.Code{operation.CodeUnauthorized, operation.CodeDenied, operation.CodeForbiddenHost, operation.CodeForbiddenOrigin}

// audit logs a refused request, and a change of the cluster. Changes of keys are logged by write, with their keys.
func (a *API) audit(c *operation.Call, op operation.Operation, err error) {
	if f := failureOf(err); f != nil && slices.Contains(refusals, f.Code) {
		a.Logger.Warn("audit: refused", "by", c.Author(), "operation", op.Name, "reason", f.Detail)
	}
	if err == nil && !c.Audited && !c.Reads() && (op.Role == access.RoleWrite || op.Role == access.RoleAdmin) {
		a.Logger.Info("audit: changed", "by", c.Author(), "operation", op.Name, "path", c.R.URL.Path)
	}
}

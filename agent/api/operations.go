package api

import (
	"net/http"
	"slices"
	"strings"

	"grapevine/agent/access"
	"grapevine/gateway"
	"grapevine/gateway/spec"
)

func operations(a *API) []operation {
	ops := slices.Concat(keyOperations(a), historyOperations(a), snapshotOperations(a), nodeOperations(a), statsOperations(a), clusterOperations(a), instanceOperations(a), maintenanceOperations(a), memberOperations(a), voterOperations(a),
		recoveryOperations(a), admissionOperations(a), accessOperations(a), revocationOperations(), cacheOperations(a.Purges))
	ops = slices.Concat(ops, eventOperations(a), tailOperations(a.Tail), planOperations(a), rolloutOperations(a.Rollouts), generatedOperations(a), debugOperations(a))
	for i := range ops {
		ops[i].params = append(ops[i].params, nodeParam)
	}
	ops = append(ops, leaseOperations(a)...) // without the node parameter: a lease is a connection to its own agent
	if a.Metrics != nil {
		ops = append(ops, operation{
			name: "metrics", method: http.MethodGet, path: "/metrics", serve: a.metrics,
			role: access.RoleRead, scope: allKeys,
			summary: "The node's metrics",
			text:    "In the text format of Prometheus, or in another format that the request accepts. docs/reference/metrics.md lists them.",
			params:  []param{{name: "name[]", text: "a metric to keep, may be repeated; all by default", repeated: true}},
			answers: []answer{{status: 200, text: "the metrics", media: "text/plain"}},
		})
	}
	ops = append(ops, operation{
		name: "buildInfo", method: http.MethodGet, path: "/buildinfo.json", serve: a.buildInfo,
		role: access.RoleRead, scope: allKeys,
		summary: "The version of the node's program",
		answers: []answer{{status: 200, text: "the version", document: BuildInfo{}}},
	})
	return append(ops, probeOperations(a)...)
}

func keyOperations(a *API) []operation {
	return []operation{
		{
			name: "getKey", method: http.MethodGet, path: "/v1/kv" + keySuffix, serve: a.get,
			role: access.RoleRead, scope: keyInPath,
			summary: "Read a value",
			text:    "Returns the value as it is stored, with its revision as the ETag.",
			params:  []param{detailParam, fileParam, atParam, consistencyParam, atLeastParam, timeoutParam, ifMatchParam, ifNoneMatchParam},
			answers: []answer{
				{status: 200, text: "the value; with ?detail=1 an envelope", document: Envelope{}},
				{status: 304, text: "the value has one of the ETags in If-None-Match"},
				badRequest,
				{status: 404, text: "not_found: the key does not exist", document: Problem{}},
				conflicting, compacted, noQuorum, behind,
			},
		},
		{
			name: "putKey", method: http.MethodPut, path: "/v1/kv" + keySuffix, serve: a.put,
			role: access.RoleWrite, scope: keyInPath,
			summary: "Write a value",
			text: "Under gateway/ the value is checked, brought into its canonical form and tried against the whole configuration before it is written. " +
				"Any other key accepts any bytes, and only such keys accept application/octet-stream. The response has an ETag if the value was stored " +
				"exactly as sent; it always has rev.",
			params:  append(changeParams(), ifMatchParam, ifNoneMatchParam),
			body:    &body{types: []string{typeJSON, typeYAML, typeShorthand, typeBytes}, limit: maxValueBody},
			answers: writeAnswers(Written{}, answer{status: 201, text: "the key is new; applied says which nodes serve it", document: Written{}}, tooOld, conflicting, tooLarge),
		},
		{
			name: "patchKey", method: http.MethodPatch, path: "/v1/kv" + keySuffix, serve: a.patch,
			role: access.RoleWrite, scope: keyInPath,
			summary: "Change a part of a value",
			text: "The body is a JSON merge patch (RFC 7396): null deletes a field, an object merges, anything else replaces. YAML and shorthand " +
				"have the same effect.",
			params:  append(changeParams(), ifMatchParam, ifNoneMatchParam),
			body:    &body{types: []string{typePatch, typeJSON, typeYAML, typeShorthand}, limit: maxValueBody},
			answers: writeAnswers(Written{}, keyMissing, tooOld, conflicting, tooLarge),
		},
		{
			name: "deleteKey", method: http.MethodDelete, path: "/v1/kv" + keySuffix, serve: a.del,
			role: access.RoleWrite, scope: keyInPath,
			summary: "Delete a key or a prefix",
			text:    "A prefix covers the key itself and everything below it: a/b covers a/b and a/b/c, but not a/bc. a/b/ covers only what is below.",
			params:  append(changeParams(), recurseParam, ifMatchParam, ifNoneMatchParam),
			answers: writeAnswers(Deleted{}, keyMissing, conflicting),
		},
		{
			name: "listKeys", method: http.MethodGet, path: "/v1/kv", serve: a.list,
			role: access.RoleRead, scope: prefixInQuery,
			summary: "Read a prefix",
			text:    "All entries belong to one revision, from which a watch can continue without a gap.",
			params:  []param{prefixParam, {name: "keys", text: "1: only the keys", values: switchValues()}, atParam, consistencyParam, atLeastParam, timeoutParam},
			answers: []answer{{status: 200, text: "the entries, or the keys", document: Listing{}}, badRequest, compacted, noQuorum, behind},
		},
		{
			name: "transact", method: http.MethodPost, path: "/v1/txn", serve: a.txn,
			role: access.RoleWrite, scope: keysInBody,
			summary: "Write several keys, all or nothing",
			text:    "If every compare holds, the operations in then are done, otherwise those in else. All of them get one revision.",
			params:  changeParams(),
			body:    &body{types: []string{typeJSON}, document: Txn{}, limit: maxBatchBody},
			answers: writeAnswers(Committed{}, tooOld, tooLarge),
		},
		{
			name: "watch", method: http.MethodGet, path: "/v1/watch", serve: a.watch, endless: true,
			role: access.RoleRead, scope: prefixInQuery,
			summary: "Follow the changes of a prefix",
			text: "Server-sent events: put and delete (Change), sync (Sync: everything up to this revision has been sent), reset (Reset: the history does not " +
				"continue from the client's revision; read the prefix again, and continue after the id of the event) and end (End: the agent ends the stream). " +
				"The id of an event is the revision to resume after; only the last event of a revision has it. A comment comes after 15 s without events. " +
				"With ?state=1 the stream begins with state (State), a put for each existing key, including ephemeral ones, and sync. They are a " +
				"consistent snapshot, and the events after sync are the changes since then. A client that needs both kinds of keys needs no other request, and " +
				"repeats this one when the stream ends.",
			params: []param{
				prefixParam,
				{name: "since", text: "the revision to begin after; the current one by default"},
				{name: "Last-Event-ID", header: true, text: "the revision to begin after; takes precedence over since"},
				{name: "state", text: "1: begin with all existing keys, and ignore since", values: switchValues()},
			},
			answers: []answer{
				{status: 200, text: "the stream", media: "text/event-stream"},
				badRequest,
				{status: 503, text: "not_ready: with ?state=1, from a node that has just started and may not know the current state", document: Problem{}},
			},
		},
	}
}

func nodeOperations(a *API) []operation {
	return []operation{
		{
			name: "validate", method: http.MethodPost, path: "/v1/validate", serve: a.validate,
			role: access.RoleRead, scope: keysInBody,
			summary: "Check values without writing them",
			text:    "Checks each value on its own, then the valid ones together with the current configuration.",
			body:    &body{types: []string{typeJSON}, document: Validation{}, limit: maxBatchBody},
			answers: []answer{{status: 200, text: "what is wrong with them", document: Verdict{}}, badRequest, tooLarge},
		},
		{
			name: "status", method: http.MethodGet, path: "/v1/status", serve: a.status,
			role: access.RoleRead, scope: noKeys,
			summary: "The state of the node",
			answers: []answer{{status: 200, text: "the status", document: Status{}}},
		},
		{
			name: "reload", method: http.MethodPost, path: "/v1/reload", serve: a.reload,
			role: access.RoleAdmin, scope: allKeys,
			summary: "Read the configuration files again",
			text:    "Everything in the files is applied together, or nothing. The same happens after SIGHUP.",
			body:    &body{types: []string{typeJSON}, document: Nothing{}, limit: maxSmallBody},
			answers: []answer{
				{status: 200, text: "the files are in use", document: Reload{}},
				badRequest,
				{status: 422, text: "invalid: the files have faults, or a change that needs a restart; the previous configuration stays in use", document: Problem{}},
			},
		},
		{
			name: "listRoutes", gateway: true, method: http.MethodGet, path: "/v1/routes", serve: a.routes,
			role: access.RoleRead, scope: allKeys,
			summary: "The routes of the live table",
			text:    "The live, shadowed and invalid routes from every source.",
			answers: []answer{{status: 200, text: "the routes", document: RouteList{}}},
		},
		{
			name: "listClientCertificates", gateway: true, method: http.MethodGet, path: "/v1/certs", serve: a.clientCertificates,
			role: access.RoleRead, scope: allKeys,
			summary: "The certificates that clients of the gateway get",
			text:    "Lists the certificates of the answering node, without private keys. For the certificates that nodes use among themselves, see /v1/certificates.",
			answers: []answer{{status: 200, text: "the certificates", document: ClientCertificateList{}}},
		},
		{
			name: "explainRoutes", gateway: true, method: http.MethodGet, path: "/v1/routes/explain", serve: a.explain,
			role: access.RoleRead, scope: allKeys,
			summary: "How a request would be routed",
			text: "Tries an imaginary request on the live table: which route handles it and why, and what would be forwarded, or what the gateway " +
				"itself would answer. Nothing is sent to a backend. The status is 200 even if no route handles the request; route is then empty.",
			params: []param{
				{name: "url", text: "an absolute URL, or a path with its query for any host", required: true},
				{name: "method", text: "the request's method; GET by default"},
				{name: "header", text: "a header line as Name: value, may be repeated; Host is part of the url", repeated: true},
				{name: "listener", text: "the listener that receives the request; default: http or https, as in the URL"},
				{name: "client", text: "the client's IP address; without it no condition on clients holds"},
			},
			answers: []answer{
				{status: 200, text: "the explanation", document: gateway.Explanation{}},
				{status: 400, text: "bad_request: a parameter is not valid; detail names it", document: Problem{}},
			},
		},
		{
			name: "lintRoutes", gateway: true, method: http.MethodGet, path: "/v1/routes/lint", serve: a.lint,
			role: access.RoleRead, scope: allKeys,
			summary: "Configuration that works but is probably a mistake",
			text:    "For the live table: a route that another one hides entirely, a cluster that no route uses, and similar.",
			answers: []answer{{status: 200, text: "the notices; everything is served despite them", document: Lint{}}},
		},
		{
			name: "listLimits", gateway: true, method: http.MethodGet, path: "/v1/limits", serve: a.limits,
			role: access.RoleRead, scope: allKeys,
			summary: "The limits and timeouts in effect on this node",
			answers: []answer{{status: 200, text: "each limit with its origin", document: LimitList{}}},
		},
		{
			name: "showExposure", gateway: true, method: http.MethodGet, path: "/v1/exposure", serve: a.exposure,
			role: access.RoleRead, scope: allKeys,
			summary: "What the live configuration allows to every client",
			text:    "Includes routes and consumers from files and announcements, which are not in the store.",
			answers: []answer{{status: 200, text: "routes without access control or limits, and settings that trust every client", document: gateway.Exposure{}}},
		},
		{
			name: "checkProviders", gateway: true, method: http.MethodPost, path: "/v1/providers/check", serve: a.checkProviders,
			role: access.RoleWrite, scope: allKeys,
			summary: "Try the providers of tokens",
			text: "The answering node fetches the metadata and the keys of each provider in gateway/config/auth, and uses the client secrets with a " +
				"made-up code and a made-up token. It needs the role write, because providers count failed attempts. It takes at most 15 seconds.",
			answers: []answer{{status: 200, text: "the results, also if a provider has failed", document: ProviderChecks{}}},
		},
		{
			name: "describe", method: http.MethodGet, path: "/v1/openapi.json", serve: a.describe,
			role: anonymous, scope: noKeys,
			summary: "The description of this API",
			answers: []answer{{status: 200, text: "an OpenAPI 3.1 document", media: typeJSON}},
		},
	}
}

// probeOperations returns the health checks, at the same paths as on the proxy's listener.
func probeOperations(a *API) []operation {
	var ops []operation
	paths := spec.DefaultProbePaths()
	for _, path := range paths.Live {
		ops = append(ops, operation{
			name: probeName(path), method: http.MethodGet, path: string(path), serve: a.alive,
			role: anonymous, scope: allKeys,
			summary: "Whether the process is alive",
			answers: []answer{{status: 200, text: "the process is alive", document: Health{}}},
		})
	}
	for _, path := range append(paths.Ready, paths.Startup...) {
		ops = append(ops, operation{
			name: probeName(path), method: http.MethodGet, path: string(path), serve: a.ready,
			role: anonymous, scope: allKeys,
			summary: "Whether the node accepts traffic",
			answers: []answer{
				{status: 200, text: "the node accepts traffic", document: Health{}},
				{status: 503, text: "not_ready: the node does not accept traffic; detail says why", document: Problem{}},
			},
		})
	}
	return ops
}

// probeName returns the name of a health check, such as healthLive for /health/live.
func probeName(path spec.Prefix) string {
	parts := strings.Split(strings.TrimPrefix(string(path), "/"), "/")
	for i, part := range parts[1:] {
		parts[i+1] = strings.ToUpper(part[:1]) + part[1:]
	}
	return strings.Join(parts, "")
}

// Package analysis reviews a change of the configuration, and lints a whole configuration. It compares what is served before and
// after the change, and not the keys. So moving a route from a file into the store is no finding, but deleting a protected route
// above an open catch-all is one.
//
// Review and Lint run the rules in rules.go. Refusals runs only the searches for which a write is refused. All three return a
// Report. docs/reference/findings.md describes the code of each finding.
//
// A sampler makes up requests around the changed keys, and decides them with the real tables before and after the change. The rules
// about requests compare these two results. These terms are used in all files:
//
//   - The checks of a route are what it asks of a client, such as a token or an address in ipAllowList. The demands on a request are
//     these checks, together with the requirements that select the request.
//   - A restricting route has checks or filters, or refuses its requests with a fixed 401, 403 or 404. The guards of a request are the
//     routes whose checks or 404 it gets, although another route serves it.
//   - A route undercuts a restricting route if it lacks one of its checks, and has no other kind of check in its place. It bypasses the
//     restricting route if it also gets its requests, or sends the same paths to its backend.
//   - An opening is a request that a restriction has kept from a backend, and that reaches it after the change.
//   - A private route is served only on named listeners, and not on http or https.
//   - A vacant route is the route of an announced service that has stopped.
//   - A strict finding is no warning, but fails agent config diff --check --strict.
package analysis

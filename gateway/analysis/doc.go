// Package analysis reviews a change of the configuration, and lints a whole configuration. It compares what is served before and
// after the change, and not the keys. So moving a route from a file into the store is no finding, but deleting a protected route
// above an open catch-all is one.
//
// Review and Lint run the rules in rules.go. Refusals runs only the searches for which a write is refused. All three return a
// Report. docs/reference/findings.md describes the code of each finding.
//
// To compare two routes, a sampler makes up requests that both may match, and routes them through the real tables before and after
// the change. These terms are used in all files:
//
//   - The checks of a route are what it asks of a client, such as a token or an address in ipAllowList. The demands on a request are
//     these checks, together with the requirements that select the request.
//   - A guard is a route that has checks, or that refuses its requests with a fixed 401, 403 or 404.
//   - A route undercuts a guard if it lacks one of the guard's checks, and has no other kind of check in its place. It bypasses the
//     guard if it also gets the guard's requests, or sends the same paths to the guard's backend.
//   - An opening is a bypass of the same backend that a write would create. The write is refused for it.
//   - A private route is served only on named listeners, and not on http or https.
//   - A vacant route is the route of an announced service that has stopped.
//   - A strict finding is no warning, but fails agent config diff --check --strict.
package analysis

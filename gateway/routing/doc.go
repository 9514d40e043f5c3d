// Package routing selects the route for a request.
//
// Routes are matched against the canonical form of the path (Canonical). The forwarded path is consistent with
// it: if a path differs from its canonical form in more than the encoding, the canonical form is forwarded.
//
// The rules have a total order that doesn't depend on the request (candidate.compare). So a simple matcher can try
// one candidate after another. The tests compare the faster Trie with such a matcher.
//
// Except for Edit and Neighbors, values of this package are immutable and safe for concurrent use.
package routing

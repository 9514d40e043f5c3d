// Package plan decides what a gateway serves, from the static file and a view of the keys. It opens no
// connections and starts no goroutines that outlive a call, so the same functions validate a write before it is
// accepted.
//
//	view ──► Version (a decoded key) ──► Result (what is served for it) ──► Plan
//
// A Result is the outcome of validating one key: its faults, and the route, cluster or other object that is served for it.
// Routes and clusters come from three layers: keys in the store (the operator's keys), announcements of instances, and the
// static file, which is the node's configuration file. The first of these has precedence.
//
// A Plan and everything it points to are immutable. The next one is built from the changes: see New.
package plan

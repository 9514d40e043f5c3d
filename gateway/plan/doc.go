// Package plan decides what a gateway serves, from the static file and a view of the keys. It opens no
// connections and starts no goroutines that outlive a call, so the same functions validate a write before it is
// accepted.
//
//	view ──► Version (a decoded key) ──► Result (what is served for it) ──► Plan
//
// A Plan and everything it points to are immutable. The next one is built from the changes: see New.
package plan

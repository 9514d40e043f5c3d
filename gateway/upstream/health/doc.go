// Package health determines which destinations of a cluster are usable. Active checks send requests to them, and
// passive ejection counts the failures of clients' requests.
//
//	           check fails            failures in a row
//	Unhealthy ◄───────────── Healthy ─────────────────► Ejected
//	          ─────────────►    ▲  ◄─────────────────
//	           checks succeed   │     the time is over and a check succeeds
//	                         Unknown (usable too)
//
// After an ejection, a destination is also on trial until a request succeeds: see Member.OnTrial. A failing
// destination that Policy.MaxPercent keeps in use is spared: see Member.Spared.
//
// A Group holds the health of one cluster's destinations, and a Member the health of one address. They outlive
// the tables that use them, so that unrelated changes don't reset them. The Monitor runs the checks. Groups with
// equal checks of an address share them.
//
// A client's request only costs a call of Member.Succeeded or Member.Failed: one or two atomic operations, and a
// lock when a destination is ejected. A node never stops using a destination because of other nodes' results,
// only because of its own.
//
// All exported methods are safe for concurrent use.
package health

// Package usage counts the requests of callers on all nodes together: in fixed windows for rate limits (Set), and in
// the periods of the calendar for quotas (Quotas).
//
// Each node decides by what it knows, and tells the others about its own counts afterwards. A count only grows within
// its window, and belongs to the one process that made it. So counts are merged by their maximum, and may arrive twice
// or out of order. docs/design/replication.md#counts-of-callers has the reasons.
package usage

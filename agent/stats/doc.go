// Package stats collects live statistics from all nodes of a cluster: request rates, errors, latency, and the health
// of destinations.
//
// A node reads its counters every five seconds and when it is asked, and converts them to rates. The
// nodes pass a query down a tree, and add up the reports on the way back.
// docs/design/services.md#statistics-and-the-dashboard has the reasons.
package stats

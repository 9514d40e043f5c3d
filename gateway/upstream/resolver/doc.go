// Package resolver resolves the hostnames of destinations, repeatedly: the addresses of a name may change, and
// there may be several.
//
// A Name connects to all addresses of a host, in round-robin order. As long as there are connections, it is
// looked up again when its result expires, and connections to addresses that no longer belong to it are drained.
// Without connections, the next dial looks it up. If a lookup fails, the last good result stays in use, and the
// failure is logged once. The exception is a container's address that has stopped accepting connections.
//
// All exported methods are safe for concurrent use.
package resolver

// Package mirror copies a percentage of a route's requests. It sends the copies to another cluster, and ignores the
// responses. This shows how a new version of a service handles real requests, without any effect on clients.
//
//	request ──► step "mirror" ──► forward ──► response
//	                 │ copy of the head
//	                 ▼
//	            body (if any): keeps what the backend reads, up to a limit
//	                 │ complete
//	                 ▼
//	            goroutine: sends the copy, reads and drops the response
//
// The client's request never waits for a copy. If a copy can't be sent at once, it is dropped and counted.
package mirror

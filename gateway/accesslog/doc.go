// Package accesslog writes one line for each request.
//
// The goroutine that finishes an exchange formats its line and adds it to a buffer. Another goroutine writes the
// buffer. So a slow or full output never delays requests: lines are then dropped and counted.
package accesslog

// Package rate limits how many requests each caller may send in a period of time.
//
// A Limiter stores 8 bytes for each caller, and uses no timers. So it can count the requests of millions of client
// addresses. Package golang.org/x/time/rate is not used, because it needs 80 bytes for each caller.
package rate

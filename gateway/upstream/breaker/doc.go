// Package breaker implements circuit breakers, which stop calling a service that keeps failing.
//
//	          threshold reached
//	closed ─────────────────────► open
//	  ▲                          │   ▲
//	  │ all probes succeeded     │   │ a probe failed
//	  └──────── half-open ◄──────┘───┘
//	                break is over
//
// While it is closed, a Breaker allows all calls and counts the outcomes in the current window. While it is
// open, it rejects all calls. While it is half-open, it allows a limited number of probes at a time. Only
// completed calls are counted.
//
// A Breaker is safe for concurrent use. An allowed call holds no lock while it runs, and only a probe allocates.
package breaker

// Package exchange defines what servers, the gateway and its clients to backends have in
// common: one request with its response, and the steps that handle it.
//
//	server ──creates──► Exchange ──► Handler chain ──► upstream
//	server ◄──reads── Response.Body ◄─────────────────────┘
//
// A server (gateway/http1, or gateway/stdhttp for net/http) makes an Exchange and
// calls a Handler. The handler returns as soon as the response's head is known;
// the server then pulls the body, writes it, and calls Finish exactly once.
//
// An Exchange is used by one goroutine at a time and is never shared. Slices in it are invalid once it has
// finished: copy bytes to keep them.
package exchange

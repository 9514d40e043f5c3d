//go:build linux

// Package wire contains the load client and the backend of the benchmark, and a relay that copies bytes without parsing them.
//
// They are loops over epoll on raw descriptors, without a goroutine or an allocation per request, so that their own cost
// hardly affects the measurement. For TLS, HTTP/2, HTTP/3 and WebSockets, the client has a goroutine for each connection.
// The programs support only a part of HTTP: requests without a body, and responses that the backend sends.
package wire

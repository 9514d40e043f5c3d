// Package api is the agent's HTTP API: keys, transactions, watches, and the state of the node.
//
// All operations are in one table (operations.go). The dispatcher, /v1/openapi.json, api.md and openapi.json in
// docs/reference, and the contract test use that table, so they always agree.
//
// There are three kinds of listeners. On the unix socket, the file mode determines who is trusted. On TCP, other
// users need a token. And because web pages can make a browser send requests to loopback, every request must have a
// loopback Host and no foreign Origin, and a write must have a content type that HTML forms can't send. The
// third kind is for other nodes of the cluster: with ?node=, an operator's request is forwarded to another node,
// but never to a third one.
//
// Each write passes the same checks in order: the key, the value, the compares, a dry run compilation of the whole
// table, and the disk. If one of them fails, nothing is written, and the problem document says so.
//
// An API may be used concurrently.
package api

// Package stdhttp serves Exchanges with net/http: Adapter is an http.Handler that creates them.
//
// It streams bodies. If a response is cut off, the client's connection is closed without the end of the body,
// so that the response never appears complete.
package stdhttp

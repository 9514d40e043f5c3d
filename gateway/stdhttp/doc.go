// Package stdhttp serves and forwards Exchanges with net/http: Adapter is an http.Handler that creates them,
// and Upstream sends them to one destination, with a function such as an http.Transport's, or else with the packages
// http1 and http2.
//
// Both stream bodies. If a response is cut off, the client's connection is closed without the end of the body,
// so that the response never appears complete.
package stdhttp

// Package action implements what a route does with a request and its response: it changes the path, the query
// and header fields, or responds without a backend.
//
//	spec.Route ──New…──► Target, Headers          changes to forwarded requests
//	           ──New…──► Redirect, Respond        exchange.Handlers that respond
//
// All changes are made to the bytes as sent: nothing is decoded and encoded again. The values that the New
// functions return are immutable and safe for concurrent use.
package action

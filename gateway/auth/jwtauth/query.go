package jwtauth

import (
	"bytes"
	"net/url"

	"grapevine/gateway/exchange"
)

// FromQuery returns the step that takes the token out of a query parameter (RFC 6750 §2.3), for the step Token.
func FromQuery(name string) exchange.Step {
	return exchange.Step{
		Name: "token in the query",
		Request: func(x *exchange.Exchange) bool {
			TakeFromQuery(x, name)
			return true
		},
		Response: keepPrivate,
	}
}

var private = []byte("private")

// keepPrivate keeps the response from shared caches, which would serve it after the token has expired.
func keepPrivate(x *exchange.Exchange) {
	if x.QueryToken != nil && x.Response.Status >= 200 && !x.Response.Fields.Has("Cache-Control") {
		x.Response.Fields.Add("Cache-Control", private)
	}
}

// TakeFromQuery moves the value of a query parameter to x.QueryToken. It removes the parameter from x.Request.Target and
// x.OriginalTarget, also if the query is invalid. The other parameters stay as they were sent.
func TakeFromQuery(x *exchange.Exchange, name string) {
	path, query, found := bytes.Cut(x.Request.Target, []byte("?"))
	if !found {
		return
	}
	target, separator := append(x.Scratch(), path...), byte('?')
	for parameter := range bytes.SplitSeq(query, []byte("&")) {
		token := valueOf(parameter, name)
		if token == nil {
			target, separator = append(append(target, separator), parameter...), '&'
			continue
		}
		x.QueryAmbiguous = x.QueryToken != nil || bytes.IndexByte(parameter, ';') >= 0
		x.QueryToken = token
	}
	if x.QueryToken == nil {
		return
	}
	x.Request.Target = x.Keep(target)
	if asked, _, _ := bytes.Cut(x.OriginalTarget, []byte("?")); bytes.Equal(asked, path) {
		x.OriginalTarget = x.Request.Target
	} else {
		x.OriginalTarget = x.Keep(append(append(x.Scratch(), asked...), target[len(path):]...))
	}
}

// valueOf returns the decoded value of a parameter if it has this name, and else nil. Some servers also separate
// parameters with semicolons, so it looks behind them too.
func valueOf(parameter []byte, name string) []byte {
	for part := range bytes.SplitSeq(parameter, []byte(";")) {
		if key, value, _ := bytes.Cut(part, []byte("=")); string(unescaped(key)) == name {
			if len(value) == 0 {
				return part[:0] // there is a token, which is invalid
			}
			return unescaped(value)
		}
	}
	return nil
}

// unescaped returns text itself if it has no escapes, or invalid ones.
func unescaped(text []byte) []byte {
	if bytes.IndexByte(text, '%') >= 0 {
		if decoded, err := url.QueryUnescape(string(text)); err == nil {
			return []byte(decoded)
		}
	}
	return text
}

package httpcache

import (
	"bytes"
	"slices"

	"grapevine/gateway/exchange"
)

// Browsers list different codings, but all accept gzip. Such requests are one variant, whose key has the response in
// gzip or without a coding. A response in another coding has a longer key, which only clients that list it look for.

const (
	acceptEncoding = "accept-encoding"
	maxCodings     = 8
)

// codings returns Accept-Encoding if it is a plain list with gzip. Otherwise it returns nil, and the exact value counts.
func (r *request) codings() (list []byte) {
	for _, f := range r.forwarded {
		if !exchange.SameField(f.Name, acceptEncoding) {
			continue
		}
		if list != nil || !exchange.EqualName(f.Name, acceptEncoding) {
			return nil
		}
		list = f.Value
	}
	if bytes.ContainsAny(list, ";*") || bytes.Count(list, []byte(",")) >= maxCodings || !exchange.ListContains(list, "gzip") {
		return nil
	}
	return list
}

func (r *request) appendCodings(k []byte) []byte {
	if r.codings() != nil {
		return append(k, "gzip\n"...)
	}
	return appendField(k, acceptEncoding, r.forwarded)
}

// appendCoding turns the key of the request's variant into the key of a response. A coding that the request doesn't list
// was not negotiated, so all clients would get it.
func (r *request) appendCoding(k []byte, e *entry) []byte {
	for _, coding := range words(e.fields, "Content-Encoding") {
		if isOptional([]byte(coding)) && exchange.ListContains(r.codings(), coding) {
			k = appendCodingKey(k, []byte(coding))
		}
	}
	return k
}

func appendCodingKey(k, coding []byte) []byte {
	return append(appendLower(append(k, '='), coding), '\n')
}

// isOptional reports whether a client that accepts gzip may lack a coding.
func isOptional(coding []byte) bool {
	return !exchange.EqualName(coding, "gzip") && !exchange.EqualName(coding, "identity")
}

// findVariant returns a response of the variant in key that the client can decode: a fresh one in an optional coding,
// because those are smaller, or else the newest.
func (l *lookup) findVariant(vary []string) (best *entry) {
	consider := func(e *entry) {
		if e == nil || !l.mayReceive(e) {
			return
		}
		if best == nil || (!best.isFresh() && e.received.After(best.received)) {
			best = e
		}
	}
	if slices.Contains(vary, acceptEncoding) {
		for coding := range bytes.SplitSeq(l.codings(), []byte(",")) {
			coding = bytes.TrimSpace(coding)
			if len(coding) > 0 && isOptional(coding) {
				k := appendCodingKey(l.key, coding)
				l.key = k[:len(l.key)] // keeps the memory
				consider(l.get(k))
			}
		}
	}
	consider(l.get(l.key))
	return best
}

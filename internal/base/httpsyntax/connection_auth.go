package httpsyntax

import "bytes"

// This file recognizes the authentication schemes that authenticate a connection instead of a request (RFC 4559
// §6). After such a login, a server treats all requests on the connection as coming from that user.

var connectionSchemes = [][]byte{[]byte("NTLM"), []byte("Negotiate"), []byte("Nego2"), []byte("Kerberos")}

// NamesConnectionAuth reports whether the value of Authorization or WWW-Authenticate names such a scheme. It errs towards true, because
// servers differ in how they split a list, and in what may follow the scheme's name.
func NamesConnectionAuth(value []byte) bool {
	for element := range bytes.SplitSeq(value, []byte(",")) {
		element = bytes.TrimSpace(element)
		for _, scheme := range connectionSchemes {
			if len(element) >= len(scheme) && bytes.EqualFold(element[:len(scheme)], scheme) {
				return true
			}
		}
	}
	return false
}

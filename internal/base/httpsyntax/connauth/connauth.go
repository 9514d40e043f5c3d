// Package connauth recognizes the authentication schemes that authenticate a connection instead of a request (RFC 4559
// §6). After such a login, a server treats all requests on the connection as those of the user.
package connauth

import "bytes"

var schemes = [][]byte{[]byte("NTLM"), []byte("Negotiate"), []byte("Nego2"), []byte("Kerberos")}

// Named reports whether the value of Authorization or WWW-Authenticate names such a scheme. It errs towards true, because
// servers differ in how they split a list, and in what may follow the scheme's name.
func Named(value []byte) bool {
	for element := range bytes.SplitSeq(value, []byte(",")) {
		element = bytes.TrimSpace(element)
		for _, scheme := range schemes {
			if len(element) >= len(scheme) && bytes.EqualFold(element[:len(scheme)], scheme) {
				return true
			}
		}
	}
	return false
}

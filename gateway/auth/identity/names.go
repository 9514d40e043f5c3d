// Package identity tells backends who the caller is, in headers that clients can't forge.
package identity

import (
	"strings"

	"grapevine/gateway/exchange"
)

// Names is an immutable set of header names. It finds them in every spelling that backends treat alike: programs
// that get headers as CGI variables (RFC 3875 §4.1.18) see X-User-Id, x_user_id and X.User.Id as HTTP_X_USER_ID.
type Names struct {
	first [256]bool // first bytes of the names
	names []name
}

type name struct {
	given  string // without the wildcard
	folded string
	open   bool // the name continues: it was given with a wildcard
}

// NewNames returns the set of the given names. A * at the end of a name stands for any further characters.
func NewNames(given ...string) *Names {
	n := new(Names)
	for _, text := range given {
		text, open := strings.CutSuffix(text, "*")
		folded := []byte(text)
		for i, c := range folded {
			folded[i] = fold[c]
		}
		if text == "" {
			continue
		}
		n.names = append(n.names, name{text, string(folded), open})
		n.first[text[0]] = true
		n.first[folded[0]] = true
		n.first[strings.ToUpper(text)[0]] = true
	}
	return n
}

// Has reports whether the set contains a field's name, in any spelling.
func (n *Names) Has(field []byte) bool {
	if len(field) == 0 || !n.first[field[0]] { // the usual case
		return false
	}
	for i := range n.names {
		if n.names[i].matches(field) {
			return true
		}
	}
	return false
}

// Misspells reports whether the set contains a field's name only in another spelling, apart from case.
func (n *Names) Misspells(field []byte) bool {
	if !n.Has(field) {
		return false
	}
	for i := range n.names {
		if n.names[i].isSpelled(field) {
			return false
		}
	}
	return true
}

func (n *name) matches(field []byte) bool {
	if len(field) != len(n.folded) && !(n.open && len(field) > len(n.folded)) {
		return false
	}
	for i := range len(n.folded) {
		if fold[field[i]] != n.folded[i] {
			return false
		}
	}
	return true
}

func (n *name) isSpelled(field []byte) bool {
	if len(field) < len(n.given) || !exchange.EqualName(field[:len(n.given)], n.given) {
		return false
	}
	for _, c := range field[len(n.given):] {
		if !n.open || c != '-' && fold[c] == '-' {
			return false
		}
	}
	return true
}

// fold maps letters to lower case, and everything else except digits to "-".
var fold = func() (table [256]byte) {
	for i := range table {
		switch c := byte(i); {
		case 'a' <= c && c <= 'z', '0' <= c && c <= '9':
			table[i] = c
		case 'A' <= c && c <= 'Z':
			table[i] = c + ('a' - 'A')
		default:
			table[i] = '-'
		}
	}
	return table
}()

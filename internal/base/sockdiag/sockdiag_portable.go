//go:build !linux || portable

package sockdiag

// Connected returns none.
func Connected(func(Socket) bool) ([]Socket, error) { return nil, nil }

//go:build !linux || portable

package sockdiag

// Closed returns none.
func Closed() ([]Socket, error) { return nil, nil }

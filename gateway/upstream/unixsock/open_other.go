//go:build !linux || portable

package unixsock

import "os"

func openBelow(_, _ string) (*os.File, error) {
	return nil, Denied("backends on unix sockets need Linux: let the service listen on a port")
}

//go:build !linux || portable

package localuser

import "net"

// Supported is true on systems where Of can find a user.
const Supported = false

// Of finds no user on this system.
func Of(net.Conn) (uid int, found bool) { return 0, false }

// hasACL can't tell on this system, so it assumes one.
func hasACL(string) bool { return true }

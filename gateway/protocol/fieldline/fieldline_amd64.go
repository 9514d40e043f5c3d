//go:build !purego

package fieldline

import "grapevine/gateway/exchange"

// Split finds the consecutive, complete and ordinary lines from b[pos] on, and returns their number. It reads, but ignores,
// bytes between the length and the capacity of b. b must be shorter than 4 GiB, and pos must not be negative.
//
//go:noescape
func Split(b []byte, pos int, lines []Line) (n int)

// Copy writes the first fields as lines to dst, as long as they are ordinary, fit, and are not in skip. It returns the number of
// these fields and of their bytes. The rest of dst may have changed.
//
//go:noescape
func Copy(dst []byte, fields exchange.Fields, skip *Filter) (n, size int)

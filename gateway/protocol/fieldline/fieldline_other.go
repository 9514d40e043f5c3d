//go:build !amd64 || purego

package fieldline

import "grapevine/gateway/exchange"

// Split finds no lines on this processor.
func Split(b []byte, pos int, lines []Line) (n int) { return 0 }

// Copy copies no fields on this processor.
func Copy(dst []byte, fields exchange.Fields, skip *Filter) (n, size int) { return 0, 0 }

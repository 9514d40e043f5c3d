//go:build linux

package main

import "testing"

func TestFreePortReturnsNoPortTwice(t *testing.T) {
	seen := map[int]bool{}
	for range 1000 {
		port, err := freePort()
		if err != nil || seen[port] {
			t.Fatalf("port %d, error %v, after %d others", port, err, len(seen))
		}
		seen[port] = true
	}
}

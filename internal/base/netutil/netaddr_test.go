package netutil

import (
	"net/netip"
	"testing"
)

func TestIsLoopback(t *testing.T) {
	for host, want := range map[string]bool{
		"localhost": true, "LocalHost:80": true, "127.0.0.2:80": true, "::1": true, "[::1]": true, "[::1]:80": true, "[::ffff:127.0.0.1]:80": true,
		"": false, ":80": false, "0.0.0.0:80": false, "10.0.0.1": false, "localhost.example": false, "127.0.0.1.example:80": false,
	} {
		if got := IsLoopback(host); got != want {
			t.Errorf("%q: got %v", host, got)
		}
	}
}

func TestReaches(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"10.0.0.1:80", "10.0.0.1:80"}: true, {"0.0.0.0:80", "127.0.0.1:80"}: true, {"127.0.0.2:80", "[::]:80"}: true,
		{"[::ffff:10.0.0.1]:80", "10.0.0.1:80"}: true, {"[::1%lo]:80", "[::1]:80"}: true, {"[fe80::1%eth0]:80", "[fe80::1%eth0]:80"}: true,
		{"10.0.0.1:81", "10.0.0.1:80"}: false, {"127.0.0.2:80", "127.0.0.1:80"}: false, {"10.0.0.2:80", "0.0.0.0:80"}: false,
	} {
		if got := Reaches(netip.MustParseAddrPort(pair[0]), netip.MustParseAddrPort(pair[1])); got != want {
			t.Errorf("%s to the listener %s: got %v", pair[0], pair[1], got)
		}
	}
}

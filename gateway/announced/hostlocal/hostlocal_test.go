package hostlocal

import (
	"testing"

	"grapevine/gateway/spec"
)

func TestIsLoopback(t *testing.T) {
	for address, want := range map[spec.Address]bool{
		"http://127.8.0.1:1": true, "https://[::1]": true, "http://[::]:1": true, "http://[::ffff:0.0.0.0]:1": true, "http://localhost.:1": true, "http://a.localhost": true,
		"http://10.0.0.1": false, "http://localhost.example.com": false, "http://notlocalhost": false, "tunnel://a/b.localhost": false, "unix:///run/a": false, "": false,
	} {
		if got := IsLoopback(address); got != want {
			t.Errorf("%s: got %t, want %t", address, got, want)
		}
	}
}

//go:build linux

package kubetest

import (
	"net"
	"os"
	"strings"
	"testing"

	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/testutil"
)

// TestMain can also be a program that uses Main.
func TestMain(m *testing.M) {
	if os.Args[len(os.Args)-1] == "program" {
		Main(func(t *testing.T) {
			t.Cleanup(func() { os.Stdout.WriteString("cleaned up\n") })
			wantOwnNetwork(t)
			t.Fatal("the end")
		})
	}
	m.Run()
}

func wantOwnNetwork(t *testing.T) {
	if !hosttest.IsInside() {
		t.Fatal("this is the outer network")
	}
	for _, host := range []string{"127.0.0.1", "192.0.2.254", "2001:db8::ff"} {
		l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
	}
}

func TestNamespace(t *testing.T) {
	if InNamespace(t) {
		wantOwnNetwork(t)
		return
	}
	output, err := command(os.Args[0], "program").CombinedOutput()
	if err == nil || !strings.Contains(string(output), "the end") {
		t.Errorf("got %v and %s, want the program's failure", err, output)
	}
	testutil.Contains(t, string(output), "cleaned up")
}

package agent

import (
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
)

// If the agent has no permission to open a port below 1024, the error names the required privileges. The error
// for a unix socket names no privileges, because only the permissions of the directory matter there.
func TestPermissionDenied(t *testing.T) {
	denied := os.NewSyscallError("bind", syscall.EACCES)
	for _, test := range []struct {
		address net.Addr
		ports   bool
	}{
		{&net.TCPAddr{Port: 81}, true}, {&net.UDPAddr{Port: 443}, true}, {&net.TCPAddr{Port: 8080}, false}, {&net.UnixAddr{Name: "/run/agent.sock"}, false},
	} {
		message := bindError(&net.OpError{Op: "listen", Addr: test.address, Err: denied}).Error()
		if !strings.HasPrefix(message, "permission denied") || strings.Contains(message, ": ports below 1024 need root or CAP_NET_BIND_SERVICE") != test.ports {
			t.Errorf("%s: %s", test.address, message)
		}
	}
}

func TestDataDirectoryOfAnotherUser(t *testing.T) {
	for cause, want := range map[error]bool{syscall.EACCES: true, syscall.EROFS: false} {
		err := dataDirError("/data", &os.PathError{Path: "/data/agent.lock", Err: cause})
		if strings.Contains(err.Error(), "chown -R") != want {
			t.Error(err)
		}
	}
}

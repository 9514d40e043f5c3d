//go:build !portable

package floating

import (
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/testutil"
)

func configure(t *testing.T, lines ...string) {
	t.Helper()
	cmd := exec.Command("ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(lines, "\n") + "\n")
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("ip %q: %v: %s", lines, err, output)
	}
}

// onHost returns three floating addresses, or nil if the test runs in another process.
func onHost(t *testing.T) []netip.Addr {
	testutil.Tool(t, "ip")
	if !hosttest.InNamespace(t) {
		return nil
	}
	configure(t, "link set lo up", "link add eth0 type veth peer name down0", "link set eth0 up",
		"address add 192.0.2.1/24 dev eth0", "address add 2001:db8::1/64 dev eth0",
		"address add 192.0.2.9/24 dev eth0 valid_lft 900 preferred_lft 900", // as from DHCP
		"address add 198.51.100.1/32 dev lo", "address add 198.51.100.2/32 dev down0",
		"address add 198.51.100.3 peer 198.51.100.254 dev eth0", "address add 2001:db8:1::1 peer 2001:db8:1::2 dev eth0",
		"address add 192.0.2.100/24 dev eth0", "address add 203.0.113.100/32 dev eth0", "address add 2001:db8::100/64 dev eth0 nodad")
	return []netip.Addr{netip.MustParseAddr("192.0.2.100"), netip.MustParseAddr("203.0.113.100"), netip.MustParseAddr("2001:db8::100")}
}

func TestAddressesAndTheirRemoval(t *testing.T) {
	want := onHost(t)
	if want == nil {
		return
	}
	got, err := Addresses()
	slices.SortFunc(got, netip.Addr.Compare)
	if err != nil || !slices.Equal(got, want) {
		t.Fatalf("got %v and %v, want %v", got, err, want)
	}
	removed := make(chan []netip.Addr)
	go func() { removed <- AwaitRemoval(t.Context(), want[1:]) }()
	configure(t, "address del 203.0.113.100/32 dev eth0", "address del 2001:db8::100/64 dev eth0")
	if got := <-removed; !slices.Equal(got, want[1:]) {
		t.Errorf("removed: got %v, want %v", got, want[1:])
	}
}

func listen(t *testing.T, address string) (*net.TCPListener, []*os.File) {
	t.Helper()
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	file, err := l.(*net.TCPListener).File()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return l.(*net.TCPListener), []*os.File{file}
}

// dropped returns the number of packets that the kernel has dropped because of their TTL.
func dropped(t *testing.T) string {
	text, err := os.ReadFile("/proc/self/net/netstat")
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(string(text), "\n")
	return strings.Fields(lines[1])[slices.Index(strings.Fields(lines[0]), "TCPMinTTLDrop")]
}

func TestDelayedClientsConnectAfterTheEnd(t *testing.T) {
	addresses := onHost(t)
	if addresses == nil {
		return
	}
	_, files := listen(t, ":80")
	end, err := Delay(files, addresses)
	if err != nil {
		t.Fatal(err)
	}
	dial := func(ip string) error {
		conn, err := net.Dial("tcp", net.JoinHostPort(ip, "80"))
		if err == nil {
			conn.Close()
		}
		return err
	}
	if err := dial("192.0.2.1"); err != nil {
		t.Errorf("the host's own address: %v", err)
	}
	connected := make(chan error, len(addresses))
	for _, ip := range addresses {
		before := dropped(t)
		go func() { connected <- dial(ip.String()) }()
		testutil.Eventually(t, "a SYN is dropped", func() bool { return dropped(t) != before || len(connected) > 0 })
	}
	if len(connected) > 0 {
		t.Errorf("%d clients were not delayed", len(connected))
	}
	end()
	for range addresses {
		if err := <-connected; err != nil {
			t.Errorf("after the delay: %v", err)
		}
	}
	if shared, _ := unix.GetsockoptInt(int(files[0].Fd()), unix.SOL_SOCKET, unix.SO_REUSEPORT); shared != 0 {
		t.Error("other sockets can still share the listener's port")
	}
}

func TestListenerAtTheAddressAloneIsNamed(t *testing.T) {
	if addresses := onHost(t); addresses != nil {
		_, files := listen(t, "192.0.2.100:80")
		end, err := Delay(files, addresses)
		defer end()
		if err == nil || !strings.Contains(err.Error(), "192.0.2.100:80") {
			t.Errorf("got %v, want an error that names the listener", err)
		}
	}
}

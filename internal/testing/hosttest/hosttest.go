//go:build linux

// Package hosttest gives a test several hosts. Each is a network namespace with its own loopback and address, on a bridge that
// has no way out. The hosts share the file system, so the test reaches their unix sockets as well as their addresses.
package hosttest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"grapevine/internal/testing/testutil"
)

// OwnIP is the address at which the hosts reach the test.
const OwnIP = "192.0.2.254"

// Network is a bridge with hosts. It is not safe for concurrent use.
type Network struct {
	t     *testing.T
	links int
}

// Run calls test in a process of its own, so it must be the last statement of a test. It skips the test with -short, and
// where namespaces are not permitted.
func Run(t *testing.T, test func(*Network)) {
	t.Helper()
	testutil.Slow(t)
	testutil.Tool(t, "ip")
	testutil.Tool(t, "nsenter")
	if !InNamespace(t) {
		return
	}
	err := configure(exec.Command, "link set lo up", "link add hosts address 02:00:00:00:00:fe type bridge", "address add "+OwnIP+"/24 dev hosts", "link set hosts up")
	if err != nil {
		testutil.Missing(t, "a bridge can't be created in a network namespace: %v", err)
	}
	test(&Network{t: t})
}

// configure runs commands of ip(8).
func configure(command func(string, ...string) *exec.Cmd, lines ...string) error {
	cmd := command("ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(lines, "\n") + "\n")
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("ip %q: %w: %s", lines, err, output)
	}
	return nil
}

// Host is a network namespace. All its processes are killed after the test.
type Host struct {
	IP string

	t      *testing.T
	number int
	link   string    // its port of the bridge
	holder *exec.Cmd // keeps the namespace alive
}

// Add returns a host with a new address.
func (n *Network) Add() *Host { return n.add(n.links + 1) }

// Replace returns a new host with the address of one that has lost power. It also gets the MAC address, as a container does.
func (n *Network) Replace(old *Host) *Host { return n.add(old.number) }

func (n *Network) add(number int) *Host {
	n.links++
	h := &Host{IP: fmt.Sprint("192.0.2.", number), t: n.t, number: number, link: fmt.Sprint("host", n.links), holder: exec.Command("sleep", "86400")}
	h.holder.SysProcAttr = testutil.Bound(&syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET})
	h.must(h.holder.Start())
	n.t.Cleanup(func() {
		h.killAll()
		_ = h.holder.Process.Kill()
		_ = h.holder.Wait()
	})
	h.must(configure(exec.Command, fmt.Sprintf("link add %s type veth peer name eth0 address 02:00:00:00:00:%02x netns %d", h.link, number, h.holder.Process.Pid)))
	h.Connect()
	h.Configure("link set lo up", "address add "+h.IP+"/24 dev eth0", "link set eth0 up")
	return h
}

func (h *Host) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatalf("host %s: %v", h.IP, err)
	}
}

// Command is exec.Command on the host.
func (h *Host) Command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command("nsenter", append([]string{"--net=" + h.namespace(), "--", name}, args...)...)
	cmd.SysProcAttr = testutil.Bound(new(syscall.SysProcAttr))
	return cmd
}

func (h *Host) namespace() string { return fmt.Sprintf("/proc/%d/ns/net", h.holder.Process.Pid) }

// Configure runs commands of ip(8) on the host, such as "link set eth0 down".
func (h *Host) Configure(lines ...string) {
	h.t.Helper()
	h.must(configure(h.Command, lines...))
}

// Disconnect silently drops the host's packets until Connect.
func (h *Host) Disconnect() { h.must(configure(exec.Command, "link set "+h.link+" nomaster")) }

// Unplug takes the carrier from the host's interface until Connect, as a pulled cable does.
func (h *Host) Unplug() { h.must(configure(exec.Command, "link set "+h.link+" down")) }

// Connect undoes Disconnect and Unplug.
func (h *Host) Connect() { h.must(configure(exec.Command, "link set "+h.link+" master hosts up")) }

// PowerOff kills the host's processes. The link goes first, so that no connection is reset.
func (h *Host) PowerOff() {
	h.Disconnect()
	h.killAll()
}

func (h *Host) killAll() {
	own, err := os.Readlink(h.namespace())
	h.must(err)
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range processes {
		pid, _ := strconv.Atoi(filepath.Base(dir))
		if name, _ := os.Readlink(dir + "/ns/net"); name == own && pid != h.holder.Process.Pid {
			_ = syscall.Kill(pid, syscall.SIGKILL) // it may have ended meanwhile
		}
	}
}

//go:build linux

package packaging

import (
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"grapevine/internal/testing/released"
	"grapevine/internal/testing/sdtest"
	"grapevine/internal/testing/testutil"
)

// TestDebianPackage installs and runs the package in a second test process, and sets these environment variables for
// it. The second process has its own network, so the service can use its usual ports.
const (
	rootVariable    = "GRAPEVINE_DEBIAN"
	releaseVariable = "GRAPEVINE_RELEASE" // path of the agent of the first release
)

// The package is installed into a fresh Debian. Then it is upgraded and removed. During the upgrade, no data is lost
// and no connection is refused. After the removal, only the data is left.
func TestDebianPackage(t *testing.T) {
	needPackages(t)
	if root := os.Getenv(rootVariable); root != "" {
		testDebianPackage(t, root, os.Getenv(releaseVariable))
		return
	}
	t.Parallel()
	if os.Getuid() != 0 {
		testutil.Missing(t, "needs root, for chroot and namespaces")
	}
	release := released.At(0).Agent(t)
	root, err := os.MkdirTemp("", "debian")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(root)
	run(t, ".", "cp", "--archive", "--no-target-directory", debian(t), root)

	cmd := exec.Command(os.Args[0], "-test.run=^TestDebianPackage$", "-test.v")
	cmd.Env = append(os.Environ(), rootVariable+"="+root, releaseVariable+"="+release)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	out, err := cmd.CombinedOutput()
	if errors.Is(err, syscall.EPERM) {
		testutil.Missing(t, "this machine allows no network namespaces")
	}
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
}

// debian returns a directory with a minimal Debian. The directory is created once and then reused. git ignores it.
func debian(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(repository(t), ".tools", "debian")
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	testutil.Tool(t, "debootstrap")
	draft := dir + ".new"
	run(t, ".", "rm", "-rf", draft)
	run(t, ".", "debootstrap", "--variant=minbase", "bookworm", draft)
	if err := os.Rename(draft, dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

func testDebianPackage(t *testing.T, root, release string) {
	isolate(t, root)
	h := &host{t: t, root: root, sd: sdtest.StartIn(t, filepath.Join(root, "run"))}
	h.recordSystemctl()
	before := h.files()

	// Before the installation, the first release was run manually as root.
	h.run("install", "--directory", "--mode", "700", "/var/lib/grapevine")
	h.useRelease(release)

	h.install("earlier.deb")
	h.wantSystemctl("daemon-reload", "start grapevine.service")
	h.run("test", "-s", "/usr/share/doc/grapevine/THIRD-PARTY-NOTICES")
	h.start()
	if got := get(t, "/old"); got != "from the first release" {
		t.Errorf("the data of the first release: got %q", got)
	}
	// A member of the group grapevine can change the configuration without root privileges, and without flags such as
	// --addr.
	h.run("useradd", "--groups", "grapevine", "anna")
	if out := h.run("setpriv", "--reuid=anna", "--regid=anna", "--init-groups", "agent", "config", "set", "gateway/routes/new", "path=/new,respond.body=operator"); !strings.Contains(out, "live on this node") {
		t.Errorf("agent config set: %s", out)
	}
	h.run("userdel", "anna")
	h.run("sh", "-c", `echo 'routes: {file: {path: /file, respond: {body: file}}}' >>/etc/grapevine/gateway.yaml`)
	h.run(strings.Fields(h.settings()["ExecReload"])...)
	if got := get(t, "/file"); got != "file" {
		t.Errorf("after the reload: got %q", got)
	}

	// The old program serves requests until the restart. During the restart, new connections wait.
	h.install("grapevine.deb")
	h.wantSystemctl("daemon-reload", "start grapevine-check", "restart grapevine.service")
	get(t, "/new")
	h.stop()
	conn, err := net.Dial("tcp", "127.0.0.1:80")
	if err != nil {
		t.Fatalf("during the restart: %v", err)
	}
	defer conn.Close()
	io.WriteString(conn, "GET /new HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
	h.start()
	if response, err := io.ReadAll(conn); err != nil || !strings.HasSuffix(string(response), "operator") {
		t.Errorf("the connection from before the start got %q, %v", response, err)
	}
	for path, want := range map[string]string{"/old": "from the first release", "/new": "operator", "/file": "file"} {
		if got := get(t, path); got != want {
			t.Errorf("%s after the upgrade: got %q, want %q", path, got, want)
		}
	}
	h.stop()

	h.run("dpkg", "--purge", "grapevine")
	h.wantSystemctl("stop grapevine.service", "daemon-reload")
	for _, path := range h.files() {
		if _, there := slices.BinarySearch(before, path); !there && path != "/var/lib/grapevine" && !strings.HasPrefix(path, "/var/lib/grapevine/") {
			t.Errorf("after dpkg --purge, %s exists", path)
		}
	}
	if _, err := os.Stat(filepath.Join(root, "var/lib/grapevine/kv.db")); err != nil {
		t.Errorf("after dpkg --purge, the data is gone: %v", err)
	}
}

// isolate sets up the namespaces of this process: it starts the loopback interface, and mounts /proc below root.
func isolate(t *testing.T, root string) {
	t.Helper()
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("proc", filepath.Join(root, "proc"), "proc", 0, ""); err != nil {
		t.Fatal(err)
	}
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(socket)
	loopback, err := unix.NewIfreq("lo")
	if err != nil {
		t.Fatal(err)
	}
	loopback.SetUint16(unix.IFF_UP)
	if err := unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, loopback); err != nil {
		t.Fatal(err)
	}
}

// useRelease runs the agent of the first release, and stores a route with it.
func (h *host) useRelease(program string) {
	h.t.Helper()
	data := filepath.Join(h.root, "var/lib/grapevine")
	cmd := exec.Command(program, "run", "--data-dir", data)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	output, err := cmd.StderrPipe()
	if err != nil {
		h.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		h.t.Fatal(err)
	}
	log := make([]byte, 0, 1<<16)
	for !strings.Contains(string(log), "agent is up") {
		n, err := output.Read(log[len(log):cap(log)])
		if log = log[:len(log)+n]; err != nil {
			h.t.Fatalf("the first release: %v\n%s", err, log)
		}
	}
	run(h.t, ".", program, "--addr", "unix://"+data+"/agent.sock", "config", "set", "gateway/routes/old", `{"path":"/old","respond":{"body":"from the first release"}}`)
	cmd.Process.Signal(syscall.SIGTERM)
	go io.Copy(io.Discard, output)
	if err := cmd.Wait(); err != nil {
		h.t.Fatalf("the first release stopped with %v", err)
	}
}

func get(t *testing.T, path string) string {
	t.Helper()
	response, err := http.Get("http://127.0.0.1" + path)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

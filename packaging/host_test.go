//go:build linux

package packaging

import (
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"grapevine/internal/base/systemd"
	"grapevine/internal/testing/sdtest"
	"grapevine/internal/testing/testutil"
)

// host is a Debian system in a directory. systemd doesn't run there. Instead, the methods start and stop do what
// systemd would do.
type host struct {
	t    *testing.T
	root string
	sd   *sdtest.Systemd

	service *exec.Cmd
	exited  chan error
	output  *bytes.Buffer // output of the service; must only be read after the service has exited
}

// run runs a command in the host as root, and returns its output.
func (h *host) run(args ...string) string {
	h.t.Helper()
	cmd := exec.Command(testutil.Tool(h.t, "chroot"), append([]string{h.root}, args...)...)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C", "DEBIAN_FRONTEND=noninteractive"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		h.t.Fatalf("%q: %v\n%s", args, err, out)
	}
	return string(out)
}

// install copies a package into the host, and installs it with dpkg.
func (h *host) install(name string) {
	h.t.Helper()
	data, err := os.ReadFile(filepath.Join(packages, name))
	if err == nil {
		err = os.WriteFile(filepath.Join(h.root, "tmp", name), data, 0o600)
	}
	if err != nil {
		h.t.Fatal(err)
	}
	h.run("dpkg", "--install", "/tmp/"+name)
	h.run("rm", "/tmp/"+name)
}

// recordSystemctl makes the package's scripts believe that systemd is running. It installs a fake systemctl, which only
// records the calls that change something.
func (h *host) recordSystemctl() {
	h.t.Helper()
	h.run("install", "--directory", "/run/systemd/system")
	h.run("sh", "-c", `echo '#!/bin/sh
case "$*" in *is-enabled*|*is-active*|*show*) echo enabled ;; *) echo "$*" >>/run/systemctl ;; esac' >/usr/bin/systemctl; chmod 755 /usr/bin/systemctl`)
}

// wantSystemctl checks the recorded systemctl calls since the last check. It ignores all calls except daemon-reload,
// start, restart and stop. Repeated calls count once.
func (h *host) wantSystemctl(calls ...string) {
	h.t.Helper()
	all := h.run("sh", "-c", "cat /run/systemctl; rm /run/systemctl")
	got := slices.Compact(regexp.MustCompile(`(?m)start grapevine-check|(daemon-reload|start .*|restart .*|stop .*)$`).FindAllString(all, -1))
	if !slices.Equal(got, calls) {
		h.t.Errorf("the package called systemctl with %q, want %q; all calls:\n%s", got, calls, all)
	}
}

// settings returns the settings of the installed unit. If a setting is repeated, the last value counts.
func (h *host) settings() map[string]string {
	h.t.Helper()
	text, err := os.ReadFile(filepath.Join(h.root, "lib/systemd/system/grapevine.service"))
	if err != nil {
		h.t.Fatal(err)
	}
	settings := map[string]string{}
	for _, line := range regexp.MustCompile(`(?m)^(\w+)=(.*)$`).FindAllStringSubmatch(string(text), -1) {
		settings[line[1]] = line[2]
	}
	return settings
}

// start starts the service with the settings of its unit, and waits until it is ready.
func (h *host) start() {
	h.t.Helper()
	unit := h.settings()
	h.own("/var/lib/"+unit["StateDirectory"], unit["StateDirectoryMode"], unit["User"])
	h.own("/run/"+unit["RuntimeDirectory"], unit["RuntimeDirectoryMode"], unit["User"])
	// setpriv applies the unit's settings User, AmbientCapabilities and NoNewPrivileges. LISTEN_PID must be the process
	// id of the service. The shell sets it to its own id, and each exec keeps this id.
	privileges := []string{
		"setpriv", "--reuid=" + unit["User"], "--regid=" + unit["Group"], "--clear-groups", "--no-new-privs",
		"--inh-caps=-all,+net_bind_service", "--ambient-caps=-all,+net_bind_service", "--bounding-set=-all,+net_bind_service",
	}
	args := slices.Concat([]string{"-c", `export LISTEN_PID=$$; exec chroot "$@"`, "sh", h.root}, privileges, strings.Fields(unit["ExecStart"]))
	cmd := exec.Command("sh", args...)
	cmd.Env = []string{
		"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "NOTIFY_SOCKET=" + strings.TrimPrefix(h.sd.Path, h.root), "WATCHDOG_USEC=60000000",
		"STATE_DIRECTORY=/var/lib/" + unit["StateDirectory"], "RUNTIME_DIRECTORY=/run/" + unit["RuntimeDirectory"],
	}
	var names []string
	for name, l := range h.sd.Stored() {
		file, err := l.(interface{ File() (*os.File, error) }).File()
		if err != nil {
			h.t.Fatal(err)
		}
		defer file.Close()
		defer l.Close()
		cmd.ExtraFiles, names = append(cmd.ExtraFiles, file), append(names, name)
	}
	cmd.Env = append(cmd.Env, "LISTEN_FDS="+strconv.Itoa(len(names)), "LISTEN_FDNAMES="+strings.Join(names, ":"))
	h.output = new(bytes.Buffer)
	cmd.Stdout, cmd.Stderr = h.output, h.output
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		h.t.Fatal(err)
	}
	exited := make(chan error, 1)
	go func() {
		exited <- cmd.Wait()
		systemd.New(h.sd.Path, 0).Report(exitReport) // so that the wait for READY=1 ends
	}()
	h.service, h.exited = cmd, exited
	for report := []string(nil); !slices.Contains(report, "READY=1"); report = h.sd.Next() {
		if slices.Contains(report, exitReport) && len(exited) > 0 {
			h.t.Fatalf("the service exited with %v:\n%s", <-exited, h.output)
		}
	}
}

// exitReport is a report that the test itself sends when the service has exited.
const exitReport = "X_TEST_EXITED=1"

// own creates a directory if it doesn't exist. Then it makes the user the owner of the directory and all its files, as
// systemd does.
func (h *host) own(dir, mode, user string) {
	h.t.Helper()
	h.run("install", "--directory", "--mode", mode, dir)
	h.run("chown", "--recursive", user+":"+user, dir)
}

// stop stops the service with SIGTERM, like systemctl stop and restart.
func (h *host) stop() {
	h.t.Helper()
	h.service.Process.Signal(syscall.SIGTERM)
	if err := <-h.exited; err != nil {
		h.t.Fatalf("the service stopped with %v:\n%s", err, h.output)
	}
}

// files returns the sorted paths of all files, except for files that the system itself changes, such as logs and caches.
func (h *host) files() []string {
	h.t.Helper()
	records := regexp.MustCompile(`^/(dev|proc|run|tmp|var/lib/dpkg|var/log|var/cache)/|^/etc/((passwd|group|shadow|gshadow|subuid|subgid)-?|\.pwd\.lock)$`)
	var all []string
	err := filepath.WalkDir(h.root, func(path string, d fs.DirEntry, err error) error {
		path = strings.TrimPrefix(path, h.root)
		if path == "/proc" {
			return fs.SkipDir
		}
		if !records.MatchString(path) {
			all = append(all, path)
		}
		return err
	})
	if err != nil {
		h.t.Fatal(err)
	}
	slices.Sort(all)
	return all
}

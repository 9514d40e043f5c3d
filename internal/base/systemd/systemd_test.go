package systemd_test

import (
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"grapevine/internal/base/systemd"
	"grapevine/internal/testing/sdtest"
)

func TestReport(t *testing.T) {
	sd := sdtest.Start(t)
	m := systemd.New(sd.Path, 0)
	if err := m.Report("READY=1", "STATUS=serving"); err != nil {
		t.Fatal(err)
	}
	if got, want := sd.Next(), []string{"READY=1", "STATUS=serving"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A stored socket accepts connections until Forget is called, even if the service has closed its own copy.
func TestStoredSocket(t *testing.T) {
	sd := sdtest.Start(t)
	m := systemd.New(sd.Path, 0)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if err := m.Store("http", l); err != nil {
		t.Fatal(err)
	}
	if got, want := sd.Next(), []string{"FDSTORE=1", "FDNAME=http"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	address := l.Addr().String()
	l.Close()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatalf("the stored socket refuses connections: %v", err)
	}
	conn.Close()

	forgotten := make(chan error)
	go func() { forgotten <- m.Forget("http") }()
	sd.Await("BARRIER=1")
	if err := <-forgotten; err != nil {
		t.Fatal(err)
	}
	again, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatalf("after Forget: %v", err)
	}
	again.Close()
}

func TestFromEnvironment(t *testing.T) {
	pid := strconv.Itoa(os.Getpid())
	for _, test := range []struct {
		variables string // NAME=value, separated by spaces
		watchdog  time.Duration
		problem   string
		none      bool // FromEnvironment returns no Manager
	}{
		{variables: "", none: true},
		{variables: "LISTEN_PID=1 LISTEN_FDS=1", none: true}, // the socket is for the parent process
		{variables: "NOTIFY_SOCKET=/run/x"},
		{variables: "NOTIFY_SOCKET=/run/x WATCHDOG_USEC=60000000", watchdog: time.Minute},
		{variables: "NOTIFY_SOCKET=/run/x WATCHDOG_USEC=60000000 WATCHDOG_PID=" + pid, watchdog: time.Minute},
		{variables: "NOTIFY_SOCKET=/run/x WATCHDOG_USEC=60000000 WATCHDOG_PID=1"},
		{variables: "NOTIFY_SOCKET=/run/x WATCHDOG_USEC=1min", problem: `WATCHDOG_USEC="1min": not a number of microseconds above 0`},
		{variables: "LISTEN_FDS=-1 LISTEN_PID=" + pid, problem: `LISTEN_FDS="-1": not a number of sockets`},
	} {
		t.Run(test.variables, func(t *testing.T) {
			for _, name := range []string{"NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID", "LISTEN_FDS", "LISTEN_PID"} {
				t.Setenv(name, "")
			}
			for _, variable := range strings.Fields(test.variables) {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv(name, value)
			}
			m, err := systemd.FromEnvironment()
			if problem := errorText(err); problem != test.problem || err == nil && (m == nil) != test.none || m.Watchdog() != test.watchdog {
				t.Errorf("got %+v, %q", m, problem)
			}
		})
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

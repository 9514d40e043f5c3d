//go:build linux

package hosts

import (
	"fmt"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"grapevine/announce"
	sd "grapevine/internal/base/systemd"
	"grapevine/internal/testing/sdtest"
	"grapevine/internal/testing/testutil"
)

// awaitRelease is the part of service that makes a request slow: it waits until the file in the parameter until exists.
func awaitRelease(r *http.Request) {
	file := r.URL.Query().Get("until")
	if file == "" {
		return
	}
	log.Print("holding a request")
	for _, err := os.Stat(file); err != nil; _, err = os.Stat(file) {
		time.Sleep(50 * time.Millisecond)
	}
}

// startUnit starts an instance of stock as a unit with Type=notify does.
func (s *site) startUnit(n *node, systemd *sdtest.Systemd, name, ip, port string, flags ...string) *process {
	command := s.readme("agent announce ",
		"--port 9003", "--token-file stock.token --notify --port "+port+" "+strings.Join(flags, " "),
		"bin/echo :9003 &", fmt.Sprintf("%s serve '%s' %s:%s", s.absolute(os.Args[0]), name, ip, port))
	return start(s.t, n.Host, s.shellCommand("exec "+command, socketOf(n), "NOTIFY_SOCKET="+systemd.Path)...)
}

// deployUnderSlowWrites restarts the instances of stock, one host after another. Each owes the response to a POST for longer
// than a stop waits for streams. The first host gets an instance too. Trials would only make this step longer.
func (s *site) deployUnderSlowWrites() {
	s.shell("agent config set gateway/routes/slow path=/slow,listeners=internal,cluster=stock,timeout=2m --wait all")
	defer s.shell("agent config delete gateway/routes/slow --wait all")
	for _, n := range s.nodes {
		if old := s.stock[n]; old != nil {
			s.stopDuringWrite(n, old)
		}
		systemd := sdtest.Start(s.t)
		s.stock[n] = s.startUnit(n, systemd, "stock 3", "", "9005", "--trial", "0")
		systemd.Await("READY=1")
	}
}

// stopDuringWrite sends the POSTs to the instance's own node, because a node prefers the instances that are near it.
func (s *site) stopDuringWrite(n *node, old *process) {
	release := filepath.Join(s.t.TempDir(), "release")
	held := old.Log.Count("holding a request") // during the stops of other instances
	var writes sync.WaitGroup
	testutil.Eventually(s.t, "the instance has a slow POST", func() bool {
		if s.t.Failed() {
			s.t.FailNow()
		}
		writes.Go(func() { s.postSlowly(n, release) })
		time.Sleep(100 * time.Millisecond)
		return old.Log.Count("holding a request") > held
	})
	old.signal(syscall.SIGTERM)
	select {
	case <-old.Exited:
	case <-time.After(announce.DefaultDrain + 2*time.Second): // a slow machine only makes the test less strict
	}
	writeFile(s.t, release, "", 0o600)
	writes.Wait()
	old.Wait()
}

func (s *site) postSlowly(n *node, release string) {
	response, err := client.Post("http://"+n.IP+":9000/slow?until="+release, "", nil)
	if err != nil {
		s.t.Errorf("a slow POST is lost: %v", err)
		return
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		s.t.Errorf("a slow POST: got %s, want 200", response.Status)
	}
}

// deployBadRelease begins a deploy whose program passes its check, but answers 500. It fails at the first host, and so ends there.
// The operator then starts the earlier release again, which passes its trial.
func (s *site) deployBadRelease() {
	// Each host is a region, so the instance beside the floating address would get all requests until its trial ends.
	s.shell("agent config set gateway/clusters/stock preferRegion=false --wait all")
	defer s.shell("agent config delete gateway/clusters/stock --wait all")

	first, systemd := s.nodes[0], sdtest.Start(s.t)
	s.stock[first].stop()
	bad := s.startUnit(first, systemd, badRelease, "", "9005")
	if isReady(systemd) {
		s.t.Fatalf("systemd was told READY=1, so the deploy goes on to the next host: %s", bad.Log)
	}
	bad.Wait()
	if code := bad.ProcessState.ExitCode(); code != 123 {
		s.t.Errorf("exit code %d, want 123: %s", code, bad.Log)
	}
	lost := s.traffic.settle()
	s.t.Logf("the bad release has lost %d requests", len(lost))
	if len(lost) == 0 || len(lost) > 15 {
		s.t.Errorf("the bad release has lost %d requests, want 1 to 15", len(lost))
	}

	s.stock[first] = s.startUnit(first, systemd, "stock 3", "", "9005")
	if !isReady(systemd) {
		s.t.Fatalf("the earlier release has failed its trial: %s", s.stock[first].Log)
	}
}

// isReady waits until a unit is ready, or has failed its trial.
func isReady(systemd *sdtest.Systemd) bool {
	for {
		report := strings.Join(systemd.Next(), "\n")
		switch {
		case strings.Contains(report, "READY=1"):
			return true
		case strings.Contains(report, "failed its trial"):
			return false
		}
	}
}

// deployOnLoopback begins a deploy whose program listens only on loopback. It fails at the first host, and so ends there.
func (s *site) deployOnLoopback() {
	first, systemd := s.nodes[0], sdtest.Start(s.t)
	s.stock[first].stop()
	delete(s.stock, first)
	wantMisplaced(s.t, s.startUnit(first, systemd, "stock 4", "127.0.0.1", "9005"))

	if err := sd.New(systemd.Path, 0).Report("STATUS=over"); err != nil {
		s.t.Fatal(err)
	}
	if report := systemd.Next(); !slices.Contains(report, "STATUS=over") {
		s.t.Errorf("systemd was told %q, want nothing", report)
	}
	for _, n := range s.nodes[1:] {
		first.awaitOutput(n.IP+":9005", "instances", "list")
	}
}

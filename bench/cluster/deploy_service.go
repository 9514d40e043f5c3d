//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"grapevine/internal/base/sleep"
)

// exitTrial is the exit code of agent announce after a failed trial.
const exitTrial = 123

// errWithdrawn means that an instance has failed its trial.
var errWithdrawn = errors.New("the instance was withdrawn")

// deployedService is a service with one unit on each host, and its clients.
type deployedService struct {
	site   *deploySite
	name   string
	random *rand.Rand // only sendRequests uses it
	units  [deployHosts]*unit
	starts int
}

// unit is an instance, and the agent announce --notify that systemd would run for it.
type unit struct {
	program   *httptest.Server
	announcer *process
}

func (s *deploySite) newService(name string, seed uint64) *deployedService {
	return &deployedService{site: s, name: name, random: rand.New(rand.NewPCG(seed, 1))}
}

// start runs a release on all hosts, and sends the requests that precede a deploy. close must follow, also after an error.
func (d *deployedService) start(ctx context.Context, r release) error {
	for host := range deployHosts {
		if err := d.restart(ctx, host, r, "--trial", "0"); err != nil {
			return err
		}
	}
	if d.sendRequests(ctx, warmUpRequests) > warmUpRequests/2 {
		return fmt.Errorf("%s: most requests fail before the deploy", d.name)
	}
	return nil
}

// restart does what systemctl restart does on a host. It returns errWithdrawn if the new instance fails its trial.
func (d *deployedService) restart(ctx context.Context, host int, r release, flags ...string) error {
	d.stop(host)
	d.starts++
	name := fmt.Sprint(d.name, "-", d.starts)
	notify := filepath.Join(d.site.dir, name+".sock")
	systemd, err := net.ListenPacket("unixgram", notify)
	if err != nil {
		return err
	}
	defer systemd.Close()

	program := httptest.NewServer(situation{service: usualService, fault: r.fault}.instance(host))
	agent := filepath.Join(d.site.dirOf(d.site.agents[host].name), "agent.sock")
	args := []string{
		"NOTIFY_SOCKET=" + notify, d.site.agent, "announce", "--addr", "unix://" + agent, "--notify",
		"--route", d.name, "--path", "/" + d.name, "--address", program.URL, "--check-http", "/",
	}
	announcer, err := launch(d.site.options, name, "env", append(args, flags...)...)
	if err != nil {
		program.Close()
		return err
	}
	d.units[host] = &unit{program: program, announcer: announcer}
	return awaitReadiness(ctx, announcer, systemd)
}

// awaitReadiness waits until agent announce reports READY=1, or ends.
func awaitReadiness(ctx context.Context, announcer *process, systemd net.PacketConn) error {
	ready := make(chan struct{})
	go func() {
		report := make([]byte, 4096)
		for {
			n, _, err := systemd.ReadFrom(report)
			if err != nil { // the caller has closed the socket
				return
			}
			if bytes.Contains(report[:n], []byte("READY=1")) {
				close(ready)
				return
			}
		}
	}()
	select {
	case <-ready:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(waitTimeout):
		return fmt.Errorf("%s: not ready within %v", announcer.name, waitTimeout)
	case <-announcer.exited:
	}
	log, _ := os.ReadFile(announcer.log) // only for the message
	if announcer.cmd.ProcessState.ExitCode() == exitTrial {
		return fmt.Errorf("%s: %w: %s", announcer.name, errWithdrawn, log)
	}
	return fmt.Errorf("%s has ended with %s: %s", announcer.name, announcer.cmd.ProcessState, log)
}

// sendRequests sends POSTs at a steady rate, each to a random gateway, and returns how many are lost. It ends early with ctx.
func (d *deployedService) sendRequests(ctx context.Context, count int) int {
	var requests sync.WaitGroup
	var lost atomic.Int64
	began := time.Now()
	for i := range count {
		due := began.Add(time.Duration(i) * time.Second / deployRate)
		if !sleep.For(ctx, time.Until(due)) {
			break
		}
		request := faultRequest{work: usualService.work, luck: d.random.Float64()}
		url := "http://" + d.site.gateways[d.random.IntN(deployHosts)] + "/" + d.name
		requests.Go(func() {
			d.site.recordLateness(time.Since(due))
			if !request.send(ctx, url) {
				lost.Add(1)
			}
		})
	}
	requests.Wait()
	return int(lost.Load())
}

// stop drains a host's instance, if it has one, and then ends its program.
func (d *deployedService) stop(host int) {
	u := d.units[host]
	if u == nil {
		return
	}
	_ = u.announcer.cmd.Process.Signal(syscall.SIGTERM) // it may have ended
	<-u.announcer.exited
	u.program.CloseClientConnections()
	u.program.Close()
	d.units[host] = nil
}

func (d *deployedService) close() {
	for host := range deployHosts {
		d.stop(host)
	}
}

//go:build linux

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/cookiejar"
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
	site *deploySite
	name string
	traffic
	jars   []http.CookieJar // one for each session
	random *rand.Rand       // only sendRequests uses it
	units  [deployHosts]*unit
	starts int
}

// unit is an instance, and the agent announce --notify that systemd would run for it.
type unit struct {
	program   *httptest.Server
	announcer *process
}

func (s *deploySite) newService(name string, t traffic, seed uint64) *deployedService {
	return &deployedService{site: s, name: name, traffic: t, jars: make([]http.CookieJar, t.sessions), random: rand.New(rand.NewPCG(seed, 1))}
}

// start runs a release on all hosts, and sends the requests that precede a deploy. close must follow, also after an error.
func (d *deployedService) start(ctx context.Context, r release) error {
	for host := range deployHosts {
		if err := d.restart(ctx, host, r, "--trial", "0"); err != nil {
			return err
		}
	}
	if d.sessions > 0 {
		if err := d.site.agents[0].call(ctx, http.MethodPut, "/v1/kv/gateway/clusters/"+d.name, `{"affinity":{"cookie":"at"}}`, nil); err != nil {
			return err
		}
	}
	if count := d.requestsIn(warmUpTime); d.sendRequests(ctx, count) > count/2 {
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

	routes := http.NewServeMux()
	routes.Handle("/", situation{service: usualService, fault: r.fault}.instance(host))
	routes.HandleFunc("GET /"+d.name, func(_ http.ResponseWriter, r *http.Request) { sleep.For(r.Context(), pollTime) })
	program := httptest.NewServer(routes)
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
		due := began.Add(time.Duration(i) * d.interval())
		if !sleep.For(ctx, time.Until(due)) {
			break
		}
		request := faultRequest{work: usualService.work, luck: d.random.Float64(), jar: d.nextJar()}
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

// nextJar returns the cookies of the next request's client, or nil without sessions. Every tenth request is a new visitor's.
func (d *deployedService) nextJar() http.CookieJar {
	if d.sessions == 0 {
		return nil
	}
	i := d.random.IntN(d.sessions)
	if d.jars[i] == nil || d.random.IntN(10) == 0 {
		d.jars[i], _ = cookiejar.New(nil) // it never fails
	}
	return d.jars[i]
}

// poll sends one long poll after another until ctx ends. client is the index of its client.
func (d *deployedService) poll(ctx context.Context, client int) {
	url := "http://" + d.site.gateways[client%deployHosts] + "/" + d.name
	for pause := time.Duration(client) * time.Second; sleep.For(ctx, pause); pause = time.Second {
		request, _ := http.NewRequestWithContext(ctx, http.MethodGet, url, nil) // the URL is valid
		if response, err := slowClient.Do(request); err == nil {
			response.Body.Close()
		}
	}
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

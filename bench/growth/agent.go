//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"grapevine/internal/base/sleep"
)

const anyPort = "127.0.0.1:0"

// agent is the process of one row. It can be started again with the same data.
type agent struct {
	options
	home string // contains its files

	cmd       *exec.Cmd // nil while it is stopped
	exited    chan struct{}
	api       *http.Client
	addresses struct{ HTTP, HTTPS string }
}

// usage is what an agent has used during some work. peak is the highest memory since its start.
type usage struct {
	elapsed, cpu time.Duration
	memory, peak int // bytes
}

// start starts the agent with a configuration file, and waits until it serves requests. It returns the time until then.
func (a *agent) start(ctx context.Context, config string) (time.Duration, error) {
	file, socket := filepath.Join(a.home, "config.yaml"), filepath.Join(a.home, "agent.sock")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		return 0, err
	}
	log, err := os.Create(filepath.Join(a.home, "log.txt"))
	if err != nil {
		return 0, err
	}
	defer log.Close()
	cmd := exec.Command(a.agent, "run", "--config", file, "--data-dir", filepath.Join(a.home, "data"), "--socket", socket,
		"--http", anyPort, "--https", anyPort, "--admin", anyPort, "--gossip", anyPort)
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	began := time.Now()
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	exited := make(chan struct{})
	go func() { cmd.Wait(); close(exited) }()
	a.cmd, a.exited = cmd, exited
	a.api = &http.Client{Transport: &http.Transport{DisableCompression: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}}
	for sleep.For(ctx, 5*time.Millisecond) {
		if status, err := a.call(ctx, http.MethodGet, "/v1/status", nil); err == nil {
			return time.Since(began), json.Unmarshal(status, &struct{ Listeners any }{&a.addresses})
		}
		select {
		case <-exited:
			said, _ := os.ReadFile(log.Name()) // only for the message
			return 0, fmt.Errorf("the agent has ended: %s", said)
		default:
		}
	}
	return 0, ctx.Err()
}

func (a *agent) stop() {
	if a.cmd == nil {
		return
	}
	a.api.CloseIdleConnections()
	_ = a.cmd.Process.Signal(syscall.SIGTERM) // it may have ended
	select {
	case <-a.exited:
	case <-time.After(10 * time.Second):
		_ = a.cmd.Process.Kill()
		<-a.exited
	}
	a.cmd = nil
}

// call sends a request to the API. body is sent as JSON, unless it is nil.
func (a *agent) call(ctx context.Context, method, path string, body any) ([]byte, error) {
	var data []byte
	if body != nil {
		var err error
		if data, err = json.Marshal(body); err != nil {
			return nil, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, "http://agent"+path, bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	return fetch(a.api, request)
}

// fetch returns the body of a response with the status 200 or 201.
func fetch(client *http.Client, request *http.Request) ([]byte, error) {
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK && response.StatusCode != http.StatusCreated {
		err = fmt.Errorf("%s %s: %s: %s", request.Method, request.URL, response.Status, body)
	}
	return body, err
}

// meter records what an agent has used. After the first error, it does nothing.
type meter struct {
	*agent
	err error
}

// do runs work, and returns its duration and CPU time, and the memory afterwards.
func (m *meter) do(work func() error) (u usage) {
	before, began := m.read(), time.Now()
	if m.err == nil {
		m.err = work()
	}
	elapsed := time.Since(began)
	u = m.read()
	u.elapsed, u.cpu = elapsed, u.cpu-before.cpu
	return u
}

// begin starts the agent, and returns the usage until it is ready. The memory is that after the agent has settled.
func (m *meter) begin(ctx context.Context, config string) usage {
	var elapsed time.Duration
	elapsed, m.err = m.start(ctx, config)
	cpu := m.read().cpu
	u := m.pause(ctx, m.settle)
	u.elapsed, u.cpu = elapsed, cpu
	return u
}

func (m *meter) pause(ctx context.Context, d time.Duration) usage {
	return m.do(func() error {
		sleep.For(ctx, d)
		return ctx.Err()
	})
}

func (m *meter) scrape(ctx context.Context) (u usage, size int) {
	u = m.do(func() error {
		body, err := m.call(ctx, http.MethodGet, "/metrics", nil)
		size = len(body)
		return err
	})
	return u, size
}

func (m *meter) read() (u usage) {
	if m.err != nil {
		return u
	}
	pid := m.cmd.Process.Pid
	var cpu unix.Timespec
	if m.err = unix.ClockGettime(int32(^pid<<3|2), &cpu); m.err != nil { // the clock of clock_getcpuclockid(3)
		return u
	}
	u.cpu = time.Duration(cpu.Nano())
	var status []byte
	status, m.err = os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	for name, bytes := range map[string]*int{"VmRSS:": &u.memory, "VmHWM:": &u.peak} {
		if _, rest, _ := strings.Cut(string(status), name); m.err == nil {
			_, m.err = fmt.Sscan(rest, bytes)
			*bytes <<= 10
		}
	}
	return u
}

//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"grapevine/internal/base/sleep"
)

const (
	upgrades       = 10
	upgradeRoutes  = 100
	upgradeClients = 8
	// Each client pauses between its short requests, so that there are about 700 a second.
	clientPause = 10 * time.Millisecond
	// longPerKind slow POSTs, and as many event streams, begin before each upgrade and end after it.
	longPerKind = 10
)

// upgradeSite is a proxy whose program is replaced under traffic.
type upgradeSite struct {
	address string
	upgrade func() error
	stop    func()

	sent, lost, cut, ended atomic.Int64
	mu                     sync.Mutex    // guards longest
	longest                time.Duration // since the last upgrade
}

// measureUpgrades prints what clients notice of "agent restart", and of nginx's upgrade with USR2 and QUIT.
func measureUpgrades(ctx context.Context, o options, out io.Writer) (err error) {
	if o.agent, err = agentBinary(ctx, o); err != nil {
		return err
	}
	fmt.Fprintln(out, "| | short requests | lost | long requests cut | streams ended | longest wait: median | maximum |\n|---|--:|--:|--:|--:|--:|--:|")
	if err := measureUpgrade(ctx, o, "nginx", (*upgradeSite).startNginx, out); err != nil {
		return err
	}
	return measureUpgrade(ctx, o, "Grapevine", (*upgradeSite).startAgent, out)
}

type siteStarter func(s *upgradeSite, ctx context.Context, o options, backend string) error

func measureUpgrade(ctx context.Context, o options, name string, start siteStarter, out io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var unfinished sync.RWMutex // long exchanges end when it is unlocked
	backend := httptest.NewServer(longBackend(&unfinished))
	defer backend.Close()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	free.Close()
	s := &upgradeSite{address: free.Addr().String()}
	if err := start(s, ctx, o, backend.Listener.Addr().String()); err != nil {
		return err
	}
	defer s.stop()
	if err := await(ctx, name+" answers", func() bool { return s.completes(newOwnClient(), "POST", "/0/") }); err != nil {
		return err
	}
	var clients sync.WaitGroup
	for range upgradeClients {
		clients.Go(func() { s.sendShort(ctx) })
	}
	var waits figures
	for range upgrades {
		if err := s.upgradeOnce(ctx, &unfinished); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		s.mu.Lock()
		waits = append(waits, s.longest)
		s.longest = 0
		s.mu.Unlock()
	}
	cancel()
	clients.Wait()
	fmt.Fprintf(out, "| %s | %d | %d | %d | %d | %d ms | %d ms |\n",
		name, s.sent.Load(), s.lost.Load(), s.cut.Load(), s.ended.Load(), waits.at(0.5).Milliseconds(), waits.at(1).Milliseconds())
	return nil
}

const lastEvent = "data: last\n\n"

func longBackend(unfinished *sync.RWMutex) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method == "GET" {
			w.Header().Set("Content-Type", "text/event-stream")
			w.(http.Flusher).Flush()
		}
		if strings.HasSuffix(r.URL.Path, "/long") {
			unfinished.RLock()
			defer unfinished.RUnlock()
		}
		io.WriteString(w, lastEvent)
	}
}

func (s *upgradeSite) upgradeOnce(ctx context.Context, unfinished *sync.RWMutex) error {
	var long sync.WaitGroup
	defer long.Wait()
	unfinished.Lock()
	defer unfinished.Unlock()
	for method, failed := range map[string]*atomic.Int64{"POST": &s.cut, "GET": &s.ended} {
		for range longPerKind {
			long.Go(func() {
				if !s.completes(newOwnClient(), method, "/0/long") {
					failed.Add(1)
				}
			})
		}
	}
	sleep.For(ctx, time.Second)
	err := s.upgrade()
	sleep.For(ctx, time.Second)
	return err
}

func (s *upgradeSite) sendShort(ctx context.Context) {
	client := newOwnClient()
	for sleep.For(ctx, clientPause) {
		began := time.Now()
		if !s.completes(client, "POST", fmt.Sprintf("/%d/", s.sent.Add(1)%upgradeRoutes)) {
			s.lost.Add(1)
		}
		s.mu.Lock()
		s.longest = max(s.longest, time.Since(began))
		s.mu.Unlock()
	}
}

// newOwnClient returns a client that keeps its own connection alive.
func newOwnClient() *http.Client {
	return &http.Client{Timeout: time.Minute, Transport: new(http.Transport)}
}

func (s *upgradeSite) completes(client *http.Client, method, path string) bool {
	request, _ := http.NewRequest(method, "http://"+s.address+path, nil)
	response, err := client.Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return string(body) == lastEvent
}

func (s *upgradeSite) startAgent(ctx context.Context, o options, backend string) error {
	config := "routes:\n"
	for i := range upgradeRoutes {
		config += fmt.Sprintf("  r%d: {path: '/%[1]d/{**rest}', backends: ['http://%s']}\n", i, backend)
	}
	dir := o.dirOf("agent")
	file, notify := filepath.Join(o.dir, "gateway.yaml"), filepath.Join(o.dir, "notify")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		return err
	}
	supervisor, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: notify})
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { supervisor.Close() })
	go io.Copy(io.Discard, supervisor)
	s.upgrade = func() error {
		if said, err := exec.CommandContext(ctx, o.agent, "restart", "--addr", "unix://"+dir+"/agent.sock").CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, said)
		}
		return nil
	}
	p, err := launch(o, "agent", "env", "NOTIFY_SOCKET="+notify,
		o.agent, "run", "--config", file, "--data-dir", dir, "--http", s.address, "--admin", "127.0.0.1:0", "--gossip", "127.0.0.1:0")
	s.stop = func() { _ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) }
	return err
}

func (s *upgradeSite) startNginx(ctx context.Context, o options, backend string) error {
	file := filepath.Join(o.dir, "nginx.conf")
	config := fmt.Sprintf(`pid %s.pid; error_log stderr; events {} http { access_log off; upstream u { server %s; keepalive 64; }
proxy_http_version 1.1; proxy_set_header Connection ""; proxy_buffering off; server { listen %s;`, file, backend, s.address)
	for i := range upgradeRoutes {
		config += fmt.Sprintf("location /%d/ { proxy_pass http://u; }\n", i)
	}
	if err := os.WriteFile(file, []byte(config+"} }"), 0o600); err != nil {
		return err
	}
	program, err := exec.LookPath("nginx") // it can only upgrade as a daemon that was started with a path
	if err != nil {
		return err
	}
	if _, err := launch(o, "nginx", program, "-c", file); err != nil {
		return err
	}
	var master int
	awaitMaster := func() error {
		return await(ctx, "a new master", func() bool {
			text, _ := os.ReadFile(file + ".pid")
			pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
			if pid == 0 || pid == master {
				return false
			}
			master = pid
			return true
		})
	}
	s.stop = func() { _ = syscall.Kill(master, syscall.SIGTERM) }
	s.upgrade = func() error {
		old := master
		if err := errors.Join(syscall.Kill(old, syscall.SIGUSR2), awaitMaster()); err != nil {
			return err
		}
		sleep.For(ctx, 5*time.Second) // as long as the agent's notice, so that both get as many requests
		return syscall.Kill(old, syscall.SIGQUIT)
	}
	return awaitMaster()
}

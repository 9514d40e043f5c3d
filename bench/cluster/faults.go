//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/internal/base/sleep"
)

const (
	healthyFor = 5 * time.Second
	sickFor    = 80 * time.Second
)

// The ways in which a service is sick.
const (
	hangs       = "an instance hangs"
	answers     = "an instance answers 503"
	crashes     = "an instance crashes"
	vanishes    = "a host vanishes"
	badEndpoint = "one endpoint fails"
)

// With badEndpoint, one in badShare requests is for badPath, where all instances answer 502. No proxy can serve these
// requests, so they don't count as lost.
const (
	badPath  = "/bad"
	badShare = 10
)

// faultProxy is a proxy with a timeout of 5 s. In its texts, LISTEN, ONE, TWO and THREE are addresses, and FILE is the
// path of config.
type faultProxy struct{ name, command, config string }

func faultProxies() []faultProxy {
	const nginx = `daemon off; master_process off; pid FILE.pid; error_log stderr crit; worker_rlimit_nofile 9000; events { worker_connections 8000; }
http { access_log off; upstream u { server ONE; server TWO; server THREE; keepalive 64; }
server { listen LISTEN; location / { proxy_pass http://u; proxy_http_version 1.1; proxy_set_header Connection "";
proxy_connect_timeout 2s; proxy_read_timeout 5s; proxy_next_upstream error timeout http_503; } } }`
	const haproxy = "global\n maxconn 4000\nlisten l\n mode http\n bind LISTEN\n timeout client 30s\n timeout server 5s\n timeout connect 2s\n" +
		" option redispatch 1\n option httpchk GET /\n default-server check inter 2s\n server a ONE\n server b TWO\n server c THREE\n"
	const traefik = `http:
  routers: {r: {rule: 'PathPrefix("/")', service: s, middlewares: [retry]}}
  middlewares: {retry: {retry: {attempts: 3}}}
  serversTransports: {t: {forwardingTimeouts: {dialTimeout: 2s, responseHeaderTimeout: 5s}}}
  services: {s: {loadBalancer: {serversTransport: t, healthCheck: {path: /, interval: 2s, timeout: 2s},
    servers: [{url: "http://ONE"}, {url: "http://TWO"}, {url: "http://THREE"}]}}}`
	ours := func(name, settings string) faultProxy {
		return faultProxy{name, "AGENT run --dev --http LISTEN --admin 127.0.0.1:0 --socket FILE.sock --config FILE", `routes: {r: {path: "/{**rest}", cluster: c}}
clusters: {c: {destinations: {a: "http://ONE", b: "http://TWO", c: "http://THREE"}, resilience: {timeout: 5s, circuitBreaker: on}` + settings + "}}"}
	}
	const checks = ", health: {active: {path: /, interval: 2s}}"
	return []faultProxy{
		{"nginx", "nginx -c FILE", nginx},
		ours("Grapevine", ""),
		{"HAProxy with checks", "haproxy -db -f FILE", haproxy},
		{"Traefik with checks", "traefik --global.checkNewVersion=false --entryPoints.web.address=LISTEN --providers.file.filename=FILE", traefik},
		ours("Grapevine with checks", checks),
		ours("also `leastRequest`", checks+", loadBalancing: leastRequest"),
	}
}

// measureFaults prints how many requests each proxy loses while a service with three instances is sick.
func measureFaults(ctx context.Context, o options, out io.Writer) (err error) {
	if o.agent, err = agentBinary(ctx, o); err != nil {
		return err
	}
	proxies := faultProxies()
	fmt.Fprint(out, "| fault | requests a second |")
	for _, p := range proxies {
		fmt.Fprintf(out, " %s |", p.name)
	}
	fmt.Fprintf(out, "\n|---|--:|%s\n", strings.Repeat("--:|", len(proxies)))
	for _, sickness := range []string{hangs, answers, crashes, vanishes, badEndpoint} {
		if err := measureSickness(ctx, o, sickness, out); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// measureSickness measures all proxies and rates at the same time, each with its own instances.
func measureSickness(ctx context.Context, o options, sickness string, out io.Writer) error {
	rates := []int{10, 500}
	sites := map[int][]*sickSite{}
	for _, rate := range rates {
		for _, p := range faultProxies() {
			s := &sickSite{sickness: sickness}
			defer s.close()
			if err := s.start(ctx, o, p); err != nil {
				return fmt.Errorf("%s: %w", p.name, err)
			}
			sites[rate] = append(sites[rate], s)
		}
	}
	var all sync.WaitGroup
	for rate, row := range sites {
		for _, s := range row {
			all.Go(func() { s.play(ctx, rate) })
		}
	}
	all.Wait()
	for _, rate := range rates {
		fmt.Fprintf(out, "| %s | %d |", sickness, rate)
		for _, s := range sites[rate] {
			if err := s.host.failure(); err != nil {
				return err
			}
			fmt.Fprintf(out, " %d |", s.lost.Load())
		}
		fmt.Fprintln(out)
	}
	return nil
}

// sickSite is a proxy with three instances, of which the first falls sick.
type sickSite struct {
	sickness, address string
	instances         []*http.Server
	host              *host // of the first instance
	proxy             *process
	sick              atomic.Bool
	lost              atomic.Int64
}

func (s *sickSite) start(ctx context.Context, o options, p faultProxy) error {
	var plainTCP net.ListenConfig
	plainTCP.SetMultipathTCP(false) // Go's default for listeners supports no socket filters
	var names []string
	for i, name := range []string{"ONE", "TWO", "THREE"} {
		listener, err := plainTCP.Listen(ctx, "tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		if i == 0 {
			s.host = &host{TCPListener: listener.(*net.TCPListener)}
			listener = s.host
		}
		server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path == badPath:
				w.WriteHeader(http.StatusBadGateway)
			case i > 0 || !s.sick.Load():
			case s.sickness == hangs:
				<-r.Context().Done()
			case s.sickness == answers:
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		})}
		go server.Serve(listener)
		s.instances = append(s.instances, server)
		names = append(names, name, listener.Addr().String())
	}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	s.address = free.Addr().String()
	free.Close()
	name := fmt.Sprint(free.Addr().(*net.TCPAddr).Port)
	file := filepath.Join(o.dir, name+".yaml")
	fill := strings.NewReplacer(append(names, "LISTEN", s.address, "FILE", file, "AGENT", o.agent)...)
	if err := os.WriteFile(file, []byte(fill.Replace(p.config)), 0o600); err != nil {
		return err
	}
	words := strings.Fields(fill.Replace(p.command))
	if s.proxy, err = launch(o, name, words[0], words[1:]...); err != nil {
		return err
	}
	return await(ctx, "the first answer", func() bool { return s.post("/") })
}

func (s *sickSite) close() {
	if s.proxy != nil {
		s.proxy.kill()
	}
	for _, server := range s.instances {
		server.Close()
	}
}

// post reports whether a request was served. No proxy may repeat a POST that an instance has received.
func (s *sickSite) post(path string) bool {
	response, err := slowClient.Post("http://"+s.address+path, "", nil)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return err == nil && response.StatusCode == http.StatusOK
}

// play sends each request at its time, whether or not the earlier ones have ended.
func (s *sickSite) play(ctx context.Context, rate int) {
	var requests sync.WaitGroup
	defer requests.Wait()
	began, pause := time.Now(), time.Second/time.Duration(rate)
	defer time.AfterFunc(healthyFor-pause/2, func() {
		switch s.sickness {
		case crashes:
			s.instances[0].Close()
		case vanishes:
			s.host.vanish()
		}
		s.sick.Store(true)
	}).Stop()
	for at := time.Duration(0); at < healthyFor+sickFor && sleep.For(ctx, at-time.Since(began)); at += pause {
		if s.sickness == badEndpoint && at >= healthyFor && (at/pause)%badShare == 0 {
			requests.Go(func() { s.post(badPath) })
			continue
		}
		requests.Go(func() {
			if !s.post("/") {
				s.lost.Add(1)
			}
		})
	}
}

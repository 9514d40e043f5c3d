//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"grapevine/internal/base/sleep"
)

const (
	slowBackends = 4
	meanService  = 200 * time.Millisecond
	percentLoad  = 80
	// afterKill is how long the load continues after the owner was killed.
	afterKill = 25 * time.Second
)

// measureQueue compares agents that share a queue with one HAProxy, and with as many HAProxys as there are agents.
// All three get the same requests at the same time, and each has its own backends, which serve one request at a time.
func measureQueue(ctx context.Context, o options, out io.Writer) error {
	processes, err := startProcesses(ctx, o)
	if err != nil {
		return err
	}
	defer stopAll(processes)
	ours, one, many := &slowSite{name: "agents"}, &slowSite{name: "one HAProxy"}, &slowSite{name: "an HAProxy for each agent"}
	sites := []*slowSite{ours, one, many}
	for _, s := range sites {
		defer s.close()
		if err := s.startBackends(); err != nil {
			return err
		}
	}
	if err := errors.Join(ours.useAgents(ctx, processes), one.useHAProxys(ctx, o, 1), many.useHAProxys(ctx, o, len(processes))); err != nil {
		return err
	}
	fmt.Fprintf(out, "%d processes, %d backends, seed %d, load average %s\n", len(processes), slowBackends, o.seed, loadAverage())
	arrivals := newArrivals(o.seed, o.queue)
	var all sync.WaitGroup
	for _, s := range sites { // at the same time, so that a busy moment affects all of them
		all.Go(func() { s.play(ctx, arrivals) })
	}
	all.Wait()
	for _, s := range sites {
		s.took.print(out, s.name)
		fmt.Fprintf(out, "    %d failed; at most %d at a backend at once\n", s.failed, s.most)
	}
	ratio := func(s *slowSite) float64 { return float64(ours.took.at(.99)) / float64(s.took.at(.99)) }
	fmt.Fprintf(out, "p99 ÷ that of %s: %.2f; ÷ that of %s: %.2f\n", one.name, ratio(one), many.name, ratio(many))

	var live struct{ Queue struct{ Owner string } }
	if err := processes[0].call(ctx, http.MethodGet, "/v1/clusters/slow", "", &live); err != nil {
		return err
	}
	owner := slices.IndexFunc(processes, func(p *process) bool { return p.name == live.Queue.Owner })
	if owner < 0 {
		return fmt.Errorf("the queue's owner %q is no agent", live.Queue.Owner)
	}
	ours.proxies = slices.Delete(ours.proxies, owner, owner+1)
	if err := ours.measureFreePlace(ctx, o, out); err != nil {
		return err
	}
	ours.measureKill(ctx, o, processes[owner], out)
	return ctx.Err()
}

// arrival is a request in the sequence that all proxies get.
type arrival struct {
	at, service time.Duration
	proxy       int // modulo their number
}

// newArrivals returns requests whose intervals and service times are exponentially distributed.
func newArrivals(seed uint64, length time.Duration) (arrivals []arrival) {
	random := rand.New(rand.NewPCG(seed, 70))
	around := func(mean time.Duration) time.Duration { return time.Duration(random.ExpFloat64() * float64(mean)) }
	for at := time.Duration(0); at < length; at += around(meanService * 100 / (slowBackends * percentLoad)) {
		arrivals = append(arrivals, arrival{at, around(meanService), random.Int()})
	}
	return arrivals
}

// slowSite is proxies in front of their own backends, which serve one request at a time.
type slowSite struct {
	name              string
	proxies, backends []string
	stops             []func()

	mu         sync.Mutex // guards the fields below
	took       figures
	failed     int
	most       int       // requests at one backend at once
	lastExcess time.Time // when a backend last had more than one
}

func (s *slowSite) close() {
	for _, stop := range s.stops {
		stop()
	}
}

func (s *slowSite) startBackends() error {
	for range slowBackends {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		worker, present := make(chan struct{}, 1), 0
		count := func(n int) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if max(present, present+n) > 1 {
				s.lastExcess = time.Now()
			}
			present += n
			s.most = max(s.most, present)
		}
		server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			service, _ := time.ParseDuration(r.URL.RawQuery) // none is 0
			count(1)
			worker <- struct{}{}
			time.Sleep(service)
			<-worker
			count(-1)
		})}
		go server.Serve(listener)
		s.backends, s.stops = append(s.backends, listener.Addr().String()), append(s.stops, func() { server.Close() })
	}
	return nil
}

// useAgents writes the route /slow with a shared queue, and /plain to the same backends without one.
func (s *slowSite) useAgents(ctx context.Context, processes []*process) error {
	var named []string
	for i, backend := range s.backends {
		named = append(named, fmt.Sprintf(`"b%d":"http://%s"`, i, backend))
	}
	destinations := `"destinations":{` + strings.Join(named, ",") + `},"maxConnections":1`
	for _, write := range [][2]string{
		{"clusters/slow", `{` + destinations + `,"queue":{"scope":"cluster"}}`},
		{"routes/slow", `{"path":"/slow","cluster":"slow"}`},
		{"clusters/plain", `{` + destinations + `}`},
		{"routes/plain", `{"path":"/plain","cluster":"plain"}`},
	} {
		var refusal error // until the new cluster accepts writes
		err := await(ctx, "the write of "+write[0], func() bool {
			refusal = processes[0].call(ctx, http.MethodPut, "/v1/kv/gateway/"+write[0]+"?wait=all", write[1], nil)
			return refusal == nil
		})
		if err != nil {
			return errors.Join(err, refusal)
		}
	}
	for _, p := range processes {
		var status struct{ Listeners map[string]string }
		if err := p.call(ctx, http.MethodGet, "/v1/status", "", &status); err != nil {
			return err
		}
		s.proxies = append(s.proxies, status.Listeners["http"])
	}
	sleep.For(ctx, 3*time.Second) // a new owner grants nothing at first
	return nil
}

func (s *slowSite) useHAProxys(ctx context.Context, o options, n int) error {
	for i := range n {
		free, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		address, name := free.Addr().String(), fmt.Sprintf("haproxy-%d-of-%d", i+1, n)
		free.Close()
		config := "defaults\n mode http\n timeout connect 5s\n timeout client 60s\n timeout server 60s\n timeout queue 30s\n" +
			"listen slow\n bind " + address + "\n balance leastconn\n"
		for i, backend := range s.backends {
			config += fmt.Sprintf(" server s%d %s maxconn 1\n", i, backend)
		}
		file := filepath.Join(o.dir, name+".cfg")
		if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
			return err
		}
		p, err := launch(o, name, "haproxy", "-db", "-f", file)
		if err != nil {
			return err
		}
		s.proxies, s.stops = append(s.proxies, address), append(s.stops, p.kill)
		if err := await(ctx, name+" answers", func() bool { _, err := timeGet(ctx, address, "/"); return err == nil }); err != nil {
			return err
		}
	}
	return nil
}

var slowClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100}}

func timeGet(ctx context.Context, address, target string) (time.Duration, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+target, nil)
	if err != nil {
		return 0, err
	}
	began := time.Now()
	response, err := slowClient.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("GET %s: %s", target, response.Status)
	}
	return time.Since(began), nil
}

// play sends each request at its time, whether or not the earlier ones have ended.
func (s *slowSite) play(ctx context.Context, arrivals []arrival) {
	var requests sync.WaitGroup
	defer requests.Wait()
	began := time.Now()
	for _, a := range arrivals {
		if !sleep.For(ctx, a.at-time.Since(began)) {
			return
		}
		requests.Go(func() {
			took, err := timeGet(ctx, s.proxies[a.proxy%len(s.proxies)], fmt.Sprintf("/slow?%dus", a.service.Microseconds()))
			s.mu.Lock()
			defer s.mu.Unlock()
			if err != nil {
				s.failed++
			} else {
				s.took = append(s.took, took)
			}
		})
	}
}

// measureFreePlace sends one request at a time to an agent that doesn't own the queue.
func (s *slowSite) measureFreePlace(ctx context.Context, o options, out io.Writer) error {
	took := map[string]figures{}
	for range o.writes {
		for _, path := range []string{"/slow", "/plain"} {
			sleep.For(ctx, 5*time.Millisecond)
			d, err := timeGet(ctx, s.proxies[0], path)
			if err != nil {
				return err
			}
			took[path] = append(took[path], d)
		}
	}
	took["/slow"].print(out, "a free place, from another node")
	took["/plain"].print(out, "without a queue")
	return nil
}

// measureKill kills the owner during the load, which the other agents receive.
func (s *slowSite) measureKill(ctx context.Context, o options, owner *process, out io.Writer) {
	const before = 5 * time.Second
	s.mu.Lock()
	s.took, s.failed, s.most, s.lastExcess = nil, 0, 0, time.Time{}
	s.mu.Unlock()
	var load sync.WaitGroup
	load.Go(func() { s.play(ctx, newArrivals(o.seed, before+afterKill)) })
	sleep.For(ctx, before)
	killed := time.Now()
	owner.kill()
	load.Wait()
	s.took.print(out, "while the owner is killed")
	fmt.Fprintf(out, "    %d failed; at most %d at a backend at once; the last excess ended %.1fs after the kill\n", s.failed, s.most, max(0, s.lastExcess.Sub(killed).Seconds()))
}

//go:build linux

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"time"

	"grapevine/announce"
)

type plan struct {
	work     []work
	peers    []peer
	noLosses bool
	sweeps   int
	duration time.Duration
	dir      string // directory for all files
	cert     string // PEM file with the certificate for HTTPS and its key
	load     string // CPU for the load client and the backend
	proxies  string // CPU for the proxy
	results  *json.Encoder
	progress io.Writer
	self     string // path of this program, for backend and load client
	issuer   *issuer
	syslog   net.Listener
	mix      []document
	run      run

	plainCount float64 // the instructions for a request of plainWork; 0 until they are counted
}

type running struct {
	peer       peer
	process    *process
	setup      setup
	announcers []*announce.Announcer // by the number of the instance
	cleanups   []func()              // they stop all that was started for the peer, in reverse order
}

// maxTries is how often a group of works is measured at most, if other programs disturb it or a measurement fails.
const maxTries = 3

func (p *plan) measure(ctx context.Context) (err error) {
	if p.issuer, err = startIssuer(p.dir); err != nil {
		return err
	}
	defer p.issuer.Close()
	if p.syslog, err = startSyslog(); err != nil {
		return err
	}
	defer p.syslog.Close()
	if slices.ContainsFunc(p.work, work.mixed) {
		if err := p.writeSite(); err != nil {
			return err
		}
	}
	for len(p.work) > 0 && ctx.Err() == nil {
		same := 1 // one process serves all works with a service, because they are compared with each other
		for same < len(p.work) && p.work[0].service != "" && p.work[same].service != "" {
			same++
		}
		if err := p.timeOrCount(ctx, p.work[:same]); err != nil {
			return err
		}
		p.work = p.work[same:]
	}
	return ctx.Err()
}

// timeOrCount measures the time of a group of works, or their instructions, or both.
func (p *plan) timeOrCount(ctx context.Context, group []work) error {
	w := group[0]
	if w.kind == instructions {
		return p.checkBudget(ctx, w)
	}
	if err := p.measureGroup(ctx, group); err != nil || !p.noLosses || !p.run.needsRecount(w) {
		return err
	}
	return p.compareInstructions(ctx, w)
}

func (p *plan) measureGroup(ctx context.Context, group []work) error {
	kept := len(p.run.rows)
	for try := 1; ; try++ {
		p.run.rows = p.run.rows[:kept]
		others, err := p.watch(func() { p.measureOnce(ctx, group) })
		if err != nil {
			return err
		}
		disturbed := checkIdle(others)
		if i := slices.IndexFunc(p.run.rows[kept:], row.hasProblem); i >= 0 {
			disturbed = errors.New(p.run.rows[kept+i].Problem)
		}
		if disturbed != nil && !p.run.Smoke && try < maxTries && ctx.Err() == nil {
			fmt.Fprintf(p.progress, "%s is measured again: %v\n", group[0].name, disturbed)
			continue
		}
		p.run.Others = max(p.run.Others, others)
		for _, row := range p.run.rows[kept:] {
			if err := p.results.Encode(row); err != nil {
				return err
			}
		}
		return nil
	}
}

func (p *plan) measureOnce(ctx context.Context, group []work) {
	w := group[0]
	backend, port, err := p.startBackend(ctx, w)
	if err != nil {
		p.record(w, oursName, 0, row{Problem: "backend: " + err.Error()})
		return
	}
	defer backend.stop()
	peers := slices.DeleteFunc(slices.Clone(p.peers), func(which peer) bool { return !which.isFor(w) })
	if w.fresh() {
		p.measureFresh(ctx, peers, w, port)
		return
	}
	var all []*running
	for _, which := range peers {
		r, err := p.start(ctx, which, w, port)
		if err != nil {
			p.record(w, which.name, 0, row{Problem: err.Error()})
			continue
		}
		defer r.stop()
		p.loadOn(ctx, r, w) // lets pools and caches fill
		all = append(all, r)
	}
	if w.cache {
		backend.stop() // a miss is now a failed request
	}
	p.sweep(ctx, all, slices.Clone(group))
}

// start starts a peer with the configuration for a work.
func (p *plan) start(ctx context.Context, which peer, w work, upstream int) (*running, error) {
	dir, err := os.MkdirTemp(p.dir, "peer")
	if err != nil {
		return nil, err
	}
	s := setup{work: w, dir: dir, upstream: upstream, prefixes: prefixes(w.routes), cert: p.cert, issuer: p.issuer, site: p.site(w), peer: which.name, syslog: p.syslog.Addr()}
	s.counted = which.counted
	for _, port := range []*int{&s.port, &s.plainPort, &s.admin} {
		if *port, err = freePort(); err != nil {
			return nil, err
		}
	}
	r := &running{peer: which, setup: s}
	if err := p.launch(ctx, r); err != nil {
		r.stop()
		return nil, err
	}
	return r, nil
}

func (p *plan) launch(ctx context.Context, r *running) error {
	w := r.setup.work
	for w.announced && len(r.setup.instances) < instanceCount {
		if err := p.addInstance(ctx, r); err != nil {
			return err
		}
	}
	args, config, err := r.peer.configure(r.setup)
	if err != nil {
		return err
	}
	if w.routes == 0 {
		p.results.Encode(object{"peer": r.peer.name, "for": w.name, "config": config})
	}
	cpus := p.proxies + when(w.twoWorkers, ","+p.load)
	command := append([]string{r.peer.file}, args...)
	if (r.peer.name == "traefik" || r.peer.name == "caddy") && w.kind != idleConns && w.kind != waiting {
		command = append([]string{"env", "GOGC=400"}, command...) // as Grapevine sets it for a small heap
	}
	if r.peer.counted {
		command = slices.Concat(underCallgrind, command)
	}
	r.process, err = start(cpus, r.setup.dir, command)
	if err != nil {
		return err
	}
	r.cleanups = append(r.cleanups, r.process.stop)
	if w.announced && r.peer.product == ourProduct {
		if err := p.startCluster(ctx, r); err != nil {
			return err
		}
	}
	return p.awaitReady(ctx, r)
}

func (p *plan) awaitReady(ctx context.Context, r *running) error {
	s, path := r.setup, p.paths(r.setup.work)[0]
	if s.webSocket() || s.events() || s.kind == waiting {
		path = "/"
	}
	r.process.http2 = s.http2()
	if s.token {
		r.process.token = p.issuer.token
	}
	if _, err := r.process.awaitStatus(ctx, s.url(path), http.StatusOK); err != nil {
		return err
	}
	if s.token {
		if status, err := get(ctx, s.url(path), false, p.issuer.token+"A"); err != nil || status/100 != 4 {
			return fmt.Errorf("a request with an invalid token got status %d, %v", status, err)
		}
	}
	if s.service != "" {
		return p.startService(ctx, r)
	}
	return nil
}

func (r *running) stop() {
	for _, cleanup := range slices.Backward(r.cleanups) {
		cleanup()
	}
	os.RemoveAll(r.setup.dir)
}

// sweep gives each peer one slice of a work before the next work, so that a disturbance affects all peers alike. The order
// of the works alternates too, for ratios between works.
func (p *plan) sweep(ctx context.Context, all []*running, group []work) {
	least := p.sweepsOf(group[0])
	for sweep := range maxRepeats * least {
		if sweep >= least {
			all = p.undecided(all, group[0])
		}
		for _, w := range group {
			for _, r := range inTurn(all, sweep) {
				got := p.loadOn(ctx, r, w)
				if ctx.Err() != nil {
					return
				}
				p.record(w, r.peer.name, sweep, got)
			}
		}
		slices.Reverse(group)
	}
}

// maxRepeats limits the sweeps of a work whose interval stays wide, as a multiple of the usual number.
const maxRepeats = 4

// undecided returns the peers that need another sweep of a work: none if its interval is narrow enough, and otherwise Grapevine and
// the proxies that may be the better peer.
func (p *plan) undecided(all []*running, w work) []*running {
	best := p.run.betterPeer(w)
	if p.run.Smoke || w.kind != cpuCost || !best.isUndecided() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(all), func(r *running) bool {
		mayBeBest := isRival(r.peer.name, r.peer.product) && ratio(p.run.of(w, r.peer.name), p.run.of(w, oursName)).low <= best.high
		return r.peer.name != oursName && !mayBeBest
	})
}

// sweepsOf gives the headline rows most of the time. Memory hardly varies.
func (p *plan) sweepsOf(w work) int {
	switch {
	case w.goal > 0:
		return p.sweeps
	case w.kind == idleConns || w.kind == waiting:
		return 1
	case w.kind == oneChange || w.kind == busyTime:
		return min(p.sweeps, 3)
	}
	return min(p.sweeps, max(6, p.sweeps/2)) // a confidence interval needs six
}

func (p *plan) record(w work, peer string, sweep int, got row) {
	got.Work, got.Peer, got.Sweep = w.name, peer, sweep
	p.run.rows = append(p.run.rows, got)
	fmt.Fprintf(p.progress, "%s  %-18s %-12s sweep %d  %7d requests, %d failed, %.1f µs of CPU each %s\n",
		time.Now().Format("15:04:05"), got.Work, got.Peer, got.Sweep+1, got.Requests, got.Failed, perMillion(got), got.Problem)
}

// loadOn measures a peer under load. Its CPU time is counted from the end of the warm-up. With wrk and h2load it is
// counted from the start, because they don't report their warm-up.
func (p *plan) loadOn(ctx context.Context, r *running, w work) row {
	var before usage
	look := func() (err error) {
		before, err = r.process.usage()
		return err
	}
	var got row
	var err error
	switch duration := w.slice(p.duration); {
	case w.backend != "":
		if err = look(); err == nil {
			got, err = p.runPublic(ctx, r.setup, duration)
		}
	case w.announced:
		got, err = p.runReplacing(ctx, r, look)
	case w.kind == besidePlain:
		got, err = p.runBesidePlain(ctx, r.setup, duration, look)
	default:
		got, err = p.runLoad(ctx, w.load(r.setup.port, duration), look, nil)
	}
	after, usageErr := r.process.usage()
	err = cmp.Or(err, usageErr)
	if err == nil && w.announced {
		got.CPU = after.total() - before.total() // a reload ends the worker of nginx
		err = r.checkReplaced(ctx)
	} else if err == nil {
		got.CPU, err = after.cpuSince(before)
	}
	if err != nil {
		return row{Problem: err.Error()}
	}
	return got
}

//go:build linux

package main

import (
	"fmt"
	"io"
	"net/http"
	"time"

	"grapevine/internal/base/sleep"
)

// serviceShape is the size of a service, and the log-normal distribution of its work.
type serviceShape struct {
	instances, workers int
	work               time.Duration // the mean
	sigma              float64
}

var (
	usualService  = serviceShape{instances: 4, workers: 8, work: 100 * time.Millisecond, sigma: 0.5}
	singleWorkers = serviceShape{instances: 12, workers: 1, work: 80 * time.Millisecond, sigma: 1}
)

// job is what an instance does for a request.
type job struct {
	faultRequest
	instance int
	pause    time.Duration // before it takes a worker
	failure  int           // a status that is sent at once, or 0
	sheds    bool          // it gets 503 if no worker is free
}

// jobHeader has the values of a faultRequest.
const jobHeader = "X-Job"

type situation struct {
	name    string
	service serviceShape
	fault   func(*job) // may be nil
	// timeout is the timeout that all proxies are configured with; 0 means Grapevine's default.
	timeout time.Duration
	// losesRequests means that the lost requests are compared, and not the p99.
	losesRequests bool
	// hopeless is the share of the requests that no instance serves. They don't count.
	hopeless float64
}

var situations = []situation{
	{name: "one hangs, but passes its checks", service: usualService, fault: atFirst(hang), losesRequests: true},
	{name: "one answers 500 at once", service: usualService, fault: atFirst(failAlways), losesRequests: true},
	{name: "one answers 30 % with 503", service: usualService, fault: atFirst(failSometimes), losesRequests: true},
	{name: "a bad version answers 500, on three of four", service: usualService, fault: rollOutBadly, losesRequests: true},
	{name: "a busy endpoint answers 503, and only the others count", service: usualService, fault: breakEndpoint, hopeless: brokenShare, losesRequests: true},
	{name: "all shed load, at 2.5 times their capacity", service: usualService, fault: overload, losesRequests: true},
	{name: "all stall for 8 s", service: usualService, fault: stall, losesRequests: true},
	{name: "all stall for 8 s, with a timeout of 5 s", service: usualService, fault: stall, timeout: 5 * time.Second, losesRequests: true},
	{name: "all are healthy", service: usualService},
	{name: "one is five times slower", service: usualService, fault: atFirst(slowDown)},
	{name: "one starts ten times slower, and warms up in 20 s", service: usualService, fault: atFirst(warmUp)},
	{name: "each pauses for 1 s in 12", service: usualService, fault: pauseInTurn},
	{name: "twelve instances with one worker each", service: singleWorkers},
}

func atFirst(fault func(*job)) func(*job) {
	return func(j *job) {
		if j.instance == 0 {
			fault(j)
		}
	}
}

func hang(j *job) { j.pause = time.Hour }

func failAlways(j *job) { j.failure = http.StatusInternalServerError }

func failSometimes(j *job) {
	if j.luck < 0.3 {
		j.failure = http.StatusServiceUnavailable
	}
}

func rollOutBadly(j *job) {
	if j.instance < 3 {
		failAlways(j)
	}
}

// brokenShare is the broken endpoint's share of the requests.
const brokenShare = 0.6

func breakEndpoint(j *job) {
	if j.luck < brokenShare {
		j.failure = http.StatusServiceUnavailable
	}
}

// overload lets the 32 workers of usualService serve 40 requests a second.
func overload(j *job) {
	j.work *= 8
	j.sheds = true
}

func stall(j *job) { j.pause = 8*time.Second - j.at }

func slowDown(j *job) { j.work *= 5 }

func warmUp(j *job) { j.work = time.Duration(float64(j.work) * max(10-9*j.at.Seconds()/20, 1)) }

func pauseInTurn(j *job) {
	offset := time.Duration(j.instance) * 3 * time.Second
	j.pause = time.Second - (j.at+offset)%(12*time.Second)
}

// instance returns a backend with an unlimited backlog. It drops a request whose connection is closed.
func (s situation) instance(index int) http.HandlerFunc {
	workers := make(chan struct{}, s.service.workers)
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" { // a health check
			return
		}
		_, _ = io.Copy(io.Discard, r.Body) // net/http notices a closed connection only after the body
		j := job{instance: index}
		if _, err := fmt.Sscan(r.Header.Get(jobHeader), &j.at, &j.work, &j.luck); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		if s.fault != nil && j.at >= 0 {
			s.fault(&j)
		}
		if j.sheds && len(workers) == cap(workers) {
			j.failure = http.StatusServiceUnavailable
		}
		if j.failure != 0 {
			w.WriteHeader(j.failure)
			return
		}
		if !sleep.For(r.Context(), j.pause) {
			return
		}
		select {
		case workers <- struct{}{}:
			sleep.For(r.Context(), j.work)
			<-workers
		case <-r.Context().Done():
		}
	}
}

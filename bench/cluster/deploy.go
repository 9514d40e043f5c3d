//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
	"sync"
	"time"
)

// docs/performance.md describes the method with these figures.
const (
	deployHosts  = 3
	deployRate   = 20               // requests a second for each service
	deployTime   = 90 * time.Second // for which requests count, from the start of a bad deploy
	warmUpTime   = 6 * time.Second  // before a deploy
	pollTime     = 25 * time.Second
	goodDeploys  = 20   // each has its own service, and one start on each host
	steadyErrors = 0.05 // the share of the requests that all instances of a good deploy fail
)

// release is a version of a service's program.
type release struct {
	name  string
	fault func(*job) // may be nil
	traffic
}

// traffic says how the clients of a service differ from the usual ones.
type traffic struct {
	pause     time.Duration // between two requests; 0: deployRate
	sessions  int           // how many clients a cookie ties to their instances
	longPolls int           // how many further clients poll
}

var badReleases = []release{
	{name: "all responses are 500", fault: failAlways},
	{name: "30 % are 500", fault: failShare(0.3)},
	{name: "requests hang", fault: hang},
	{name: "all are 500, with cookies", fault: failAlways, traffic: traffic{sessions: 30}},
	{name: "all are 500, with a request in 3 seconds", fault: failAlways, traffic: traffic{pause: 3 * time.Second}},
}

var goodReleases = []release{
	{name: fmt.Sprintf("%g %% errors", 100*steadyErrors), fault: failShare(steadyErrors)},
	{name: "long polls", traffic: traffic{pause: time.Second, longPolls: 5}},
}

// trialColumns has the flags of agent announce for each column of the results.
var trialColumns = [][]string{{"--trial", "0"}, nil}

func failShare(share float64) func(*job) {
	return func(j *job) {
		if j.luck < share {
			j.failure = http.StatusInternalServerError
		}
	}
}

// deploySite is a cluster with one gateway on each host. All services of the measurement share it.
type deploySite struct {
	options
	agents   []*process
	gateways []string // addresses

	mu   sync.Mutex // guards late
	late figures    // how long after its time each request was sent
}

// measureDeploys prints what a bad release costs in a rolling deploy, and how often the trial withdraws a good one.
func measureDeploys(ctx context.Context, o options, out io.Writer) (err error) {
	if o.agent, err = agentBinary(ctx, o); err != nil {
		return err
	}
	o.processes = deployHosts
	site := &deploySite{options: o}
	if site.agents, err = startProcesses(ctx, o); err != nil {
		return err
	}
	defer stopAll(site.agents)
	if site.gateways, err = proxyAddresses(ctx, site.agents); err != nil {
		return err
	}
	fmt.Fprintf(out, "seed %d, load average %s\n\n", o.seed, loadAverage())
	if err := site.measureBadReleases(ctx, out); err != nil {
		return err
	}
	if err := site.measureGoodReleases(ctx, out); err != nil {
		return err
	}
	if late := site.late.at(0.99); late > maxLateness {
		return fmt.Errorf("requests were sent %s late, so these results are invalid: use an idle machine", short(late))
	}
	return nil
}

func (s *deploySite) recordLateness(late time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.late = append(s.late, late)
}

func (s *deploySite) measureBadReleases(ctx context.Context, out io.Writer) error {
	columns := len(trialColumns)
	results, err := measureEach(len(badReleases)*columns, func(i int) (badDeploy, error) {
		return s.deployBadRelease(ctx, fmt.Sprint("bad-", i), badReleases[i/columns], trialColumns[i%columns])
	})
	if err != nil {
		return err
	}
	fmt.Fprint(out, "| lost requests (hosts that keep the release) | of | `--trial 0` | default |\n|---|--:|--:|--:|\n")
	for row, r := range badReleases {
		fmt.Fprintf(out, "| %s | %d |", r.name, r.requestsIn(deployTime))
		for _, result := range results[row*columns : (row+1)*columns] {
			fmt.Fprintf(out, " %d (%d) |", result.lost, result.hosts)
		}
		fmt.Fprintln(out)
	}
	return nil
}

func (s *deploySite) measureGoodReleases(ctx context.Context, out io.Writer) error {
	results, err := measureEach(goodDeploys*len(goodReleases), func(i int) ([]error, error) {
		return s.deployGoodRelease(ctx, fmt.Sprint("good-", i), goodReleases[i/goodDeploys], s.seed+uint64(i))
	})
	if err != nil {
		return err
	}
	for row, r := range goodReleases {
		withdrawn := slices.Concat(results[row*goodDeploys : (row+1)*goodDeploys]...)
		fmt.Fprintf(out, "| good starts with %s that are withdrawn | %d | | %d |\n", r.name, goodDeploys*deployHosts, len(withdrawn))
	}
	for _, why := range slices.Concat(results...) {
		fmt.Fprintf(out, "\n%v", why)
	}
	return nil
}

func (t traffic) interval() time.Duration { return cmp.Or(t.pause, time.Second/deployRate) }

func (t traffic) requestsIn(d time.Duration) int { return int(d / t.interval()) }

// badDeploy is the result of a deploy that ends at the first failed start.
type badDeploy struct {
	lost  int
	hosts int // on which the release has become ready
}

func (s *deploySite) deployBadRelease(ctx context.Context, name string, bad release, flags []string) (result badDeploy, err error) {
	service := s.newService(name, bad.traffic, s.seed)
	defer service.close()
	if err := service.start(ctx, release{}); err != nil {
		return result, err
	}
	var clients sync.WaitGroup
	clients.Go(func() { result.lost = service.sendRequests(ctx, bad.requestsIn(deployTime)) })
	for host := range deployHosts {
		if err = service.restart(ctx, host, bad, flags...); err != nil {
			break
		}
		result.hosts++
	}
	clients.Wait()
	if errors.Is(err, errWithdrawn) {
		err = nil
	}
	return result, errors.Join(err, ctx.Err())
}

// deployGoodRelease returns an error for each start that fails its trial. It goes on after them, so that each host counts.
func (s *deploySite) deployGoodRelease(ctx context.Context, name string, good release, seed uint64) (withdrawn []error, err error) {
	service := s.newService(name, good.traffic, seed)
	defer service.close()
	if err := service.start(ctx, good); err != nil {
		return nil, err
	}
	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	clients.Go(func() { service.sendRequests(ctx, math.MaxInt) })
	for i := range good.longPolls {
		clients.Go(func() { service.poll(ctx, i) })
	}
	for host := range deployHosts {
		err := service.restart(ctx, host, good)
		switch {
		case errors.Is(err, errWithdrawn):
			withdrawn = append(withdrawn, err)
		case err != nil:
			return nil, err
		}
	}
	return withdrawn, nil
}

// measureEach calls measure with each index below count, and returns the results in that order.
func measureEach[T any](count int, measure func(i int) (T, error)) ([]T, error) {
	results := make([]T, count)
	errs := make([]error, count)
	var all sync.WaitGroup
	for i := range count {
		all.Go(func() { results[i], errs[i] = measure(i) })
	}
	all.Wait()
	return results, errors.Join(errs...)
}

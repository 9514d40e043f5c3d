//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"time"

	"grapevine/internal/base/sleep"
)

// docs/performance.md describes the method with these figures.
const (
	faultGateways = 3
	faultRate     = 100 // requests a second, for all gateways together
	getShare      = 0.7 // the other requests are POSTs
	healthyFor    = 6 * time.Second
	sickFor       = 40 * time.Second
	clientTimeout = 10 * time.Second
	// startInterval separates the starts of the proxies, so that their bursts at the end of a stall don't coincide.
	startInterval = 700 * time.Millisecond
	// maxLateness limits the p99 of the delay with which requests are sent. Above it, the results measure the machine.
	maxLateness = 50 * time.Millisecond
)

// faultRow has the results of a situation, in the order of faultProxies.
type faultRow struct {
	situation
	results []faultResult
}

// faultResult is what clients have seen since the fault began.
type faultResult struct {
	lostGets, lostPosts int
	late                figures // how long after its time each request was sent
	took                figures // a lost request counts as clientTimeout, so that failing doesn't look fast
}

func (f faultResult) lost() int { return f.lostGets + f.lostPosts }

// measureFaults prints what each situation costs the clients of each proxy.
func measureFaults(ctx context.Context, o options, out io.Writer) (err error) {
	if o.smoke && o.update {
		return errors.New("-update needs a whole run: leave out -smoke")
	}
	if o.agent, err = agentBinary(ctx, o); err != nil {
		return err
	}
	var report faultReport
	if report.setup, err = describeSetup(ctx, o); err != nil {
		return err
	}
	for _, situation := range situations {
		row, err := measureSituation(ctx, o, situation)
		if err != nil {
			return err
		}
		report.rows = append(report.rows, row)
		fmt.Fprintf(out, "%d of %d situations; 99 %% of the requests were sent within %s of their time\n", len(report.rows), len(situations), short(lateness(row)))
	}
	fmt.Fprint(out, "\n", report.tables())
	if late := lateness(report.rows...); late > maxLateness && !o.smoke {
		return fmt.Errorf("requests were sent %s late, so these results are invalid and no file was written: use an idle machine", short(late))
	}
	if o.update {
		return report.update("docs")
	}
	return nil
}

// lateness returns the highest p99 of any cell's delays in sending.
func lateness(rows ...faultRow) (worst time.Duration) {
	for _, row := range rows {
		for _, result := range row.results {
			worst = max(worst, result.late.at(0.99))
		}
	}
	return worst
}

// measureSituation measures all proxies in a situation at the same time, each with its own processes and instances.
// Two situations at once would be too much load for two cores.
func measureSituation(ctx context.Context, o options, situation situation) (faultRow, error) {
	var sites []*faultSite
	for _, proxy := range faultProxies {
		site := &faultSite{situation: situation, proxy: proxy}
		defer site.close()
		sites = append(sites, site)
	}
	var all sync.WaitGroup
	errs := make([]error, len(sites))
	for i, site := range sites {
		all.Go(func() { errs[i] = site.describe(site.start(ctx, o)) })
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		return faultRow{}, err
	}
	results := make([]faultResult, len(sites))
	for i, site := range sites {
		all.Go(func() {
			sleep.For(ctx, time.Duration(i)*startInterval)
			results[i] = site.play(ctx, site.service.arrivals(o))
			errs[i] = site.describe(site.checkProcesses())
		})
	}
	all.Wait()
	return faultRow{situation, results}, errors.Join(append(errs, ctx.Err())...)
}

// faultRequest carries its random values, so that all proxies get the same work.
type faultRequest struct {
	at      time.Duration // negative before the fault
	gateway int
	work    time.Duration
	luck    float64 // from 0 to 1
	isGet   bool
	jar     http.CookieJar // nil: it has no cookies
}

// arrivals returns a Poisson process that depends only on the options.
func (s serviceShape) arrivals(o options) (all []faultRequest) {
	random := rand.New(rand.NewPCG(o.seed, 1))
	at, end := -healthyFor, sickFor
	if o.smoke {
		at, end = at/10, end/10
	}
	for at < end {
		work := float64(s.work) * math.Exp(s.sigma*random.NormFloat64()-s.sigma*s.sigma/2)
		all = append(all, faultRequest{at, random.IntN(faultGateways), time.Duration(work), random.Float64(), random.Float64() < getShare, nil})
		at += time.Duration(random.ExpFloat64() / faultRate * float64(time.Second))
	}
	return all
}

// play sends each request at its time, whether or not the earlier ones have ended.
func (s *faultSite) play(ctx context.Context, arrivals []faultRequest) (result faultResult) {
	var requests sync.WaitGroup
	var mu sync.Mutex // guards result
	fault := time.Now().Add(-arrivals[0].at)
	for _, a := range arrivals {
		due := fault.Add(a.at)
		if !sleep.For(ctx, time.Until(due)) {
			break
		}
		requests.Go(func() {
			late := time.Since(due)
			served := s.send(ctx, a)
			took := time.Since(due)
			if a.at < 0 || a.luck < s.hopeless {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			result.late = append(result.late, late)
			if !served || took > clientTimeout {
				result.lose(a)
				took = clientTimeout
			}
			result.took = append(result.took, took)
		})
	}
	requests.Wait()
	return result
}

func (f *faultResult) lose(a faultRequest) {
	if a.isGet {
		f.lostGets++
	} else {
		f.lostPosts++
	}
}

// send reports whether a request was served. A proxy may repeat a GET, but no POST that an instance has received.
func (s *faultSite) send(ctx context.Context, a faultRequest) bool {
	return a.send(ctx, "http://"+s.gateways[a.gateway]+"/work")
}

// send reports whether the response has the status 200, and is complete within clientTimeout.
func (a faultRequest) send(ctx context.Context, url string) bool {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	method, body := http.MethodPost, "an order"
	if a.isGet {
		method, body = http.MethodGet, ""
	}
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return false
	}
	request.Header.Set(jobHeader, fmt.Sprintf("%d %d %f", a.at, a.work, a.luck))
	response, err := (&http.Client{Transport: slowClient.Transport, Jar: a.jar}).Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return err == nil && response.StatusCode == http.StatusOK
}

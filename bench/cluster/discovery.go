//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/internal/testing/kubetest"
)

const (
	podsOfService = 10
	podPort       = 8080
	// clustersInTxn keeps a transaction within its limit of operations.
	clustersInTxn = 50
	// settleTime lets the agents finish their work before their memory is read.
	settleTime = 10 * time.Second
)

// measureDiscovery measures the memory for many discovered services, and then the time to serve a change of one. It must
// run in kubetest's network namespace.
func measureDiscovery(ctx context.Context, t *testing.T, o options, out io.Writer) error {
	server := kubetest.Start(t)
	t.Setenv("KUBECONFIG", server.Kubeconfig)
	if err := createServices(server, o.services); err != nil {
		return err
	}
	processes, err := startProcesses(ctx, o)
	if err != nil {
		return err
	}
	defer stopAll(processes)
	fmt.Fprintf(out, "%d processes, %d services with %d endpoints; load average %s\n", o.processes, o.services, o.services*podsOfService, loadAverage())
	if err := measureMemory(ctx, o, processes, out); err != nil {
		return err
	}
	return measureChanges(ctx, t, o, server, processes, out)
}

// createServices creates endpoints that get no requests, in the range for benchmarks of RFC 2544.
func createServices(server *kubetest.Server, services int) error {
	return inParallel(services, func(s int) error {
		slice := kubetest.EndpointSlice{Service: fmt.Sprint("service-", s), Ports: []kubetest.Port{{Name: "http", Port: podPort}}}
		for n := s * podsOfService; n < (s+1)*podsOfService; n++ {
			slice.Endpoints = append(slice.Endpoints, kubetest.Endpoint{
				Address: fmt.Sprintf("198.%d.%d.%d", 18+n>>16, n>>8&255, n&255), Pod: fmt.Sprintf("%s-5d8f7b6c94-%05d", slice.Service, n), Zone: fmt.Sprint("eu-west-1-", n%3),
			})
		}
		return server.PutEndpointSlice(slice)
	})
}

// inParallel calls do with each number below n.
func inParallel(n int, do func(int) error) error {
	const workers = 8
	failures := make([]error, workers)
	var working sync.WaitGroup
	for w := range workers {
		working.Go(func() {
			for i := w; i < n && failures[w] == nil; i += workers {
				failures[w] = do(i)
			}
		})
	}
	working.Wait()
	return errors.Join(failures...)
}

// discover writes a cluster and a route for each service.
func (p *process) discover(ctx context.Context, services ...string) error {
	var ops []string
	for _, s := range services {
		ops = append(ops, fmt.Sprintf(`{"put":{"key":"gateway/clusters/%s","value":{"discover":{"kubernetes":{"service":%[1]q}}}}}`, s),
			fmt.Sprintf(`{"put":{"key":"gateway/routes/%s","value":{"path":"/%[1]s","cluster":%[1]q}}}`, s))
	}
	return p.call(ctx, http.MethodPost, "/v1/txn?timeout=60s&wait=all", `{"then":[`+strings.Join(ops, ",")+`]}`, nil)
}

func measureMemory(ctx context.Context, o options, processes []*process, out io.Writer) error {
	sleep.For(ctx, settleTime)
	var before []int
	for _, p := range processes {
		before = append(before, p.memory("VmRSS"))
	}
	var services []string
	for s := range o.services {
		services = append(services, fmt.Sprint("service-", s))
	}
	for some := range slices.Chunk(services, clustersInTxn) {
		if err := processes[0].discover(ctx, some...); err != nil {
			return err
		}
	}
	for _, p := range processes {
		for _, s := range services { // one at a time, because a list of all would need memory itself
			err := await(ctx, p.name+" serves "+s, func() bool {
				var cluster struct{ Destinations []struct{} }
				return p.call(ctx, http.MethodGet, "/v1/clusters/"+s, "", &cluster) == nil && len(cluster.Destinations) == podsOfService
			})
			if err != nil {
				return err
			}
		}
	}
	sleep.For(ctx, settleTime)
	for i, p := range processes {
		fmt.Fprintf(out, "  %s: %d MiB resident before, %d MiB more now, %d MiB more at the peak\n", p.name, before[i], p.memory("VmRSS")-before[i], p.memory("VmHWM")-before[i])
	}
	return ctx.Err()
}

// memory returns a field of /proc/PID/status in MiB, or 0 if the process has ended.
func (p *process) memory(field string) (size int) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.cmd.Process.Pid))
	_, rest, _ := strings.Cut(string(status), field+":")
	_, _ = fmt.Sscan(rest, &size)
	return size >> 10
}

// measureChanges moves a service between two pods, and sends requests to each node until the new pod responds.
func measureChanges(ctx context.Context, t *testing.T, o options, server *kubetest.Server, processes []*process, out io.Writer) error {
	pods := []string{"192.0.2.1", "192.0.2.2"}
	for _, pod := range pods {
		listener, err := net.Listen("tcp", fmt.Sprint(pod, ":", podPort))
		if err != nil {
			return err
		}
		backend := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, pod) })}
		go backend.Serve(listener)
		t.Cleanup(func() { backend.Close() })
	}
	var urls []string
	for _, p := range processes {
		var s struct{ Listeners struct{ HTTP string } }
		if err := p.call(ctx, http.MethodGet, "/v1/status", "", &s); err != nil {
			return err
		}
		urls = append(urls, "http://"+s.Listeners.HTTP+"/moving")
	}
	if err := processes[0].discover(ctx, "moving"); err != nil {
		return err
	}
	var written, served figures
	for i := range o.changes + 1 {
		pod, began := pods[i%2], time.Now()
		server.SetEndpointSlice(kubetest.EndpointSlice{Service: "moving", Ports: []kubetest.Port{{Name: "http", Port: podPort}}, Endpoints: []kubetest.Endpoint{{Address: pod}}})
		took := time.Since(began)
		for _, url := range urls {
			if err := awaitBody(ctx, url, pod); err != nil {
				return err
			}
		}
		if i > 0 { // the first change includes the start of the watch
			written, served = append(written, took), append(served, time.Since(began))
		}
		sleep.For(ctx, o.pause)
	}
	written.print(out, "write of the EndpointSlice")
	served.print(out, "from its beginning until all nodes serve it")
	return nil
}

func awaitBody(ctx context.Context, url, want string) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	for err == nil {
		var response *http.Response
		if response, err = http.DefaultClient.Do(request); err != nil {
			break
		}
		body, _ := io.ReadAll(response.Body) // an incomplete body is not the wanted one
		if response.Body.Close(); string(body) == want {
			return nil
		}
		sleep.For(ctx, 500*time.Microsecond)
	}
	return fmt.Errorf("waiting for a response of %s: %w", want, err)
}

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
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/internal/testing/kubetest"
)

const (
	gatewayAPI     = "/apis/gateway.networking.k8s.io/v1"
	httpRoutes     = gatewayAPI + "/namespaces/default/httproutes"
	gatewayAddress = "192.0.2.200"
	backends       = 100 // Services, which the routes share
	// growth is the ratio of the routes in the measurement of memory to the routes in the other measurements.
	growth = 5
	// A peer gets newRoutes routes, or as many as it serves in samplingTime.
	newRoutes    = 50
	samplingTime = 8 * time.Second
	loadClients  = 4
)

// controller is an implementation of Gateway API.
type controller struct {
	name, controllerName string
	start                func(ctx context.Context, o options, run int) (*process, error)
}

var controllers = []controller{
	{"grapevine", "grapevine.example/gateway", func(ctx context.Context, o options, run int) (*process, error) {
		return startProcess(ctx, o, o.agent, run, "--kubernetes-controller", "--kubernetes-addresses", gatewayAddress+"/32")
	}},
	{"traefik", "traefik.io/gateway-controller", func(_ context.Context, o options, run int) (*process, error) {
		return launch(o, fmt.Sprint("traefik-", run), "traefik", "--global.checkNewVersion=false", "--providers.kubernetesGateway",
			"--entryPoints.web.address="+gatewayAddress+":80")
	}},
}

// routeBench has one Gateway, whose class belongs to one controller after the other. Creating the routes for each of them
// would take most of the time.
type routeBench struct {
	options
	server  *kubetest.Server
	client  *http.Client // of the Gateway
	out     io.Writer
	created int             // routes
	status  json.RawMessage // of the first route
	runs    int             // of controllers
}

type object = map[string]any

// measureRoutes compares implementations of Gateway API. It must run in kubetest's network namespace.
func measureRoutes(ctx context.Context, t *testing.T, o options, out io.Writer) (err error) {
	if o.agent, err = agentBinary(ctx, o); err != nil {
		return err
	}
	began := time.Now()
	b := &routeBench{options: o, server: kubetest.Start(t), out: out, client: &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{
		MaxIdleConnsPerHost: loadClients,
	}}}
	t.Setenv("KUBECONFIG", b.server.Kubeconfig)
	if err := b.prepare(t); err != nil {
		return err
	}
	for _, phase := range []struct {
		routes  int
		measure func(context.Context, *process) error
	}{{1, b.readStatus}, {o.routes, b.measureUpdates}, {o.routes * growth, b.measureSize}} {
		if err := b.growTo(phase.routes); err != nil {
			return err
		}
		for _, c := range controllers {
			if !strings.Contains(o.peers, c.name) {
				continue
			}
			fmt.Fprintf(out, "%v: %s; routes %d, Services %d, load average %s\n", time.Since(began).Round(time.Second), c.name, b.created, backends, loadAverage())
			if err := b.with(ctx, c, phase.measure); err != nil {
				fmt.Fprintf(out, "  not measured further: %v\n", err)
			}
		}
	}
	fmt.Fprintf(out, "%v in all; load average %s\n", time.Since(began).Round(time.Second), loadAverage())
	return ctx.Err()
}

// prepare creates the Gateway and the Services. Their backend responds with the header that a route sets.
func (b *routeBench) prepare(t *testing.T) error {
	const pod = "192.0.2.1"
	listener, err := net.Listen("tcp", fmt.Sprint(pod, ":", podPort))
	if err != nil {
		return err
	}
	backend := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Header.Get("X-Version")) })}
	go backend.Serve(listener)
	t.Cleanup(func() { backend.Close() })
	b.server.Kubectl("", "create", "-f", b.crds)
	b.server.Kubectl("", "wait", "--for=condition=Established", "crd", "--all")
	b.server.Apply(`{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: bench},
  spec: {gatewayClassName: bench, listeners: [{name: http, port: 80, protocol: HTTP}]}}`)
	return inParallel(backends, func(i int) error {
		name, ports := fmt.Sprint("service-", i), []kubetest.Port{{Name: "http", Port: podPort}}
		_, _, err := b.server.Request("POST", "/api/v1/namespaces/default/services", object{"metadata": object{"name": name}, "spec": object{"ports": ports}})
		return errors.Join(err, b.server.PutEndpointSlice(kubetest.EndpointSlice{Service: name, Ports: ports, Endpoints: []kubetest.Endpoint{{Address: pod}}}))
	})
}

// rules returns the rules of a route, whose backend and header depend on version.
func rules(version int) []object {
	return []object{{
		"backendRefs": []object{{"name": fmt.Sprint("service-", version%backends), "port": podPort}},
		"filters":     []object{{"type": "RequestHeaderModifier", "requestHeaderModifier": object{"set": []object{{"name": "X-Version", "value": fmt.Sprint(version)}}}}},
	}}
}

func (b *routeBench) create(name string, version int) error {
	_, _, err := b.server.Request("POST", httpRoutes, object{
		"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": object{"name": name},
		"spec": object{"parentRefs": []object{{"name": "bench"}}, "hostnames": []string{name + ".example.com"}, "rules": rules(version)},
	})
	return err
}

// growTo creates routes with the status that the controllers gave the first one, as if they had run all the time.
// Traefik writes five statuses a second, and serves nothing until it has written all.
func (b *routeBench) growTo(routes int) error {
	first := b.created
	b.created = routes
	return inParallel(routes-first, func(i int) error {
		name := fmt.Sprint("route-", first+i)
		err := b.create(name, i)
		if err == nil && b.status != nil {
			_, _, err = b.server.Request("PATCH", httpRoutes+"/"+name+"/status", object{"status": b.status})
		}
		return err
	})
}

func (b *routeBench) readStatus(context.Context, *process) error {
	var route struct{ Status json.RawMessage }
	_, response, err := b.server.Request("GET", httpRoutes+"/route-0", nil)
	if err == nil {
		err = json.Unmarshal(response, &route)
	}
	b.status = route.Status
	return err
}

// request returns the version of a route that is being served. It uses POST, which net/http doesn't retry.
func (b *routeBench) request(route string) (version string, err error) {
	request, err := http.NewRequest(http.MethodPost, "http://"+gatewayAddress, nil)
	if err != nil {
		return "", err
	}
	request.Host = route + ".example.com"
	response, err := b.client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		err = errors.New(response.Status)
	}
	return string(body), err
}

// awaitRoute waits until a route is served, in the given version unless that is empty.
func (b *routeBench) awaitRoute(ctx context.Context, route, want string) error {
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	for began := time.Now(); ; {
		version, err := b.request(route)
		if err == nil && (want == "" || version == want) {
			return nil
		}
		// The pause grows, so that a slow controller isn't kept busy. It adds at most 1 ms or 2% to a time.
		if !sleep.For(ctx, max(time.Millisecond, time.Since(began)/50)) {
			return fmt.Errorf("%s is not served within %v: got version %q, error %v", route, b.timeout, version, err)
		}
	}
}

// with starts a controller, and measures it when it serves all routes and has written their statuses.
func (b *routeBench) with(ctx context.Context, c controller, measure func(context.Context, *process) error) error {
	b.server.Kubectl("", "delete", "--ignore-not-found", "gatewayclass", "bench")
	b.server.Apply(`{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: bench}, spec: {controllerName: ` + c.controllerName + `}}`)
	b.runs++
	began := time.Now()
	starting, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	p, err := c.start(starting, b.options, b.runs)
	if p != nil {
		defer p.kill()
		defer b.client.CloseIdleConnections()
	}
	if err != nil {
		return err
	}
	for i := range b.created {
		if err := b.awaitRoute(starting, fmt.Sprint("route-", i), ""); err != nil {
			return fmt.Errorf("%w; %d MiB resident by then", err, p.memory("VmRSS"))
		}
	}
	fmt.Fprintf(b.out, "  all routes have responded %v after the start\n", time.Since(began).Round(100*time.Millisecond))
	if !b.awaitQuiet(starting) {
		fmt.Fprintf(b.out, "  still writing statuses %v after the start\n", b.timeout)
	}
	return measure(ctx, p)
}

// awaitQuiet reports whether a second without a write to the API server comes before ctx is done.
func (b *routeBench) awaitQuiet(ctx context.Context) bool {
	for last := ""; ; {
		var list struct {
			Metadata struct{ ResourceVersion string }
		}
		_, response, err := b.server.Request("GET", httpRoutes+"?limit=1", nil)
		if err == nil && json.Unmarshal(response, &list) == nil && list.Metadata.ResourceVersion == last {
			return true
		}
		if last = list.Metadata.ResourceVersion; !sleep.For(ctx, time.Second) {
			return false
		}
	}
}

func (b *routeBench) measureSize(_ context.Context, p *process) error {
	fmt.Fprintf(b.out, "  %d MiB resident, %d MiB at the peak\n", p.memory("VmRSS"), p.memory("VmHWM"))
	return nil
}

func (b *routeBench) measureUpdates(ctx context.Context, _ *process) error {
	var written, served figures
	for sampling := time.Now(); len(served) < newRoutes && time.Since(sampling) < samplingTime; sleep.For(ctx, b.pause) {
		name, began := fmt.Sprint("new-", len(served)), time.Now()
		if err := b.create(name, 0); err != nil {
			return err
		}
		defer b.server.Request("DELETE", httpRoutes+"/"+name, nil) // so that the next controller begins with the same routes
		written = append(written, time.Since(began))
		if err := b.awaitRoute(ctx, name, ""); err != nil {
			return err
		}
		served = append(served, time.Since(began))
	}
	written.print(b.out, "creation of an HTTPRoute")
	served.print(b.out, "from its beginning until the first response")
	return b.changeUnderLoad(ctx, "new-0")
}

// changeUnderLoad changes a route as fast as the API server permits, and counts the failures of requests to it. A
// controller may combine changes, so it also counts the versions that responded.
func (b *routeBench) changeUnderLoad(ctx context.Context, route string) (err error) {
	var (
		mu           sync.Mutex // guards the variables below
		sent, failed int
		failure      error // the first
		versions     = map[string]bool{}
	)
	var clients sync.WaitGroup
	loading, stop := context.WithCancel(ctx)
	for range loadClients {
		clients.Go(func() {
			for sleep.For(loading, 2*time.Millisecond) {
				version, err := b.request(route)
				mu.Lock()
				sent++
				if failure = cmp.Or(failure, err); err != nil {
					failed++
				} else {
					versions[version] = true
				}
				mu.Unlock()
			}
		})
	}
	began := time.Now()
	for version := 1; version <= b.changes && err == nil; version++ {
		_, _, err = b.server.Request("PATCH", httpRoutes+"/"+route, object{"spec": object{"rules": rules(version)}})
		err = cmp.Or(err, ctx.Err())
	}
	if err == nil {
		err = b.awaitRoute(ctx, route, fmt.Sprint(b.changes))
	}
	stop()
	clients.Wait()
	fmt.Fprintf(b.out, "  %d changes of a route in %v: %d of %d requests failed; %d versions responded\n",
		b.changes, time.Since(began).Round(100*time.Millisecond), failed, sent, len(versions))
	if failure != nil {
		fmt.Fprintf(b.out, "  the first failure: %v\n", failure)
	}
	return err
}

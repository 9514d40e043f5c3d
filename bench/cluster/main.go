//go:build linux

// Cluster measures how long a change takes to be served everywhere.
//
//	go run ./bench/cluster                      both measurements
//	go run ./bench/cluster -processes 0         only the measurement with many nodes
//	go run ./bench/cluster -nodes 0             only the measurement with processes
//	go run ./bench/cluster -services 5000       only the measurement of services in Kubernetes
//	go run ./bench/cluster -queue 2m            only the measurement of a shared queue, beside HAProxy
//	make bench-faults                           only the requests that a sick instance costs, beside other proxies
//	make bench-deploy                           only the requests that a bad release costs, with and without a trial
//	make bench-fleet                            only the costs of a node among many real ones
//	make bench-upgrade                          only what clients notice of an upgrade, beside nginx
//	make bench-kubernetes                       only the measurement of HTTPRoutes, beside Traefik
//
// The first measurement uses three agent processes with their own data directories. It writes through the API of the
// leader and of another node, and waits until all nodes serve the change. The second one runs many nodes in this
// process, connected by loopback sockets with TLS, and measures the time from a write's acknowledgement until the
// last node serves it. For comparison, each measurement also sends the same payload back and forth over a TCP
// connection, which shows how busy the host is.
//
// With -services, agent processes discover that many services in a real Kubernetes API server, which `make servers`
// installs. It measures their memory, and then the time until all of them serve a changed EndpointSlice.
//
// With -routes, an agent and Traefik serve that many HTTPRoutes, one after the other and with default settings. It measures
// the time until a new route is served, and failed requests while a route changes. Then each starts again with five times
// as many routes, for the measurement of memory. The routes already have their statuses at a start, as after a restart.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/testing/kubetest"
)

type options struct {
	processes, writes  int
	nodes, changes     int
	services, routes   int
	fleet              int
	crds, peers, parts string
	timeout, queue     time.Duration
	pause              time.Duration
	payload            int
	seed               uint64
	disk, faults       bool
	smoke, update      bool
	upgrade, deploy    bool
	agent              string
	dir                string
	profile, log       string
	logger             *slog.Logger
}

func main() {
	o, err := parse(os.Args[1:])
	if err == nil && (o.services > 0 || o.routes > 0) {
		_ = flag.CommandLine.Parse(nil) // so that package testing ignores our flags
		kubetest.Main(func(t *testing.T) {
			if err := measure(t, o, os.Stdout); err != nil {
				t.Fatal(err)
			}
		})
	}
	if err == nil && o.fleet != 0 {
		err = enterFleetNetwork()
	}
	if err == nil {
		err = measure(nil, o, os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "cluster:", err)
		os.Exit(1)
	}
}

// measure needs t only with o.services or o.routes.
func measure(t *testing.T, o options, out io.Writer) error {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	dir, err := os.MkdirTemp(o.dir, "bench-cluster")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	o.dir = dir
	o.logger = slog.New(slog.DiscardHandler)
	if o.log != "" {
		file, err := os.Create(o.log)
		if err != nil {
			return err
		}
		defer file.Close()
		o.logger = slog.New(slog.NewTextHandler(file, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	if o.services > 0 {
		return measureDiscovery(ctx, t, o, out)
	}
	if o.faults {
		return measureFaults(ctx, o, out)
	}
	if o.deploy {
		return measureDeploys(ctx, o, out)
	}
	if o.fleet != 0 {
		return measureFleet(ctx, o, out)
	}
	if o.upgrade {
		return measureUpgrades(ctx, o, out)
	}
	if o.queue > 0 {
		return measureQueue(ctx, o, out)
	}
	if o.routes > 0 {
		return measureRoutes(ctx, t, o, out)
	}
	fmt.Fprintf(out, "seed %d, payload %d bytes, load average %s\n", o.seed, o.payload, loadAverage())
	if o.processes > 0 {
		if err := measureProcesses(ctx, o, out); err != nil {
			return fmt.Errorf("processes: %w", err)
		}
	}
	if o.nodes > 0 {
		if err := measureNodes(ctx, o, out); err != nil {
			return fmt.Errorf("nodes: %w", err)
		}
	}
	fmt.Fprintf(out, "load average %s\n", loadAverage())
	return nil
}

func parse(args []string) (o options, err error) {
	flags := flag.NewFlagSet("cluster", flag.ContinueOnError)
	flags.IntVar(&o.processes, "processes", 3, "number of agent processes in the first measurement; 0 skips it")
	flags.IntVar(&o.writes, "writes", 200, "number of writes of each kind")
	flags.IntVar(&o.nodes, "nodes", 100, "number of nodes in the second measurement; 0 skips it")
	flags.IntVar(&o.services, "services", 0, "measure only discovery, with this many services of ten endpoints, up to 8,000")
	flags.IntVar(&o.routes, "routes", 0, "measure only Gateway API, with this many HTTPRoutes")
	flags.IntVar(&o.fleet, "fleet", 0, "measure only the costs of a cluster that grows to this many agent processes")
	flags.StringVar(&o.parts, "parts", "idle limit deploy together", "with -fleet: the parts to measure; there are also growth and instances")
	flags.DurationVar(&o.queue, "queue", 0, "measure only a queue with scope cluster, with load for this time; haproxy must be in PATH")
	flags.BoolVar(&o.faults, "faults", false, "measure only the requests that a sick instance costs; the programs of .ci/peers must be in PATH")
	flags.BoolVar(&o.smoke, "smoke", false, "with -faults: send requests for a tenth of the time, to see that everything runs")
	flags.BoolVar(&o.update, "update", false, "with -faults: write the results into docs/performance.md and docs/images/faults.svg")
	flags.BoolVar(&o.deploy, "deploy", false, "measure only the requests that a bad release costs in a rolling deploy")
	flags.BoolVar(&o.upgrade, "upgrade", false, "measure only what clients notice of an upgrade; nginx must be in PATH")
	flags.StringVar(&o.crds, "crds", "", "with -routes: directory with the CRDs of Gateway API")
	flags.StringVar(&o.peers, "peers", "grapevine,traefik", "with -routes: the implementations to measure")
	flags.DurationVar(&o.timeout, "patience", 30*time.Second, "with -routes: time limit for serving the routes after a start or a change")
	flags.IntVar(&o.changes, "changes", 300, "changes")
	flags.DurationVar(&o.pause, "pause", 100*time.Millisecond, "pause between two changes, or writes of an agent")
	flags.IntVar(&o.payload, "payload", 300, "approximate size of a value in bytes")
	flags.Uint64Var(&o.seed, "seed", 1, "seed for random values")
	flags.BoolVar(&o.disk, "disk", false, "store the data of the second measurement's nodes on disk")
	flags.StringVar(&o.agent, "agent", "", "path of the agent binary; empty: build it")
	flags.StringVar(&o.dir, "dir", "", "parent of the data directories; empty: the system's temporary directory")
	flags.StringVar(&o.profile, "profile", "", "write a CPU profile of the second measurement to this file")
	flags.StringVar(&o.log, "log", "", "write the log of the nodes of the second measurement to this file")
	return o, flags.Parse(args)
}

// route returns a route of about the payload's size. Each call returns a different one.
func (o options) route(random *rand.Rand, i int) string {
	body := fmt.Sprintf("%d-%016x", i, random.Uint64())
	body += strings.Repeat("x", max(0, o.payload-len(body)))
	return fmt.Sprintf(`{"path":"/bench","respond":{"status":200,"body":%q}}`, body)
}

func loadAverage() string {
	data, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return "unknown"
	}
	return strings.Join(strings.Fields(string(data))[:3], " ")
}

//go:build linux

// Bench compares this gateway with nginx, HAProxy, Traefik, Caddy and Varnish. All of them do the same work, in turns, on the same
// two CPUs.
//
//	make bench-peers                            run everything; make help lists the variables
//	go run ./bench -work ^backend/              run only the works with HTTPS and HTTP/2 backends
//	go run ./bench -before old/agent            also compare with another build
//	go run ./bench -smoke -sweeps 1             test that the benchmark works, even on a busy machine
//	go run ./bench -update                      also write the figures of docs/performance.md and README.md
//	go run ./bench -from bench/results/X/runs.jsonl -update    write the tables and the chart of an earlier run
//
// docs/performance.md explains the figures.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"grapevine/bench/internal/wire"
)

func main() {
	if err := bench(os.Args[1:], os.Stdout, os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// bench runs the benchmark, or one of its helper processes: backend, relay, service or load client.
func bench(args []string, stdout, stderr io.Writer) error {
	if len(args) > 0 {
		switch args[0] {
		case "backend", "relay", "load", "service":
			return helper(args[0], args[len(args)-1], os.Stdin, stdout)
		}
	}
	o, err := parseOptions(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return nil
	} else if err != nil {
		return err
	}
	if o.from != "" {
		found, err := readRun(o.from)
		if err != nil {
			return err
		}
		return show(found, o, stdout)
	}
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	found, err := measureAll(ctx, o, stderr)
	o.update = o.update && err == nil // an incomplete run is printed, but does not update the page
	if len(found.rows) > 0 {
		err = errors.Join(err, show(found, o, stdout))
	}
	if o.noLosses {
		err = errors.Join(err, found.losses())
	}
	return err
}

// helper runs a program of package wire. It does not check the arguments, because only this program passes them. The load
// client prints a line when it is warm, and starts the measurement when it reads a line.
func helper(what, arg string, stdin io.Reader, stdout io.Writer) error {
	port, _ := strconv.Atoi(arg)
	switch what {
	case "backend":
		return wire.Backend(port)
	case "service":
		return runService(port)
	case "relay":
		var upstream, workers int
		if _, err := fmt.Sscan(arg, &port, &upstream, &workers); err != nil {
			return err
		}
		return wire.Relay(port, upstream, workers)
	}
	var load wire.Load
	if err := json.Unmarshal([]byte(arg), &load); err != nil {
		return err
	}
	var stop atomic.Bool
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	go func() {
		<-signals
		stop.Store(true)
	}()
	load.Warm = func() error {
		_, err := fmt.Fprintln(stdout, `"warm"`)
		return errors.Join(err, readLine(stdin))
	}
	result, err := load.Run(&stop)
	if err != nil {
		return err
	}
	return json.NewEncoder(stdout).Encode(result)
}

func readLine(in io.Reader) error {
	_, err := bufio.NewReader(in).ReadString('\n')
	return err
}

type options struct {
	agent    string
	before   string
	smoke    bool
	noLosses bool
	sweeps   int
	duration time.Duration
	peers    string
	work     string
	results  string
	from     string
	update   bool
	page     string
	command  string
}

func parseOptions(args []string, stderr io.Writer) (options, error) {
	o := options{command: command(args)}
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&o.agent, "agent", "bin/agent", "measure the gateway in `file`")
	flags.StringVar(&o.before, "before", "", "also measure the gateway in `file`, as the peer \"before\"")
	flags.BoolVar(&o.noLosses, "no-losses", false, "fail if a row needs over 3 % more CPU time than with -before, beyond its interval")
	flags.BoolVar(&o.smoke, "smoke", false, "run even on a busy machine; the report says that it is no measurement")
	flags.IntVar(&o.sweeps, "sweeps", 16, "repeat the headline rows `n` times, and the others half as often; a confidence interval needs 6")
	flags.DurationVar(&o.duration, "duration", 400*time.Millisecond, "load each peer for `this long` at a time")
	flags.StringVar(&o.peers, "peers", "", "measure only these, `name,name`")
	flags.StringVar(&o.work, "work", "", "run only the measurements whose name matches a regular `expression`")
	flags.StringVar(&o.results, "results", "bench/results", "store the raw results below `folder`")
	flags.StringVar(&o.from, "from", "", "don't measure; create the tables from the raw results in `file`")
	flags.BoolVar(&o.update, "update", false, "replace the tables in the file of -page, its chart, and the figures in the README of the folder above")
	flags.StringVar(&o.page, "page", "docs/performance.md", "`file` that -update changes")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	switch {
	case flags.NArg() > 0:
		return o, fmt.Errorf("unknown argument %q", flags.Arg(0))
	case o.sweeps < 1:
		return o, fmt.Errorf("-sweeps %d: at least 1", o.sweeps)
	case o.duration <= 0:
		return o, fmt.Errorf("-duration %v: more than 0", o.duration)
	case o.smoke && o.update:
		return o, errors.New("-smoke with -update: a smoke test is no measurement")
	case o.update && (o.work != "" || o.peers != "" || o.before != ""):
		return o, errors.New("-update with -work, -peers or -before: the page shows one whole run of one build")
	}
	return o, nil
}

// command returns the command line that repeats the run.
func command(args []string) string {
	words := []string{"go run ./bench"}
	for _, arg := range args {
		if strings.ContainsAny(arg, " |$()*?^[]") {
			arg = "'" + arg + "'"
		}
		words = append(words, arg)
	}
	return strings.Join(words, " ")
}

func measureAll(ctx context.Context, o options, progress io.Writer) (run, error) {
	p, err := newPlan(o, progress)
	if err != nil {
		return run{}, err
	}
	defer os.RemoveAll(p.dir)
	if !o.smoke {
		if err := p.checkMachine(ctx); err != nil {
			return run{}, err
		}
	}
	folder := filepath.Join(o.results, p.run.Start.Format("20060102T150405"))
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return run{}, err
	}
	file, err := os.Create(filepath.Join(folder, "runs.jsonl"))
	if err != nil {
		return run{}, err
	}
	defer file.Close()
	p.results = json.NewEncoder(file)
	fmt.Fprintf(progress, "raw results: %s\n", file.Name())
	err = p.measure(ctx)
	p.run.End = time.Now()
	return p.run, errors.Join(err, p.results.Encode(p.run))
}

func newPlan(o options, progress io.Writer) (*plan, error) {
	works := allWork
	if o.noLosses {
		works = slices.Concat(allWork, countedWork)
	}
	chosen, err := chosenWork(works, o.work)
	if err != nil {
		return nil, err
	}
	if _, err := exec.LookPath("taskset"); err != nil {
		return nil, fmt.Errorf("%w: install it with apt-get install util-linux", err)
	}
	cpus, err := allowedCPUs()
	if err != nil {
		return nil, err
	}
	if len(cpus) < 2 {
		return nil, fmt.Errorf("%d CPUs: the benchmark needs one for the proxy and another one for the load", len(cpus))
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	if err := raiseFileLimit(); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "bench")
	if err != nil {
		return nil, err
	}
	p := &plan{
		work: chosen, noLosses: o.noLosses, sweeps: o.sweeps, duration: o.duration, dir: dir, self: self, progress: progress, cert: filepath.Join(dir, "cert.pem"),
		load: strconv.Itoa(cpus[0]), proxies: strconv.Itoa(cpus[1]),
		run: run{Start: time.Now(), Command: o.command, Sweeps: o.sweeps, Each: o.duration, CPUs: len(cpus), Go: runtime.Version(), Model: cpuModel(), Smoke: o.smoke},
	}
	p.run.Instructions, p.run.Added = map[string]float64{}, map[string]float64{}
	if err := errors.Join(p.choosePeers(o), writeCert(p.cert)); err != nil {
		os.RemoveAll(dir)
		return nil, err
	}
	return p, nil
}

// choosePeers finds the programs. Missing ones are reported and skipped.
func (p *plan) choosePeers(o options) error {
	agent := filepath.Join(p.dir, "agent")
	if err := copyProgram(agent, o.agent); err != nil {
		return err
	}
	before := ""
	if o.before != "" {
		before = filepath.Join(p.dir, "before")
		if err := copyProgram(before, o.before); err != nil {
			return err
		}
	}
	var names []string
	wanted := slices.DeleteFunc(strings.Split(o.peers, ","), func(name string) bool { return name == "" })
	for _, which := range allPeers(agent, before) {
		names = append(names, which.name)
		if o.peers != "" && !slices.Contains(wanted, which.name) && which.name != beforeName {
			continue
		}
		facts := peerFacts{Name: which.name, Product: which.product}
		var err error
		if which.file, err = lookPath(which.file); err == nil {
			facts.Version, err = which.versionText()
		}
		if err == nil {
			facts.SHA256, err = sum(which.file)
		}
		if err != nil {
			facts.Skipped = err.Error()
			fmt.Fprintf(p.progress, "%s is not measured: %v\n", which.name, err)
		} else {
			p.peers = append(p.peers, which)
		}
		p.run.Peers = append(p.run.Peers, facts)
	}
	if unknown := slices.DeleteFunc(wanted, func(name string) bool { return slices.Contains(names, name) }); len(unknown) > 0 {
		return fmt.Errorf("-peers: there is no peer %q; the peers are: %s", unknown, strings.Join(names, ","))
	}
	return nil
}

// copyProgram copies the program, so that a build during the run does not change what is measured.
func copyProgram(to, from string) error {
	program, err := os.ReadFile(from)
	if err != nil {
		return fmt.Errorf("%w: build it with make build", err)
	}
	return os.WriteFile(to, program, 0o755)
}

// readRun reads the raw results of a run: its rows, and the last line with its facts.
func readRun(name string) (run, error) {
	file, err := os.Open(name)
	if err != nil {
		return run{}, err
	}
	defer file.Close()
	var found run
	var rows []row
	lines := json.NewDecoder(file)
	for {
		var line struct {
			row
			Start time.Time `json:"start"`
			Raw   json.RawMessage
		}
		var raw json.RawMessage
		if err := lines.Decode(&raw); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return run{}, fmt.Errorf("%s: %w", name, err)
		}
		if err := json.Unmarshal(raw, &line); err != nil {
			return run{}, fmt.Errorf("%s: %w", name, err)
		}
		switch {
		case line.Work != "":
			rows = append(rows, line.row)
		case !line.Start.IsZero():
			if err := json.Unmarshal(raw, &found); err != nil {
				return run{}, fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	if found.Start.IsZero() {
		return run{}, fmt.Errorf("%s does not end with the facts of its run", name)
	}
	found.rows = rows
	return found, nil
}

//go:build linux

// Growth measures how an agent's memory and CPU time grow with its configuration, and prints Markdown tables.
//
//	go run ./bench/growth                       all measurements
//	go run ./bench/growth -objects ''           only routes from a file
//	go run ./bench/growth -only consumers       only the rows whose name contains this
//
// Each row has its own agent process, which forwards to a backend in this process. Memory is the resident set of the
// agent, and CPU time is summed over all its threads.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

type options struct {
	routes, objects  []int
	requests, writes int
	settle, idle     time.Duration
	only             string
	agent            string
	dir, profiles    string
	backend          string // its URL
}

func main() {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := measure(ctx, os.Args[1:], os.Stdout)
	cancel()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "growth:", err)
		os.Exit(1)
	}
}

func measure(ctx context.Context, args []string, out io.Writer) error {
	o, err := parse(args)
	if err != nil {
		return err
	}
	if o.dir, err = os.MkdirTemp(o.dir, "growth"); err != nil {
		return err
	}
	defer os.RemoveAll(o.dir)
	if o.agent == "" {
		o.agent = filepath.Join(o.dir, "agent")
		if said, err := exec.CommandContext(ctx, "go", "build", "-o", o.agent, "grapevine/cli/agent").CombinedOutput(); err != nil {
			return fmt.Errorf("go build: %w: %s", err, said)
		}
	}
	listener, err := net.Listen("tcp", anyPort)
	if err != nil {
		return err
	}
	backend := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "ok") })}
	go backend.Serve(listener)
	defer backend.Close()
	o.backend = "http://" + listener.Addr().String()

	var routes, objects []row
	for _, s := range shapes {
		routes = append(routes, row{s.name, s.measure})
	}
	for _, k := range kinds {
		objects = append(objects, row{k.name, k.measure})
	}
	if err := o.table(ctx, out, routeColumns, routes, o.routes); err != nil {
		return err
	}
	if err := o.table(ctx, out, writeColumns(), []row{{"one key", measureWrites}}, o.routes); err != nil {
		return err
	}
	if err := o.table(ctx, out, destinationColumns, []row{{"a new destination", measureDestination}}, o.routes); err != nil {
		return err
	}
	if err := o.table(ctx, out, serviceColumns, serviceChanges, o.routes); err != nil {
		return err
	}
	if err := o.table(ctx, out, objectColumns, objects, o.objects); err != nil {
		return err
	}
	return o.table(ctx, out, commandColumns, commands, o.objects)
}

func parse(args []string) (o options, err error) {
	flags := flag.NewFlagSet("growth", flag.ContinueOnError)
	routes := flags.String("routes", "10000,100000", "numbers of routes; empty skips them")
	objects := flags.String("objects", "1000,10000", "numbers of certificates, consumers, tenants, policies and entries of a list; empty skips them")
	flags.StringVar(&o.only, "only", "", "measure only the rows whose name contains this")
	flags.IntVar(&o.requests, "requests", 2000, "requests for certificates, consumers and tenants, spread over all of them")
	flags.IntVar(&o.writes, "writes", 9, "writes of each kind of key")
	flags.DurationVar(&o.settle, "settle", 2*time.Second, "pause between the start and the first reading of the memory")
	flags.DurationVar(&o.idle, "idle", 5*time.Second, "how long the CPU time of an idle agent is measured; the default includes one check of certificate files")
	flags.StringVar(&o.agent, "agent", "", "path of the agent binary; empty: build it")
	flags.StringVar(&o.dir, "dir", "", "parent of the data directories; empty: the system's temporary directory")
	flags.StringVar(&o.profiles, "profiles", "", "write a heap profile at the end of each row to this directory")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	if flags.NArg() > 0 || o.requests < 1 || o.writes < 1 {
		return o, errors.New("want only flags, and at least 1 for -requests and -writes")
	}
	if o.routes, err = sizes(*routes); err != nil {
		return o, err
	}
	o.objects, err = sizes(*objects)
	return o, err
}

func sizes(list string) (all []int, err error) {
	for text := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			return nil, fmt.Errorf("size %q: want a positive number", text)
		}
		all = append(all, n)
	}
	return all, nil
}

// row is a measurement that is repeated for each size n. It returns the cells after the name and the size.
type row struct {
	name    string
	measure func(ctx context.Context, a *agent, n int) ([]string, error)
}

func (o options) table(ctx context.Context, out io.Writer, columns []string, rows []row, sizes []int) error {
	head := fmt.Sprintf("| %s |\n|---|%s\n", strings.Join(columns, " | "), strings.Repeat("--:|", len(columns)-1))
	for _, r := range rows {
		if !strings.Contains(r.name, o.only) {
			continue
		}
		for _, n := range sizes {
			cells, err := o.run(ctx, r, n)
			if err != nil {
				return fmt.Errorf("%s, %d: %w", r.name, n, err)
			}
			fmt.Fprintf(out, "%s| %s | %s | %s |\n", head, r.name, grouped(n), strings.Join(cells, " | "))
			head = ""
		}
	}
	if head == "" {
		fmt.Fprintln(out)
	}
	return nil
}

func (o options) run(ctx context.Context, r row, n int) ([]string, error) {
	dir, err := os.MkdirTemp(o.dir, "")
	if err != nil {
		return nil, err
	}
	a := &agent{options: o, home: dir}
	defer a.stop()
	cells, err := r.measure(ctx, a, n)
	if err != nil || o.profiles == "" {
		return cells, err
	}
	profile, err := a.call(ctx, http.MethodGet, "/debug/pprof/heap?gc=1", nil)
	if err != nil {
		return nil, err
	}
	return cells, os.WriteFile(filepath.Join(o.profiles, fmt.Sprintf("%s-%d.pprof", strings.ReplaceAll(r.name, " ", "-"), n)), profile, 0o644)
}

// grouped returns n with commas between thousands.
func grouped(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", grouped(n/1000), n%1000)
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.2f s", d.Seconds()) }

func millis(d time.Duration) string { return fmt.Sprintf("%.1f ms", d.Seconds()*1000) }

func mebibytes(bytes int) string { return grouped(bytes>>20) + " MiB" }

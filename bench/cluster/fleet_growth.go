//go:build linux

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
)

// docs/performance.md describes the method with these figures.
const (
	// calmPeriod includes one renewal of each node's health checks.
	calmPeriod  = time.Minute
	quotaPeriod = 15 * time.Second
	// settleFor is how long nodes go on checking the instances that others have taken over.
	settleFor = 20 * time.Second

	newInstances     = 30
	newInstanceEvery = 500 * time.Millisecond

	joinPeriod, deathPeriod = 20 * time.Second, 40 * time.Second

	// manyInstances is for each of ten nodes, which then know as many as 1,000 hosts would have.
	manyInstances = 700
	// connectCheck only opens a connection. Two cores can't make and answer the HTTP checks of that many instances.
	connectCheck = "{}"
)

// growthTable has a column for each size.
type growthTable struct {
	names []string
	cells map[string][]string
	log   io.Writer
}

func (t *growthTable) add(name, format string, args ...any) {
	if t.cells[name] == nil {
		t.names = append(t.names, name)
	}
	cell := fmt.Sprintf(format, args...)
	t.cells[name] = append(t.cells[name], cell)
	fmt.Fprintf(t.log, "%s: %s\n", name, cell)
}

func (t *growthTable) print(out io.Writer) {
	fmt.Fprintln(out)
	for i, name := range t.names {
		fmt.Fprintf(out, "| %s | %s |\n", name, strings.Join(t.cells[name], " | "))
		if i == 0 {
			fmt.Fprintf(out, "|---|%s\n", strings.Repeat("--:|", len(t.cells[name])))
		}
	}
}

func newGrowthTable() *growthTable { return &growthTable{cells: map[string][]string{}, log: os.Stderr} }

// measureGrowth adds one node at a time, and measures the same steps at several sizes.
func measureGrowth(ctx context.Context, f *fleet, out io.Writer) error {
	table := newGrowthTable()
	largest := min(f.o.fleet, checkedNodes)
	sizes := slices.DeleteFunc([]int{10, 30}, func(size int) bool { return size >= largest })
	for _, size := range append(sizes, largest) {
		table.add("the median node among", "%d", size)
		if err := f.endQuota(ctx); err != nil {
			return err
		}
		if err := f.growTo(ctx, size); err != nil {
			return fmt.Errorf("growing to %d nodes: %w", size, err)
		}
		calm, err := f.measureCalm(ctx, table)
		if err != nil {
			return err
		}
		for _, step := range []func(context.Context, *growthTable, float64) error{f.measureWrite, f.measureSickNode, f.measureNewInstance, f.measureQuota} {
			if err := step(ctx, table, calm); err != nil {
				return fmt.Errorf("%d nodes: %w", size, err)
			}
		}
	}
	table.print(out)
	return nil
}

// measureManyInstances compares ten nodes with few and with many instances. A node without a cluster shows what their checks cost.
func measureManyInstances(ctx context.Context, f *fleet, out io.Writer) error {
	const nodes, probers = 10, 2
	table := newGrowthTable()
	f.check = connectCheck
	if err := f.growTo(ctx, nodes); err != nil {
		return err
	}
	for _, each := range []int{usualInstances, manyInstances} {
		table.add("the median of ten nodes, with so many instances", "%s", thousands(nodes*each))
		if err := f.setInstances(ctx, each); err != nil {
			return err
		}
		calm, err := f.measureCalm(ctx, table)
		if err != nil {
			return err
		}
		if err := f.measureNewInstance(ctx, table, calm); err != nil {
			return err
		}
	}
	f.close()
	err := withFleet(ctx, f.o, usualWork, func(alone *fleet) error {
		alone.check = connectCheck
		for _, each := range []int{usualInstances, manyInstances} {
			if err := alone.setInstances(ctx, probers*each); err != nil {
				return err
			}
			sleep.For(ctx, settleFor)
			rate, err := alone.cpuRate(ctx, wait(settleFor))
			if err != nil {
				return err
			}
			table.add("a single node that makes as many checks, ms of CPU time a second", "%.1f", rate)
		}
		return nil
	})
	table.print(out)
	return err
}

func (f *fleet) growTo(ctx context.Context, size int) error {
	known := len(f.nodes)
	for len(f.nodes) < size {
		if err := f.launch(ctx, []*fleetNode{f.add()}, "--join", f.invitation.Token); err != nil {
			return err
		}
		f.awaitIdleCPU(ctx)
	}
	for _, n := range f.nodes[known:] {
		if len(n.instances) < f.each {
			if err := n.fill(ctx, f.each); err != nil {
				return err
			}
			f.awaitIdleCPU(ctx)
		}
	}
	return f.settle(ctx)
}

// awaitIdleCPU waits up to maxPause for a second in which the nodes use at most idleShare of the cores, or at most steadyShare and
// no less than before. The work for further nodes would otherwise add up to an overload, which separate hosts wouldn't have.
func (f *fleet) awaitIdleCPU(ctx context.Context) {
	const idleShare, steadyShare, maxPause = 0.5, 0.68, 45 * time.Second
	used := func() (sum time.Duration) {
		for _, n := range f.nodes {
			sum += n.cpuTime()
		}
		return sum
	}
	previous := 1.0
	for range maxPause / time.Second {
		before, began := used(), time.Now()
		sleep.For(ctx, time.Second)
		share := (used() - before).Seconds() / time.Since(began).Seconds() / float64(runtime.NumCPU())
		if ctx.Err() != nil || share <= idleShare || previous <= share && share <= steadyShare {
			return
		}
		previous = share
	}
}

func wait(period time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		sleep.For(ctx, period)
		return ctx.Err()
	}
}

// cpuRate returns the milliseconds of CPU time a second that the median node needs during play. It doesn't call the nodes,
// because their answers would count.
func (f *fleet) cpuRate(ctx context.Context, play func(context.Context) error) (float64, error) {
	rates, err := cpuRates(ctx, play, processesOf(f.running()))
	return rates[0], err
}

func processesOf(nodes []*fleetNode) []*process {
	return xslices.Map(nodes, func(n *fleetNode) *process { return n.process })
}

// cpuRates is like cpuRate for the median process of each group.
func cpuRates(ctx context.Context, play func(context.Context) error, groups ...[]*process) (rates []float64, err error) {
	before := map[*process]time.Duration{}
	for _, p := range slices.Concat(groups...) {
		before[p] = p.cpuTime()
	}
	began := time.Now()
	err = play(ctx)
	for _, group := range groups {
		used := figures(xslices.Map(group, func(p *process) time.Duration { return p.cpuTime() - before[p] }))
		rates = append(rates, 1000*used.at(0.5).Seconds()/time.Since(began).Seconds())
	}
	return rates, err
}

func (f *fleet) measureCalm(ctx context.Context, table *growthTable) (rate float64, err error) {
	sleep.For(ctx, settleFor)
	rate, err = f.cpuRate(ctx, wait(calmPeriod))
	table.add("calm, ms of CPU time a second", "%.1f", rate)
	return rate, err
}

func (f *fleet) measureNewInstance(ctx context.Context, table *growthTable, calm float64) error {
	var added []*fleetInstance
	pause := newInstanceEvery
	if len(f.nodes) > togetherNodes { // two cores can't do the work of so many nodes at that rate
		pause *= 5
	}
	began := time.Now()
	rate, err := f.cpuRate(ctx, func(ctx context.Context) error {
		for i := range newInstances {
			instance, err := f.nodes[i%len(f.nodes)].announce(i % usualInstances)
			if err != nil {
				return err
			}
			added = append(added, instance)
			sleep.For(ctx, pause)
		}
		return wait(5 * time.Second)(ctx) // for the results of the first checks
	})
	table.add("a new instance, ms of CPU time", "%.1f", (rate-calm)*time.Since(began).Seconds()/newInstances)
	for _, instance := range added {
		instance.kill()
	}
	if err != nil {
		return err
	}
	return f.settle(ctx)
}

func (f *fleet) measureWrite(ctx context.Context, table *growthTable, _ float64) error {
	var took figures
	for range 5 {
		began := time.Now()
		if err := f.write(ctx); err != nil {
			return err
		}
		took = append(took, time.Since(began))
		sleep.For(ctx, time.Second)
	}
	table.add("a write, until all serve it, s", "%.2f", took.at(0.5).Seconds())
	return nil
}

func (f *fleet) measureQuota(ctx context.Context, table *growthTable, _ float64) error {
	if err := f.useQuota(ctx); err != nil {
		return err
	}
	sleep.For(ctx, calmFor) // with the reports, many nodes may need more of the cores than settle accepts
	rate, err := f.cpuRate(ctx, wait(quotaPeriod))
	if err != nil {
		return err
	}
	table.add("calm with a quota, ms of CPU time a second", "%.1f", rate)
	return nil
}

// endQuota is no part of measureQuota, because the reports of the largest fleet can take all cores, so that no write succeeds.
func (f *fleet) endQuota(ctx context.Context) error {
	if !f.limited.Swap(false) {
		return nil
	}
	for _, key := range []string{"routes/limited", "policies/quota", "policies/shared"} {
		if err := f.nodes[0].call(ctx, http.MethodDelete, "/v1/kv/gateway/"+key, "", nil); err != nil {
			return err
		}
	}
	return f.settle(ctx)
}

// measureSickNode lets a further node join, starve and die. Its instances belong to the service that gets the requests.
func (f *fleet) measureSickNode(ctx context.Context, table *growthTable, calm float64) error {
	sick := f.newNode(0)
	for _, step := range []struct {
		name string
		play func(context.Context) error
	}{
		{"one node joins", func(ctx context.Context) error {
			if err := f.join(ctx, sick); err != nil {
				return err
			}
			return wait(joinPeriod)(ctx)
		}},
		{"one is starved for a minute", sick.starve},
		{"one dies", func(ctx context.Context) error {
			sick.crash()
			return wait(deathPeriod)(ctx)
		}},
	} {
		lost, suspected := f.lost.Load(), f.suspicions(sick)
		rate, err := f.cpuRate(ctx, step.play)
		if err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
		table.add(step.name+": CPU time ÷ calm, lost requests, suspicions of healthy nodes", "%.2f, %d, %d", rate/calm, f.lost.Load()-lost, f.suspicions(sick)-suspected)
	}
	return f.command(ctx, "force-leave", sick.name, "--yes")
}

// starve lets the node run for 2 % of a minute, and then gives it time to return.
func (n *fleetNode) starve(ctx context.Context) error {
	for range starveFor / time.Second {
		if err := n.cmd.Process.Signal(syscall.SIGSTOP); err != nil {
			return err
		}
		sleep.For(ctx, 980*time.Millisecond)
		if err := n.cmd.Process.Signal(syscall.SIGCONT); err != nil {
			return err
		}
		sleep.For(ctx, 20*time.Millisecond)
	}
	return wait(10 * time.Second)(ctx)
}

// suspicions counts how often the nodes have suspected another node than sick.
func (f *fleet) suspicions(sick *fleetNode) (count int) {
	for _, n := range f.running() {
		log, _ := os.ReadFile(n.log) // launch has created it
		for line := range strings.Lines(string(log)) {
			if strings.Contains(line, `"member is suspect"`) && !strings.Contains(line, `"name":"`+sick.name+`"`) {
				count++
			}
		}
	}
	return count
}

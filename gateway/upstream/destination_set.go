package upstream

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/balance"
)

// destinationSet is a selection of a cluster's destinations by their health. It is immutable: each change creates a new
// one.
type destinationSet struct {
	// balancer has all destinations. Those that are not selected have weight 0.
	balancer *balance.Balancer
	// rest are the destinations to try if none of the balancer's can be reached, the best first.
	rest []int
	// sticky reports for each destination whether clients with its affinity cookie stay on it.
	sticky []bool
	// noneUsable means that there are destinations, but none is usable.
	noneUsable bool
	// panics means that so few destinations are healthy that all are used.
	panics bool
	// refuses reports for each destination whether it refuses connections.
	refuses []bool
	// rampingUp means that the weight of a destination is increasing in steps.
	rampingUp bool
	// turn counts picks. It determines the next destination.
	turn *turns
	// trials also has the unproven destinations, and chooses their requests. It is nil if there are none: see trial.go.
	trials *destinationSet
	// working is the result of workingStandbys. It is only set for the whole cluster, if that has standbys.
	working map[*plan.Standby]bool
	// subsets contains the destination sets that cluster.destinationSetOf has created. It is nil if the cluster has no subsets.
	subsets *sync.Map
}

// pick returns the index of the destination to try first, or -1.
func (l *destinationSet) pick(turn uint64, x *exchange.Request) int { return l.balancer.Pick(turn, x) }

// maxRefusing is the maximum number of destinations that a request tries although they are known to refuse
// connections. Some may have recovered, but trying all destinations of a large cluster would take too long.
const maxRefusing = 3

// after returns the index of the next destination to try, or -1. The destinations in tried could not be reached.
func (l *destinationSet) after(tried []int, x *exchange.Request) int {
	next := l.untried(tried, x)
	if next < 0 || !l.refuses[next] {
		return next
	}
	refused := 0
	for _, i := range tried {
		if l.refuses[i] {
			refused++
		}
	}
	if refused >= maxRefusing {
		return -1
	}
	return next
}

func (l *destinationSet) untried(tried []int, x *exchange.Request) int {
	if next := l.balancer.After(tried, x); next >= 0 {
		return next
	}
	for _, next := range l.rest {
		if !slices.Contains(tried, next) {
			return next
		}
	}
	return -1
}

// Grades of destinations, the best first. The balancer chooses among destinations up to lastGrade. Destinations
// with a worse grade are tried only if none of the better ones can be reached.
const (
	gradeNear     = iota // healthy and in the node's own region
	gradeNeighbor        // healthy and in a neighbor region
	gradeHealthy         // healthy elsewhere
	gradeDegraded        // reports itself as degraded
	gradeOrphaned        // an instance whose node can't be reached
	gradeLeaving         // a draining instance or a backup, used if there is no other
	gradeBad             // unhealthy or ejected
	gradeRefusing        // refuses connections
	gradeNone            // draining or without weight, never used
)

func (c *Cluster) selectDestinations(now time.Time) *destinationSet {
	l := c.selectDestinationsByGrades(c.grades(), now)
	if c.subsets != nil {
		l.subsets = new(sync.Map)
	}
	if c.Planned.Standbys() != nil {
		l.working = c.workingStandbys()
	}
	return l
}

func (c *Cluster) grades() []int {
	grades := make([]int, len(c.destinations))
	for i, d := range c.destinations {
		grades[i] = c.grade(d)
	}
	return grades
}

// arrange builds a destination set, and changes grades.
func (c *Cluster) arrange(grades []int, now time.Time) *destinationSet {
	c.preferDirect(grades)
	c.preferPriority(grades)
	c.preferChecked(grades)
	c.preferStarted(grades)
	l := &destinationSet{turn: &c.state.turn, sticky: make([]bool, len(grades)), refuses: make([]bool, len(grades))}
	last := c.lastGrade(grades)
	l.panics = last >= gradeBad
	targets := make([]balance.Target, len(grades))
	for i, d := range c.destinations {
		targets[i] = d.target()
		if grades[i] <= last && (grades[i] != gradeLeaving || last == gradeLeaving) {
			targets[i].Weight = d.weight
		} else if grades[i] < gradeNone && (grades[i] != gradeBad || c.panicPercent() > 0) {
			l.rest = append(l.rest, i)
		}
		l.refuses[i] = d.health.Refuses()
		l.sticky[i] = grades[i] < gradeLeaving || targets[i].Weight > 0
	}
	slices.SortStableFunc(l.rest, func(a, b int) int {
		return cmp.Or(grades[a]-grades[b], cmp.Compare(c.destinations[a].priority, c.destinations[b].priority))
	})
	if !slices.Contains(l.sticky, true) {
		someFail := slices.Contains(grades, gradeBad) || slices.Contains(grades, gradeRefusing)
		l.noneUsable = someFail || slices.ContainsFunc(c.destinations, (*Destination).notAllowed) || slices.ContainsFunc(c.destinations, (*Destination).isVacated)
	}
	l.rampingUp = c.slowStart(targets, now)
	l.balancer = balance.New(c.Planned.Balancer(), c.Planned.Policy.HashOn, targets)
	return l
}

// target describes a destination to the balancer, without its weight.
func (d *Destination) target() balance.Target {
	return balance.Target{Address: d.address, Load: d.load, Fixed: d.weighted}
}

// preferPriority leaves the requests to the first priority with a usable destination. The failed destinations of other
// priorities are left out, because they would make the cluster panic.
func (c *Cluster) preferPriority(grades []int) {
	first := -1
	for i, d := range c.destinations {
		if grades[i] < gradeLeaving && (first < 0 || int(d.priority) < first) {
			first = int(d.priority)
		}
	}
	for i, d := range c.destinations {
		switch {
		case first < 0 || int(d.priority) == first:
		case grades[i] <= gradeLeaving:
			grades[i] = gradeLeaving
		default:
			grades[i] = gradeNone
		}
	}
}

func (c *Cluster) grade(d *Destination) int {
	degraded, draining := d.status.Value() == plan.StatusDegraded, d.status.Value() == plan.StatusDraining
	switch {
	case d.weight <= 0 || d.pool.unreachable != nil || d.isShut() || draining && (d.instance == nil && c.Planned.Discovery == nil || !d.health.State().Usable()):
		return gradeNone
	case draining && d.isLostLastResort():
		return gradeNone
	case d.health.Refuses() && (d.health.State().Usable() || c.panicPercent() > 0):
		return gradeRefusing
	case !d.health.State().Usable() || d.status.Value() == plan.StatusUnhealthy || (degraded && !c.allowsDegraded()):
		return gradeBad
	case draining:
		return gradeLeaving
	case d.orphaned():
		return gradeOrphaned
	case degraded:
		return gradeDegraded
	default:
		return c.regionGrade(d)
	}
}

// lastGrade returns the worst grade that gets requests. The node's own region keeps them while enough of its
// destinations are healthy, whatever happens elsewhere. Apart from that, if too few destinations are usable, all are used.
// There are two reasons: the requests of the whole cluster would overload the few usable ones, and the health check itself
// may be wrong if many destinations fail at the same time. Otherwise the own and the neighbor regions together
// are preferred while enough of their destinations are healthy.
// Instances whose node is reachable are preferred too. Degraded destinations
// are used only if there are no healthy ones, and draining instances only if there is no other destination.
// Destinations that refuse connections are tried last, unless all refuse them.
func (c *Cluster) lastGrade(grades []int) int {
	var n [gradeNone + 1]int
	for _, grade := range grades {
		n[grade]++
	}
	near, neighboring := n[gradeNear], n[gradeNear]+n[gradeNeighbor]
	healthy := neighboring + n[gradeHealthy]
	vouched := healthy + n[gradeDegraded]
	usable := vouched + n[gradeOrphaned]
	all, percent := usable+n[gradeBad]+n[gradeRefusing], c.panicPercent()
	switch {
	case usable == 0 && n[gradeLeaving] > 0:
		return gradeLeaving
	case all > 0 && all == n[gradeRefusing]:
		return gradeRefusing
	case near > 0 && near*100 >= percent*c.within(gradeNear, grades):
		return gradeNear
	case percent > 0 && usable*100 < percent*all:
		return gradeBad
	case n[gradeOrphaned] > 0 && vouched*100 < max(percent, 1)*usable:
		return gradeOrphaned
	case n[gradeNeighbor] > 0 && neighboring*100 >= percent*c.within(gradeNeighbor, grades):
		return gradeNeighbor
	case healthy > 0:
		return gradeHealthy
	default:
		return gradeDegraded
	}
}

// within counts the destinations that would have this grade or a better one if they were healthy.
func (c *Cluster) within(grade int, grades []int) (n int) {
	for i, d := range c.destinations {
		if grades[i] != gradeNone && d.status.Value() != plan.StatusDraining && c.regionGrade(d) <= grade {
			n++
		}
	}
	return n
}

// regionGrade returns the grade of a destination while it is healthy.
func (c *Cluster) regionGrade(d *Destination) int {
	switch prefer := c.Planned.Policy.PreferRegion; {
	case c.region == "" || prefer != nil && !*prefer:
		return gradeHealthy
	case d.region.Value() == c.region:
		return gradeNear
	case slices.Contains(c.neighbors, d.region.Value()):
		return gradeNeighbor
	default:
		return gradeHealthy
	}
}

func (c *Cluster) allowsDegraded() bool {
	allow := c.Planned.Policy.AllowDegraded
	return allow == nil || *allow
}

func (c *Cluster) panicPercent() int {
	if percent := c.Planned.Policy.PanicPercent; percent != nil {
		return *percent
	}
	return spec.DefaultPanicPercent
}

const (
	// slowStartScale multiplies weights, so that a fraction of a weight is possible.
	slowStartScale = 100
	// slowStartMin is the fraction of its weight with which a destination begins.
	slowStartMin = 0.1
	// slowStartSteps is the number of updates while a weight ramps up.
	slowStartSteps = 20
)

// slowStart ramps up the weights of new destinations, and reports whether any is ramping up.
func (c *Cluster) slowStart(targets []balance.Target, now time.Time) (grows bool) {
	ramp := time.Duration(c.Planned.Policy.SlowStart)
	if ramp <= 0 {
		return false
	}
	shares := make([]float64, len(targets))
	for i, d := range c.destinations {
		shares[i] = 1
		if since := d.health.UsedSince(); !since.IsZero() && targets[i].Weight > 0 {
			shares[i] = min(max(float64(now.Sub(since))/float64(ramp), slowStartMin), 1)
		}
		grows = grows || shares[i] < 1
	}
	if !grows {
		return false
	}
	for i := range targets {
		if weight := targets[i].Weight; weight > 0 {
			targets[i].Weight = max(int(float64(weight*slowStartScale)*shares[i]), 1)
		}
	}
	return true
}

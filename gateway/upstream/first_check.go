package upstream

import (
	"slices"

	"grapevine/gateway/upstream/health"
)

func (d *Destination) awaitsFirstCheck() bool { return d.health.AwaitsFirstCheck() }

// preferChecked postpones the use of the destinations that await their first check, if enough others have passed theirs. They
// still count as usable, so that they cause no panic.
func (c *Cluster) preferChecked(grades []int) {
	if !slices.ContainsFunc(c.destinations, (*Destination).awaitsFirstCheck) {
		return
	}
	if !c.hasEnoughChecked(gradeNear, grades) && !c.hasEnoughChecked(gradeHealthy, grades) {
		return
	}
	for i, d := range c.destinations {
		if d.awaitsFirstCheck() {
			grades[i] = max(grades[i], gradeDegraded)
		}
	}
}

// hasEnoughChecked reports whether panicPercent of the destinations in the regions up to a grade pass their checks.
func (c *Cluster) hasEnoughChecked(region int, grades []int) bool {
	checked, all := 0, 0
	for i, d := range c.destinations {
		if grades[i] == gradeNone || grades[i] == gradeLeaving || c.regionGrade(d) > region {
			continue
		}
		all++
		if grades[i] <= gradeHealthy && d.health.State() == health.Healthy {
			checked++
		}
	}
	return checked > 0 && checked*100 >= c.panicPercent()*all
}

package statuscmd

import (
	"slices"

	"grapevine/gateway"
)

// checkBackends reports open circuit breakers and failing destinations. A cluster with a working destination still
// serves its clients, so its other destinations are only a reason for advice.
func (e *examination) checkBackends() {
	fails := func(d gateway.ForwardDestination) bool { return d.Health == "unhealthy" || d.Health == "ejected" }
	works := func(d gateway.ForwardDestination) bool { return d.Use != "no" && !fails(d) }
	for _, c := range e.clusters.Clusters {
		show := "run agent clusters show " + c.ID
		if c.Breaker != nil && c.Breaker.State == "open" {
			e.add(levelProblem, show+"; the breaker closes when the backend works again", "the circuit breaker of cluster %s is open", c.ID)
		}
		if c.Discover != "" && len(c.Destinations) == 0 {
			e.add(levelProblem, "start the service, or correct its name in discover; run agent instances list --route "+c.ID, "cluster %s has no destination from %s", c.ID, c.Discover)
		}
		switch i := slices.IndexFunc(c.Destinations, fails); {
		case i < 0:
		case slices.ContainsFunc(c.Destinations, works):
			e.add(levelAdvice, show, "destination %s of cluster %s is %s: %s", c.Destinations[i].Address, c.ID, c.Destinations[i].Health, c.Destinations[i].Why)
		default:
			e.add(levelProblem, "start the backend or correct its address; "+show, "cluster %s has no working destination: %s: %s", c.ID, c.Destinations[i].Address, c.Destinations[i].Why)
		}
	}
	for _, alarm := range e.status.ControllerAlarms {
		e.add(levelProblem, "make the API server reachable, or correct the controller's credentials or role", "%s", alarm)
	}
	for _, alarm := range e.status.DiscoveryAlarms {
		e.add(levelProblem, "make the source reachable, or correct the nodes' credentials or discover in the cluster", "%s", alarm)
	}
}

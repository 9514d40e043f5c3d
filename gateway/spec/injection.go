package spec

// Injection makes some requests of a route slow, or fail, for a limited time.
type Injection struct {
	Delay   Duration `json:"delay,omitzero" range:"1ms..5m" doc:"how long the requests wait before they continue, or receive status"`
	Status  int      `json:"status,omitzero" range:"400..599" doc:"status with which the requests fail, with the code fault_injected"`
	Percent float64  `json:"percent" required:"true" range:"0..100" doc:"percentage of the requests, chosen at random, such as 0.5"`
	Until   Time     `json:"until" required:"true" doc:"when it ends, by the cluster's time"`
}

// check accepts an until in the past, because a stored value must remain valid.
func (i *Injection) check(c *checks) {
	if i.Delay == 0 && i.Status == 0 && !c.failed("delay") && !c.failed("status") {
		c.fault("", "has no effect: give a delay such as 2s, a status such as 503, or both")
	}
}

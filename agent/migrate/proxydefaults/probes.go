package proxydefaults

import (
	"slices"
	"strings"

	"grapevine/gateway/spec"
)

// YieldsProbe reports whether the gateway gives up the path of a probe for a route without hosts, which can't have
// serveProbePaths. It keeps the paths below /health/ for its own monitors, unless the route is written for that very path.
func YieldsProbe(path spec.Prefix, written string) bool {
	return written == string(path) || !strings.HasPrefix(string(path), "/health/")
}

// ProbesWithout returns the default paths of probes that are not taken. It calls taken once for each path.
func ProbesWithout(taken func(spec.Prefix) bool) *spec.ProbePaths {
	p := spec.DefaultProbePaths()
	for _, paths := range []*[]spec.Prefix{&p.Live, &p.Ready, &p.Startup} {
		*paths = slices.DeleteFunc(*paths, taken)
	}
	return &p
}

// Ready returns gateway/config/ready for the result of ProbesWithout.
func Ready(paths *spec.ProbePaths) *spec.Ready {
	ready := &spec.Ready{Paths: paths}
	ready.Description = "The site receives the other paths of probes, such as /health. Probe the gateway at these."
	return ready
}

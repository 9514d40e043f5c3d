package docker

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// unpublishedError means that gateways can't reach a container through a port of the host.
type unpublishedError struct{ problem, advice string }

func (e *unpublishedError) Error() string { return e.problem + ": " + e.advice }

// adviseNetwork replaces the advice to publish a port. That doesn't help an agent in a container, whose address is not the host's.
func adviseNetwork(err error, c *container) error {
	unpublished, is := errors.AsType[*unpublishedError](err)
	if !is {
		return err
	}
	return fmt.Errorf("%s: start agent announce with --docker-network, and name a network that the container shares with the gateways; its networks are %q",
		unpublished.problem, slices.Sorted(maps.Keys(c.NetworkSettings.Networks)))
}

// isOnlyForTraefik reports whether the labels ask Traefik for a route, but not this program.
func isOnlyForTraefik(labels map[string]string) bool {
	if isLabelled(labels) || strings.EqualFold(labels["traefik.enable"], "false") || strings.EqualFold(labels["com.docker.compose.oneoff"], "true") {
		return false
	}
	for name := range labels {
		if strings.HasPrefix(strings.ToLower(name), "traefik.") {
			return true
		}
	}
	return false
}

// mentionTraefik logs once that a container's labels are not read.
func (w *watcher) mentionTraefik(c *container) {
	if w.mentioned[c.ID] || !isOnlyForTraefik(c.Config.Labels) {
		return
	}
	w.mentioned[c.ID] = true
	w.log.Warn("the container has only Traefik's labels, and is not announced; add grapevine.path or grapevine.host, "+
		"or convert its Compose file with agent config import --from traefik", "container", strings.TrimPrefix(c.Name, "/"))
}

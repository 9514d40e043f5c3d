package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// checkSecrets returns a digest of the secrets in the headers of a cluster's health checks, and a fault for each secret that can't
// be sent.
func (p *planner) checkSecrets(key string, c *spec.Cluster) (sum digest, faults spec.Faults) {
	headers := c.ActiveHealth().SecretHeaders()
	for _, h := range headers {
		for i, ref := range h.Secrets {
			if material, problem := p.material(spec.TLSRef(ref)); problem == "" {
				sum.xor(digestOf("%s %d %x", h.Field, i, material.digest()))
			}
		}
	}
	return sum, p.faultsOfHeaders(key, headers)
}

// CheckHeaders returns the headers of a cluster's health checks as lines "name:value", the form that health.Target takes. References
// to secrets are replaced by their text. A header is left out if the destinations must not receive one of its secrets.
func (p *Plan) CheckHeaders(c *Cluster) string {
	active := c.Policy.ActiveHealth()
	if active == nil || c.Invalid {
		return ""
	}
	headers := maps.Clone(active.Headers)
	for _, h := range active.SecretHeaders() {
		if c.destinationSource(false) != byOperator && slices.ContainsFunc(h.Secrets, c.lacksSecret) {
			delete(headers, h.Name)
		}
	}
	var lines strings.Builder
	for name, value := range xslices.ByKey(headers) {
		fmt.Fprintf(&lines, "%s:%s\n", name, value.WithSecrets(p.HeaderSecret))
	}
	return lines.String()
}

// CheckNotices returns a notice for each health check header with a secret that is withheld from the cluster's instances, or that is
// sent over plain HTTP. While the cluster has no destinations, it assumes that they will be announced or discovered.
func (c *Cluster) CheckNotices() (notices spec.Faults) {
	active := c.Policy.ActiveHealth()
	for _, h := range active.SecretHeaders() {
		add := func(problem string) {
			notices = append(notices, spec.Fault{Key: ClusterPrefix + c.ID, Field: h.Field, Problem: problem})
		}
		unknown := len(c.Destinations) == 0
		if (unknown || c.destinationSource(false) != byOperator) && slices.ContainsFunc(h.Secrets, c.lacksSecret) {
			add("is not sent to announced or discovered instances: list its secrets in allowSecrets")
		}
		isPlain := func(d Destination) bool { return strings.HasPrefix(string(active.Target(d.Address)), "http:") }
		if slices.ContainsFunc(c.Destinations, isPlain) || (unknown && active.Scheme != "https") {
			add("sends a secret over plain HTTP, where the network can read it: set health.active.scheme to https")
		}
	}
	return notices
}

// foreignCheckSecret returns the text of a fault if the backends of the written route k would receive a secret that the writer
// doesn't own, or "". That can happen because backends are checked with the health settings of the cluster that has the route's id.
func (c *writeCheck) foreignCheckSecret(k writtenKey) string {
	r, _ := k.now.(*spec.Route)
	key := ClusterPrefix + IDOf(k.key)
	v := c.after.Results.Get(key)
	if r == nil || len(r.Backends) == 0 || v == nil {
		return ""
	}
	for _, value := range c.after.valuesOf(key, v) {
		cluster, _ := value.(*spec.Cluster)
		for _, h := range cluster.ActiveHealth().SecretHeaders() {
			for _, ref := range h.Secrets {
				if secret := spec.TLSRef(ref).Key(); !c.Owns(secret) {
					return fmt.Sprintf("has backends that would receive %s from the health checks of %s", secret, key)
				}
			}
		}
	}
	return ""
}

// checkedAddresses returns the addresses of the health checks of a route's or a cluster's destinations. It leaves out the checks
// that go to the destination's regular address.
func checkedAddresses(v *Result) (targets []spec.Address) {
	c := cmp.Or(v.ownCluster(), v.Cluster)
	if c == nil {
		return nil
	}
	for _, d := range c.Destinations {
		if target := c.Policy.ActiveHealth().Target(d.Address); target != d.Address {
			targets = append(targets, target)
		}
	}
	return targets
}

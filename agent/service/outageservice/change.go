package outageservice

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/telemetry/outage"
	"grapevine/kv"
)

// backendReasons are the error codes of requests that all rules have admitted.
var backendReasons = []string{
	"bad_response", "circuit_open", "client_gone", "connect_timeout", "no_destination", "no_healthy_destination", "queue_full", "queue_timeout",
	"response_broken", "timeout", "tunnel_disconnected",
}

// OfBackend reports whether the requests fail at the route's target, and not because of a rule.
func (o Outage) OfBackend() bool {
	return strings.HasPrefix(o.Reason, "status ") || slices.Contains(backendReasons, o.Reason)
}

func (w *Watcher) dependencies(route string) outage.Dependencies {
	if w.node.Gateway == nil {
		return outage.Dependencies{Keys: []string{plan.RoutePrefix + route, plan.ClusterPrefix + route}}
	}
	return w.node.Gateway.Table().Dependencies(route)
}

// affecting returns a function that reports whether a change of a key can have caused an outage. A host and the gateway depend on
// the routes that fail with them.
func (w *Watcher) affecting(o *Outage, all []Outage) func(key string) bool {
	if strings.HasPrefix(o.Reason, outage.Handshake) {
		return func(key string) bool { return under(key, "certs", "listeners", "config/https", "config/acme") }
	}
	if o.Reason == "client_blocked" {
		return func(key string) bool { return under(key, "blocks", "config/headers") }
	}
	uses := o.uses
	if o.Subject.Route == "" {
		for _, other := range all {
			if o.SharesCause(other) && o.mayUse(other.uses) {
				uses.Keys = append(uses.Keys, other.uses.Keys...)
				uses.Authenticates = uses.Authenticates || other.uses.Authenticates
			}
		}
	}
	return func(key string) bool {
		switch {
		case slices.Contains(uses.Keys, key), under(key, "config/timeouts", "config/headers", "config/identity", "config/tenancy"):
			return true
		case under(key, "routes"): // a new route can take the requests of a host, and has no outage of its own
			return uses.Keys == nil && o.mayUse(w.dependencies(plan.IDOf(key)))
		case o.OfBackend():
			return false
		case o.Reason == "no_route":
			return under(key, "listeners", "config/announce")
		case under(key, "consumers", "jwks", "revocations", "config/auth"):
			return uses.Authenticates
		case under(key, "tenants"):
			return strings.Contains(o.Reason, "tenant")
		}
		return under(key, "listeners", "config/access", "config/edge", "config/https", "config/cors")
	}
}

// withStoppedService returns the dependencies of a route whose service's stop explains an outage, or the zero value. A host and the
// gateway depend on the routes that fail with them.
func (o Outage) withStoppedService(all []Outage, sees func(kv.Key) bool) outage.Dependencies {
	if o.Subject.Route != "" {
		all = []Outage{o}
	}
	for _, other := range all {
		if other.uses.Stopped == "" || !sees(kv.Key(plan.RoutePrefix+other.Subject.Route)) {
			continue
		}
		if o.SharesCause(other) && o.mayUse(other.uses) {
			return other.uses
		}
	}
	return outage.Dependencies{}
}

// mayUse reports whether requests of a host or the gateway can reach a route.
func (o Outage) mayUse(route outage.Dependencies) bool {
	grant := spec.Grant{Hosts: route.Hosts}
	return o.Host == "" || len(route.Hosts) == 0 || grant.CoversHosts(spec.Host(o.Host))
}

func under(key string, kinds ...string) bool {
	rest := kv.Key(strings.TrimPrefix(key, "gateway/"))
	return slices.ContainsFunc(kinds, func(kind string) bool { return kv.Under(kind, rest) })
}

// lastChange returns the last commit until a time that has a wanted key, and that key, or "".
func lastChange(commits []kv.Commit, until time.Time, wanted func(kv.Key) bool) (kv.Commit, kv.Key) {
	for _, commit := range slices.Backward(commits) {
		for _, effect := range commit.Effects {
			if !commit.At.After(until) && wanted(effect.Entry.Key) {
				return commit, effect.Entry.Key
			}
		}
	}
	return kv.Commit{}, ""
}

// addChange doesn't advise a rollback, because a restriction may be intended.
func (o *Outage) addChange(commit kv.Commit, key kv.Key) {
	if key == "" {
		return
	}
	by, _ := kv.AuthorOf(commit.By)
	if commit.At.After(o.Since) { // within the first step
		o.Since = commit.At.UTC().Truncate(time.Second)
	}
	o.Change = commit.Rev
	o.Text += fmt.Sprintf("; the last related change was revision %d (%s) by %s at %s", commit.Rev.Rev, key, cmp.Or(by, "somebody"), commit.At.UTC().Format(time.RFC3339))
}

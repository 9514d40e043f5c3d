package ingress

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/agent/migrate/proxydefaults"
	"grapevine/gateway/spec"
)

// challenges is the prefix of ACME's paths, which must work before a host has a certificate.
const challenges = "/.well-known/acme-challenge/"

// builder collects the keys of one route. None is emitted unless all are valid.
type builder struct {
	matcher
	path  *path
	route *spec.Route
	keys  []kuberoutes.Key
}

// open returns the keys that serve a path.
func (m matcher) open(p *path) ([]kuberoutes.Key, error) {
	switch {
	case p.item.closed != "":
		return nil, errors.New(p.item.closed)
	case m.closer != nil:
		return nil, fmt.Errorf("%s has settings that could restrict access to the whole host", m.closer.ref)
	}
	r, err := m.match(p)
	if err != nil {
		return nil, err
	}
	b := &builder{matcher: m, path: p, route: r}
	if m.main != nil {
		r.Redirects = []spec.RedirectRule{m.redirectToMain()}
	} else if err := b.serve(); err != nil {
		return nil, err
	}
	err = b.add(p.item, m.key(p), r)
	return b.keys, err
}

func (b *builder) add(owner *item, key string, value any) error {
	checked, err := b.t.check(owner.ref, key, value)
	b.keys = append(b.keys, checked)
	return err
}

// serve completes the route of a path.
func (b *builder) serve() error {
	p, r, s := b.path, b.route, &b.path.item.settings
	if p.backend == nil { // it has the settings of the host, but not the settings of an Ingress
		s = &settings{allowHTTP: true, route: spec.Route{Limits: new(spec.Limits)}}
	}
	if err := b.protect(s); err != nil {
		return err
	}
	answered, err := b.runScript(s)
	switch {
	case err != nil:
		return err
	case answered:
	case p.backend == nil:
		r.Respond = &spec.Respond{Status: http.StatusNotFound, Body: "No Ingress has this path.\n"}
	default:
		r.Limits.MaxBodyBytes, r.Timeout, r.IdleTimeout = s.route.Limits.MaxBodyBytes, s.route.Timeout, s.route.IdleTimeout
		if r.Cluster, err = b.cluster(p.item, p.item.ref.Namespace, p.backend, s); err != nil {
			return err
		}
		b.split()
		b.applyDefaults()
	}
	if *r.Limits == (spec.Limits{}) {
		r.Limits, r.UnlimitedClients = nil, nil
	}
	return b.changeHeaders(s, !answered && p.backend != nil)
}

// applyDefaults completes a route that forwards requests.
func (b *builder) applyDefaults() {
	i, other := b.path.item, *b.route
	proxydefaults.IngressNginx.Apply(&other)
	if other.Timeout != b.route.Timeout {
		i.differs("the timeout for a response is that of gateway/config/timeouts, by default 30s in place of 60s")
	}
	if other.PathPolicy != b.route.PathPolicy {
		i.differs("repeated slashes in paths are merged")
	}
	defaults := i.class.defaults()
	defaults.ForwardsProbes = false // match has decided it, also for the routes that only respond
	defaults.Apply(b.route)
}

// protect adds the checks and limits.
func (b *builder) protect(s *settings) error {
	p, r := b.path, b.route
	r.IPAllowList, r.IPDenyList, r.CORS = s.route.IPAllowList, s.route.IPDenyList, s.route.CORS
	r.Limits, r.UnlimitedClients = &spec.Limits{MaxConcurrentPerClient: s.route.Limits.MaxConcurrentPerClient}, s.route.UnlimitedClients
	for _, policy := range s.rates { // the paths of an Ingress count together
		id := kuberoutes.ID("ing", p.item.ref.Namespace, p.item.ref.Name, policy.Window.String())
		proxydefaults.AddRate(r.Limits, spec.Name(id)) // there are at most two
		if err := b.add(p.item, "gateway/policies/"+id, policy); err != nil {
			return err
		}
	}
	if p.isChallenge() {
		return nil
	}
	r.HTTPSOnly, r.Credentials = s.forceHTTPS || b.secure && !s.allowHTTP, s.route.Credentials
	return errors.Join(b.verifyClients(), b.authenticate(s.auth))
}

// isChallenge reports whether the path is only for the challenges of ACME, whose servers have no credentials.
func (p *path) isChallenge() bool {
	return strings.HasPrefix(p.text+"/", challenges) && !(p.kind == expression && strings.Contains(p.text, "|"))
}

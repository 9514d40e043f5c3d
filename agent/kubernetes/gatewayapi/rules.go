package gatewayapi

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
)

// addRules generates the keys of the route, and returns why it is not accepted.
func (b *builder) addRules() problem {
	rules, places, matches := b.object.Spec.Rules, b.placements(), 0
	if len(rules) == 0 && b.kind == httpRoutes {
		rules = []rule{{}}
	}
	for _, r := range rules {
		matches += max(len(r.Matches), 1)
	}
	if len(rules) > maxRules || matches*len(places) > maxRouteKeys {
		return problemf(unsupportedValue, "The resource has more than %d rules, or needs more than %d routes: divide it.", maxRules, maxRouteKeys)
	}
	wasClosed := b.closed.exists()
	for i := range rules {
		b.addRule(i, &rules[i], places)
	}
	if b.closed.exists() && !wasClosed { // the earlier rules must be closed too
		b.keys, b.translatedRoute.clusters, b.backends = nil, nil, nil
		return b.addRules()
	}
	if b.validRules == 0 {
		return cmp.Or(b.closed, b.invalid)
	}
	return b.closed
}

func (b *builder) addRule(index int, r *rule, places []placement) {
	valid := true
	report := func(err error) {
		valid, b.invalid = false, cmp.Or(b.invalid, problemf(unsupportedValue, "Rule %d: %v", index, err))
	}
	a, unusable := b.actionOf(r)
	if unusable != nil {
		report(unusable)
	}
	matches := r.Matches
	if len(matches) == 0 {
		matches = []match{{}}
	}
	for i, m := range matches {
		selection, prefix, invalid := m.selection()
		for n, at := range places {
			if invalid != nil {
				break
			}
			s := selection
			variant := fmt.Sprintf("%d %s", i, b.locate(&s, at, n))
			key := routePrefix + routeID(b.ref, b.object.Metadata.CreationTimestamp.Unix(), index, variant)
			why := unusable
			if b.closed.exists() {
				why = errors.New(b.closed.message)
			} else if why == nil {
				why = b.addRoute(key, s, a, prefix, at)
				if why == nil {
					continue
				}
				report(why)
			}
			b.close(&s, why.Error())
			invalid = b.addKey(key, &s)
		}
		if invalid != nil {
			// Another rule would get the requests that were meant to pass a filter, which may have restricted access.
			report(invalid)
			if unusable != nil {
				b.closed = cmp.Or(b.closed, problemf(unsupportedValue, "Rule %d: %v; %v", index, unusable, invalid))
			} else if a.extension.Route != nil {
				b.closed = cmp.Or(b.closed, problemf(unsupportedValue, "Rule %d has an ExtensionRef and an invalid match: %v", index, invalid))
			}
		}
	}
	if valid {
		b.validRules++
	}
}

// close makes a route respond with an error.
func (b *builder) close(s *spec.Route, why string) {
	s.Respond = b.failure()
	markClosed(&s.Meta, why)
}

// markClosed records why a route can't be served, for operators.
func markClosed(m *spec.Meta, why string) {
	labels := map[string]string{kuberoutes.Closed: "true"}
	maps.Copy(labels, m.Labels)
	m.Labels, m.Description = labels, escape.Line(shorten(why))
}

// failure returns the response of a rule that can't be served. Clients don't get the reason, because it names resources.
func (b *builder) failure() *spec.Respond {
	r := &spec.Respond{Status: 500, Body: "This route has no valid configuration.\n"}
	if b.kind == grpcRoutes {
		r.Status = 503 // clients report it as UNAVAILABLE, which the specification requires
	}
	return r
}

// addRoute adds a route that selects requests like s, and treats them as the action says.
func (b *builder) addRoute(key string, s spec.Route, a *action, prefix spec.Path, at placement) error {
	used := b.forward(&s, a, at.client)
	if err := a.apply(&s, prefix, at.origin); err != nil {
		return err
	}
	if a.extension.Route != nil && s.Respond == nil {
		a.extension.apply(&s)
	}
	if len(s.SecretHeaders()) > 0 {
		return errors.New("a header's value contains secret:NAME, which would be replaced by a secret of the gateway")
	}
	if err := b.addKey(key, &s); err != nil {
		return err
	}
	if c := a.extension.authCluster; s.ForwardAuth != nil && !slices.ContainsFunc(b.keys, func(k kuberoutes.Key) bool { return k.Key == c.Key }) {
		b.keys = append(b.keys, c)
	}
	for _, c := range used {
		if !slices.Contains(b.translatedRoute.clusters, c) {
			b.translatedRoute.clusters = append(b.translatedRoute.clusters, c)
		}
	}
	return nil
}

func (b *builder) addKey(key string, s *spec.Route) error {
	k, err := newKey(key, s, b.ref)
	if faults, ok := errors.AsType[spec.Faults](err); ok { // the key means nothing to the resource's owner
		return fmt.Errorf("%s %q: %s", faults[0].Field, faults[0].Value, faults[0].Problem)
	}
	if err == nil {
		b.keys = append(b.keys, k)
	}
	return err
}

// actionOf returns what a rule does with its requests.
func (b *builder) actionOf(r *rule) (*action, error) {
	a := &action{}
	var err error
	for i := range r.BackendRefs {
		to := &r.BackendRefs[i]
		s := share{backend: b.backendOf(&to.reference), name: to.Name, weight: *cmp.Or(to.Weight, new(1))}
		err = cmp.Or(err, s.addFilters(to.Filters))
		a.shares = append(a.shares, s)
	}
	for i, f := range r.Filters {
		if f.Type != "RequestMirror" && slices.ContainsFunc(r.Filters[:i], func(g filter) bool { return g.Type == f.Type }) {
			err = fmt.Errorf("the filter %s occurs twice", f.Type)
		}
		err = cmp.Or(err, b.addFilter(a, f))
	}
	if r.Retry != nil || r.SessionPersistence != nil {
		b.ignore("retry and sessionPersistence are experimental, and not supported.")
	}
	if r.Timeouts != nil {
		err = cmp.Or(err, a.limitTime(r.Timeouts.Request), a.limitTime(r.Timeouts.BackendRequest))
	}
	return a, err
}

// limitTime applies a timeout. The shorter of a rule's two timeouts counts, for all attempts together.
func (a *action) limitTime(text string) error {
	const unlimited = 24 * time.Hour
	if text == "" {
		return nil
	}
	d, err := time.ParseDuration(text)
	if limit := spec.Duration(cmp.Or(d, unlimited)); a.timeout == 0 || limit < a.timeout {
		a.timeout = limit
	}
	return err
}

// ignore reports a field that has no effect. Such a field must not concern access.
func (b *builder) ignore(message string) { b.warn("IgnoredField", message) }

func (b *builder) warn(reason, message string) {
	if e := (kuberoutes.Event{Kind: b.kind, Object: b.object, Reason: reason, Message: message}); !slices.Contains(b.events, e) {
		b.events = append(b.events, e)
	}
}

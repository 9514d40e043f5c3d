// Package ingress translates Ingresses, with the common annotations of ingress-nginx. docs/reference/kubernetes.md has the rules.
package ingress

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
)

const (
	// DefaultClass is the annotation of the IngressClass for Ingresses that name none.
	DefaultClass = "ingressclass.kubernetes.io/is-default-class"
	// maxPaths limits the routes of one Ingress, and maxEvents its warnings.
	maxPaths  = 1000
	maxEvents = 20
)

// Reasons of events.
const (
	ReasonClosed  = "Closed" // requests get 503
	reasonIgnored = "Ignored"
)

// Translator translates Ingresses. The zero value is ready for use. It is not safe for concurrent use.
type Translator struct {
	valid map[string]checked // by key, from the last translation
}

// checked is a generated value, and its canonical form.
type checked struct{ raw, value any }

// translation is the state of one call of Translate.
type translation struct {
	kuberoutes.Input
	out          kuberoutes.Output
	known, valid map[string]checked
	emitted      map[string]bool
	hosts        map[string]*host
	present      map[string]string // the result of HostOwners

	hasDefaultCertificate bool
}

// item is one of our Ingresses.
type item struct {
	*Ingress
	t        *translation
	ref      kuberoutes.Ref
	class    *Class
	settings settings
	closed   string // the first reason why all its paths respond with 503, or ""
	said     []string
	derived  []string // the hosts of server-alias and from-to-www-redirect that it has got

	differences []string // how its paths would behave differently with the defaults of ingress-nginx
}

// Translate depends only on in.
func (tr *Translator) Translate(in kuberoutes.Input) kuberoutes.Output {
	t := &translation{Input: in, known: tr.valid, valid: map[string]checked{}, emitted: map[string]bool{}, hosts: map[string]*host{}}
	t.readClasses()
	items := slices.DeleteFunc(t.items(), (*item).dropIfUnbound)
	for _, i := range items {
		i.readAnnotations()
	}
	t.claimHosts(items)
	for _, i := range items {
		if why := in.Rejected[i.ref]; why != "" {
			i.close("the gateway has rejected it: %s", why)
		}
		i.addPaths()
		i.publish()
	}
	for _, i := range items {
		i.addAliases(items)
	}
	t.addCertificates(items)
	for _, h := range t.hosts {
		h.applyRegex()
	}
	for _, h := range t.sortedHosts() {
		h.addRoutes()
	}
	tr.valid = t.valid
	return t.out
}

// items returns the Ingresses of our classes, the oldest first.
func (t *translation) items() (items []*item) {
	classes := map[string]*Class{}
	for _, c := range kuberoutes.ByAge[*Class](t.Objects, Classes) {
		classes[c.Metadata.Name] = c
		if c.Metadata.Annotations[DefaultClass] == "true" { // the newest one counts, as for the API server
			classes[""] = c
		}
	}
	for _, i := range kuberoutes.ByAge[*Ingress](t.Objects, Ingresses) {
		if c := classes[i.ClassName()]; c != nil && c.Spec.Controller == t.Controller() {
			items = append(items, &item{Ingress: i, t: t, ref: kuberoutes.RefOf(Ingresses, i), class: c})
		}
	}
	return items
}

// dropIfUnbound reports whether the class lacks the Service that it is bound to, and then withdraws the Ingress's address.
func (i *item) dropIfUnbound() bool {
	why := cmp.Or(i.t.Misbound(i.class), i.t.Binding.Problem)
	if why != "" {
		i.warn(ReasonClosed, "is not served: %s", why)
		i.publish()
	}
	return why != ""
}

func (i *item) warn(reason, format string, args ...any) {
	message := escape.Line(fmt.Sprintf(format, args...))
	if !slices.Contains(i.said, message) && (len(i.said) < maxEvents || reason == ReasonClosed && len(i.said) < 2*maxEvents) {
		i.said = append(i.said, message)
		i.t.out.Warn(Ingresses, i.Ingress, reason, message)
	}
}

// ignore warns of a setting that has no effect, or another one than it asks for.
func (i *item) ignore(format string, args ...any) { i.warn(reasonIgnored, format, args...) }

func (i *item) close(format string, args ...any) {
	i.closed = cmp.Or(i.closed, fmt.Sprintf(format, args...))
	i.warn(ReasonClosed, "responds with 503: "+format, args...)
}

func (i *item) meta() spec.Meta { return spec.Meta{ManagedBy: i.ref.String()} }

// check returns the key for a value, or the value's first fault.
func (t *translation) check(owner kuberoutes.Ref, key string, raw any) (kuberoutes.Key, error) {
	c := t.known[key]
	if !reflect.DeepEqual(c.raw, raw) {
		value, err := decode(key, raw)
		if err != nil {
			return kuberoutes.Key{}, err
		}
		c = checked{raw, value}
	}
	t.valid[key] = c
	return kuberoutes.Key{Key: key, Value: c.value, Owner: owner}, nil
}

func decode(key string, raw any) (any, error) {
	if c, ok := raw.(*spec.Certificate); ok {
		return c, checkCertificate(c)
	}
	decoded, err := spec.Decode(key, spec.Encode(raw), spec.FormJSON)
	if faults, ok := errors.AsType[spec.Faults](err); ok {
		err = spec.Fault{Field: faults[0].Field, Value: faults[0].Value, Problem: faults[0].Problem}
	}
	return decoded.Value, err
}

func (t *translation) emit(keys ...kuberoutes.Key) {
	for _, key := range keys {
		if !t.emitted[key.Key] {
			t.emitted[key.Key], t.out.Keys = true, append(t.out.Keys, key)
		}
	}
}

// publish sets the addresses in the status. Without any, it leaves the status to others.
func (i *item) publish() {
	var want status
	served := slices.ContainsFunc(i.hostNames(), func(name string) bool { return i.host(name) != nil })
	for _, text := range i.t.Published {
		if !served { // external-dns would publish the host
			break
		}
		a := address{Hostname: text}
		if _, err := netip.ParseAddr(text); err == nil {
			a = address{IP: text}
		}
		want.LoadBalancer.Ingress = append(want.LoadBalancer.Ingress, a)
	}
	slices.SortFunc(want.LoadBalancer.Ingress, func(a, b address) int { return cmp.Compare(a.IP+a.Hostname, b.IP+b.Hostname) })
	// With another Service, the status may still have the public address of an earlier class.
	isOurs := len(i.t.Published) > 0 || i.t.Binding.Service != "" || i.t.Binding.Problem != ""
	if isOurs && !slices.Equal(want.LoadBalancer.Ingress, i.Status.LoadBalancer.Ingress) {
		i.t.out.Statuses = append(i.t.out.Statuses, kuberoutes.Status{Kind: Ingresses, Object: i.Ingress, Status: want})
	}
}

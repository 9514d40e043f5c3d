package gatewayapi

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
)

// backend is a port of a Service. Equal values behave the same.
type backend struct {
	service kuberoutes.Name // zero if the route may not use it
	port    string          // its name
	http2   bool
	policy  *policy // nil: no TLS
	problem problem // the message lacks its subject
}

// resolve doesn't allocate, because every translation calls it for every backend of every route.
func (t *translation) resolve(from kuberoutes.Ref, r *reference) (b backend) {
	const notFound, unsupported = "BackendNotFound", "UnsupportedProtocol"
	to := kuberoutes.Ref{Kind: kuberoutes.Services.Name, Namespace: cmp.Or(r.Namespace, from.Namespace), Name: r.Name}
	if !r.is("", to.Kind, to.Kind) {
		return backend{problem: problem{"InvalidKind", "is not a Service"}}
	}
	if !t.permits(from, to) {
		return backend{problem: problem{"RefNotPermitted", "needs a ReferenceGrant in its namespace"}}
	}
	service := t.Objects.Service(to.Namespace, to.Name)
	if service == nil {
		return backend{problem: problem{notFound, "doesn't exist"}}
	}
	if service.Spec.Type == "ExternalName" {
		return backend{problem: problem{"InvalidKind", "is of the type ExternalName, which could name any host"}}
	}
	port := service.TCPPort("", r.Port)
	if port == nil {
		return backend{problem: problem{notFound, "has no such TCP port"}}
	}
	b = backend{service: kuberoutes.NameOf(service), port: port.Name, http2: port.AppProtocol == "kubernetes.io/h2c"}
	b.policy = t.policyOf(b.service, port.Name)
	if _, rejected := t.Rejected[to]; rejected {
		b.problem = problem{notFound, "has a cluster that the gateway has rejected"}
	} else if b.policy == nil && (strings.EqualFold(port.AppProtocol, "https") || port.AppProtocol == "kubernetes.io/wss") {
		b.problem = problem{unsupported, "expects TLS, but has no BackendTLSPolicy"}
	} else if b.policy != nil && b.policy.tls == nil {
		b.problem = problem{unsupported, "has an invalid BackendTLSPolicy"}
	}
	return b
}

// backendOf resolves a reference, and records the result.
func (b *builder) backendOf(r *reference) backend {
	found := b.resolve(b.ref, r)
	b.backends = append(b.backends, resolution{r, found})
	if why := found.problem; why.exists() && !b.unresolved.exists() {
		b.unresolved = problemf(why.reason, "The backend %s/%s:%d %s.", cmp.Or(r.Namespace, b.ref.Namespace), r.Name, r.Port, why.message)
	}
	return found
}

// target is all that a cluster depends on.
type target struct {
	backend
	client spec.TLSRef
	twin   int // distinguishes the clusters of a backend that a rule has several times, with different filters
}

type cluster struct {
	id        spec.ClusterID
	key       kuberoutes.Key
	lastRound int
}

// clusterOf returns nil if the backend can't be used.
func (b *builder) clusterOf(to backend, client clientCertificate, twin int) *cluster {
	if to.policy == nil {
		client = clientCertificate{}
	}
	if to.problem.exists() || client.invalid {
		return nil
	}
	if c := b.Translator.clusters[target{to, client.ref, twin}]; c != nil {
		return c
	}
	owner := kuberoutes.Ref{Kind: kuberoutes.Services.Name, Namespace: to.service.Namespace, Name: to.service.Name}
	s := &spec.Cluster{Meta: managedBy(owner), Discover: &spec.Discover{
		Kubernetes: &spec.KubernetesService{Namespace: owner.Namespace, Service: owner.Name, Port: to.port}, Scheme: "http",
	}}
	if to.http2 {
		s.HTTP2 = "on"
	}
	if to.policy != nil {
		s.Discover.Scheme, s.TLS = "https", new(*to.policy.tls)
		s.TLS.Cert = client.ref
	}
	// All other settings belong to the port, so its cluster keeps its id and its instances when they change.
	id := idOf(owner, to.port, string(client.ref), group+strings.Repeat("+", twin))
	key, err := newKey(clusterPrefix+id, s, owner)
	if err != nil {
		b.unresolved = cmp.Or(b.unresolved, problemf("BackendNotFound", "%s can't be used: %v", owner, err))
		return nil
	}
	c := &cluster{id: spec.ClusterID(id), key: key}
	b.Translator.clusters[target{to, client.ref, twin}] = c
	return c
}

type share struct {
	backend
	name              string
	weight            int
	request, response *spec.HeaderChanges
}

// forever ends the fault that answers for invalid backends.
var forever = spec.Time{Time: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)}

// forward sets the backends and the mirror of a route, and returns their clusters.
func (b *builder) forward(s *spec.Route, a *action, client clientCertificate) (used []*cluster) {
	if a.redirect != nil {
		return nil
	}
	total, lost := 0, 0
	for _, each := range a.shares {
		if each.weight <= 0 {
			continue
		}
		total += each.weight
		if c := b.addShare(s, each, client); c != nil {
			used = append(used, c)
		} else {
			lost += each.weight
		}
	}
	switch {
	case len(used) == 0:
		b.close(s, a.whyNoBackend())
		return nil
	case len(s.Split) == 1 && !s.Split[0].ChangesHeaders():
		s.Cluster, s.Split = used[0].id, nil
	}
	if lost > 0 {
		s.Fault = &spec.Injection{Status: b.failure().Status, Percent: 100 * float64(lost) / float64(total), Until: forever}
	}
	if a.mirror != nil && a.mirrorPercent > 0 {
		if c := b.clusterOf(*a.mirror, client, 0); c != nil {
			used, s.Mirror = append(used, c), &spec.Mirror{Cluster: c.id, Percent: a.mirrorPercent}
		}
	}
	return used
}

// addShare adds a backend to the split of a route. It returns its cluster, or nil if the backend can't be used.
func (b *builder) addShare(s *spec.Route, to share, client clientCertificate) *cluster {
	for twin := 0; ; twin++ { // a split has each cluster once
		c := b.clusterOf(to.backend, client, twin)
		if c == nil {
			return nil
		}
		at := slices.IndexFunc(s.Split, func(other spec.Share) bool { return other.Cluster == c.id })
		if at < 0 {
			s.Split = append(s.Split, spec.Share{Cluster: c.id, Weight: to.weight, Request: to.request, Response: to.response})
			return c
		}
		if same := &s.Split[at]; reflect.DeepEqual(same.Request, to.request) && reflect.DeepEqual(same.Response, to.response) {
			same.Weight += to.weight
			return c
		}
	}
}

// whyNoBackend explains why forward has found no cluster.
func (a *action) whyNoBackend() string {
	at := slices.IndexFunc(a.shares, func(s share) bool { return s.weight > 0 })
	if at < 0 {
		return "the rule has no backend with a weight"
	}
	s := a.shares[at]
	return fmt.Sprintf("the backend %s %s", s.name, cmp.Or(s.problem.message, "has invalid settings, or the Gateway's client certificate is invalid"))
}

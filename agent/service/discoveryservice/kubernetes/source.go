// Package kubernetes finds the instances of Services in their EndpointSlices.
//
// # Permissions
//
// Each namespace in use has one watch, whatever the number of targets. It needs only this rule, in a Role or ClusterRole:
//
//	{apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
//
// Services themselves are not read. So a Service or namespace that doesn't exist has no instances, and neither has a
// Service of type ExternalName.
//
// # Ports
//
// A target names a port of the Service, or gives the number on which the pods listen. That is the Service's targetPort,
// not its port, which slices don't contain. The port may be omitted if there is only one TCP port. Endpoints that lack
// the port, or have it for UDP or SCTP, are left out and reported as [discovery.EntryErrors]. The appProtocol
// https or kubernetes.io/wss means https; http, kubernetes.io/ws and kubernetes.io/h2c mean http.
//
// # Endpoints
//
// An instance has the name of its pod, or else its address and port. Its region is the endpoint's zone. Topology hints
// are not used. As for kube-proxy, missing conditions mean ready, serving and not terminating:
//
//	ready                          healthy
//	terminating, but serving       draining: used only if no ready endpoint can be
//	others                         unhealthy
//
// A pod with addresses of both families is used once, with IPv4. A pod or address that is in several slices is used once,
// with its best status. Endpoints without an IP address, as in slices with addressType FQDN, are left out and reported too.
//
// # Limits
//
// A Service has at most 10,000 instances. The slices of a namespace may take 256 MiB in memory, which is enough for two
// million endpoints. Package kube has the limits of responses. After a failure, the namespace is listed again within
// 3 s, or after the API server's Retry-After. A list is reported only when it is complete.
package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync"

	"grapevine/agent/kubernetes/kube"
	"grapevine/gateway/discovery"
)

// Target selects a port of a Service.
type Target struct {
	Namespace, Service string
	// Port is the name of a port, or the number on which the pods listen; "": the only TCP port.
	Port string
}

var dnsLabel = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)

// check rejects names that can't exist, which would look like a Service without instances.
func (t Target) check() error {
	for _, field := range [][2]string{{"namespace", t.Namespace}, {"service", t.Service}} {
		if !dnsLabel.MatchString(field[1]) {
			return fmt.Errorf("%s %.70q: a name has 1 to 63 lower-case letters, digits and inner hyphens", field[0], field[1])
		}
	}
	return nil
}

// Source implements [discovery.Source].
type Source struct {
	client  *kube.Client
	running sync.WaitGroup

	mu         sync.Mutex            // guards namespaces and all that they contain; held during reports
	namespaces map[string]*namespace // the namespaces with watchers; nil after Close
}

var _ discovery.Source[Target] = (*Source)(nil)

// New returns a source that uses client. The caller closes the client after the source.
func New(client *kube.Client) *Source {
	return &Source{client: client, namespaces: map[string]*namespace{}}
}

type namespace struct {
	cancel   context.CancelFunc
	watchers map[string]map[*watcher]struct{} // by service
	store    *store                           // nil before the first list, and after a failure
	err      error                            // that failure
}

type watcher struct {
	target Target
	report discovery.Report
}

// Watch implements [discovery.Source]. If the result is already known, it calls report before it returns.
func (s *Source) Watch(target Target, report discovery.Report) (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := target.check()
	if s.namespaces == nil {
		err = errors.New("the source is closed")
	}
	if err != nil {
		report(nil, err)
		return func() {}
	}
	n := s.namespaces[target.Namespace]
	if n == nil {
		n = s.start(target.Namespace)
	}
	if n.watchers[target.Service] == nil {
		n.watchers[target.Service] = map[*watcher]struct{}{}
	}
	w := &watcher{target, report}
	n.watchers[target.Service][w] = struct{}{}
	n.tell(w)
	return sync.OnceFunc(func() { s.remove(n, w) })
}

func (s *Source) start(name string) *namespace {
	ctx, cancel := context.WithCancel(context.Background())
	n := &namespace{cancel: cancel, watchers: map[string]map[*watcher]struct{}{}}
	s.namespaces[name] = n
	slices := kube.Collection{APIVersion: "discovery.k8s.io/v1", Resource: "endpointslices", Namespace: name, LabelSelector: serviceLabel}
	session := func(ctx context.Context) error {
		return kube.Follow(ctx, s.client, slices, func() kube.Store[endpointSlice] { return newStore(&s.mu, n) })
	}
	s.running.Go(func() {
		discovery.Follow(ctx, session, func(err error) bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			n.replace(nil, fmt.Errorf("namespace %s: %w", name, err))
			return true
		})
	})
	return n
}

func (s *Source) remove(n *namespace, w *watcher) {
	s.mu.Lock()
	defer s.mu.Unlock()
	service := w.target.Service
	delete(n.watchers[service], w)
	if len(n.watchers[service]) == 0 {
		delete(n.watchers, service)
	}
	if len(n.watchers) == 0 {
		n.cancel()
		delete(s.namespaces, w.target.Namespace)
	}
}

// Close implements [discovery.Source].
func (s *Source) Close() {
	s.mu.Lock()
	for _, n := range s.namespaces {
		n.cancel()
	}
	s.namespaces = nil
	s.mu.Unlock()
	s.running.Wait()
}

func (n *namespace) replace(store *store, err error) {
	n.store, n.err = store, err
	for service := range n.watchers {
		n.changed(service)
	}
}

func (n *namespace) changed(service string) {
	for w := range n.watchers[service] {
		n.tell(w)
	}
}

func (n *namespace) tell(w *watcher) {
	switch {
	case n.err != nil:
		w.report(nil, n.err)
	case n.store != nil:
		list, err := instances(n.store.byService[w.target.Service], w.target.Port)
		if err != nil {
			err = fmt.Errorf("service %s/%s: %w", w.target.Namespace, w.target.Service, err)
		}
		w.report(list, err)
	}
}

package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"

	"grapevine/agent/cluster"
	"grapevine/agent/listeners"
	"grapevine/gateway"
	"grapevine/gateway/http1"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/systemd"
	"grapevine/kv"
)

// namedSettings are the settings of named listeners.
type namedSettings struct {
	flags  map[spec.ListenerName]spec.ListenerURL
	own    []gateway.ListenerStatus // of the flags and the files, sorted by name
	ranges []spec.ListenerRange
}

// resolveNamed combines the flags for named listeners with the files.
func (r *resolver) resolveNamed(c Config) (s namedSettings) {
	for _, text := range c.Listeners {
		if err := s.addFlag(text); err != nil {
			r.fromFlag("listener", text).refuse(err.Error())
		}
	}
	addresses := map[spec.ListenerName]spec.ListenerURL{}
	for name, l := range r.file.NamedListeners {
		if l.Address != "" {
			addresses[spec.ListenerName(name)] = l.Address
		}
	}
	maps.Copy(addresses, s.flags)
	for i, name := range slices.Sorted(maps.Keys(addresses)) {
		l := gateway.ListenerStatus{Name: name, Address: addresses[name]}
		switch network, address := l.Address.Socket(); {
		case c.NoGateway:
			s.refuse(r, l, "can't be combined with --no-gateway, which disables the proxy")
		case c.Dev && network == "tcp" && !isLocal(address):
			s.refuse(r, l, "--dev needs a loopback address, such as http://127.0.0.1:9000")
		case i == spec.MaxListeners:
			s.refuse(r, l, fmt.Sprintf("a node can have at most %d named listeners", spec.MaxListeners))
		}
		s.own = append(s.own, l)
	}
	s.ranges = r.ranges(c)
	return s
}

func (s *namedSettings) addFlag(text string) error {
	var name spec.ListenerName
	var address spec.ListenerURL
	before, after, ok := strings.Cut(text, "=")
	if !ok {
		return errors.New("must be NAME=URL, such as internal=http://127.0.0.1:9000")
	}
	if err := name.UnmarshalText([]byte(before)); err != nil {
		return fmt.Errorf("the name %w", err)
	}
	switch err := address.UnmarshalText([]byte(after)); {
	case name.IsDefault():
		return fmt.Errorf("%s is a default listener: set its address with --%[1]s, or choose another name", name)
	case err != nil:
		return fmt.Errorf("the address %w", err)
	case s.flags[name] != "":
		return errors.New("the name is given twice: a listener has one address")
	case s.flags == nil:
		s.flags = map[spec.ListenerName]spec.ListenerURL{}
	}
	s.flags[name] = address
	return nil
}

// ranges returns the ranges of the flags, or else the ranges of the file.
func (r *resolver) ranges(c Config) (ranges []spec.ListenerRange) {
	const problem = "--dev needs loopback addresses, such as 127.0.0.1:9000-9099"
	for _, text := range c.ListenerRanges {
		var one spec.ListenerRange
		switch err, flag := one.UnmarshalText([]byte(text)), r.fromFlag("listener-range", text); {
		case err != nil:
			flag.refuse(err.Error())
		case c.NoGateway:
			flag.refuse("can't be combined with --no-gateway, which disables the proxy")
		case c.Dev && !one.IsLoopback():
			flag.refuse(problem)
		}
		ranges = append(ranges, one)
	}
	if ranges != nil {
		return ranges
	}
	for i, one := range r.file.Node.ListenerRanges {
		if c.Dev && !one.IsLoopback() {
			r.fault(spec.Fault{Key: "node", Field: fmt.Sprintf("listenerRanges[%d]", i), Problem: problem})
		}
	}
	return r.file.Node.ListenerRanges
}

// refuse records a problem with the address of a node's own listener, and names its origin.
func (s *namedSettings) refuse(r *resolver, l gateway.ListenerStatus, problem string) {
	if s.flags[l.Name] != "" {
		r.fromFlag("listener", fmt.Sprintf("%s=%s", l.Name, l.Address)).refuse(problem)
		return
	}
	r.fault(spec.Fault{Key: plan.ListenerPrefix + string(l.Name), Field: "address", Value: string(l.Address), Problem: problem})
}

// mayUseTLS reports whether the node has a listener with TLS, or may get one from the store.
func (s settings) mayUseTLS() bool {
	return s.https.value != "" || len(s.named.ranges) > 0 || slices.ContainsFunc(s.named.own, usesTLS)
}

func usesTLS(l gateway.ListenerStatus) bool { return l.Address.Scheme() == "https" }

// newNamed creates the set of named listeners. Their ports are not open yet. openNamed later fills taken with the ports that they
// must not use.
func (a *Agent) newNamed(taken map[uint16]string) {
	a.named = listeners.NewNamed(listeners.NamedOptions{
		Gateway: a.gateway, Ranges: a.settings.named.ranges, Taken: taken, Manager: a.config.Manager, Logger: a.logger,
		Listen: func(network, address string) (net.Listener, error) {
			if network == "unix" {
				return listenSharedSocket(address, a.sharesSockets)
			}
			return listenFront(address)
		},
		Drain: func(server *http1.Server) { listeners.StopRemoved(a.forced, server, a.config.Drain, a.logger) },
	})
}

// adoptSocket offers a socket from systemd or from the old process to the named listeners. It reports whether one has taken it.
func (a *Agent) adoptSocket(socket systemd.Socket) bool {
	if unix, is := socket.Listener.(*net.UnixListener); is {
		path := strings.TrimSuffix(unix.Addr().String(), draftEnding)
		if _, err := os.Lstat(path); err != nil { // no client could reach it
			return false
		}
		socket.Listener = socketListener{unix, path, a.sharesSockets}
	}
	return a.gateway != nil && a.named.Adopt(socket, a.gateway.Table().Listeners(), func(address string) bool {
		return isFor(socket, setting{value: address})
	})
}

// openNamed opens the named listeners, after all other listeners, whose ports it adds to taken. It fails only for a listener from
// the node's flags or files, and never for one from the store.
func (a *Agent) openNamed(taken map[uint16]string) error {
	if a.gateway == nil {
		return nil
	}
	for name, l := range map[string]net.Listener{"admin": a.listeners.admin, "gossip": a.listeners.cluster.Listener, "metrics": a.listeners.metrics} {
		if l != nil {
			taken[l.Addr().(*net.TCPAddr).AddrPort().Port()] = name
		}
	}
	release, err := a.reserveNamed(a.file, a.settings.named)
	defer release()
	if err != nil {
		return errors.New(err.Error()) // like any other port in use, it is no fault of the files
	}
	a.named.Apply(a.gateway.Table().Listeners())
	a.followsListeners.Store(true)
	return nil
}

// reserveNamed opens the sockets of the named listeners in the node's flags and files. The caller must call release after the
// route table with these listeners has been applied, or rejected. release closes the sockets that are not in use.
func (a *Agent) reserveNamed(file *spec.File, s namedSettings) (release func(), err error) {
	release, failed := a.named.Reserve(s.own)
	r := &resolver{file: file}
	for _, l := range s.own {
		if err := failed[l.Name]; err != nil {
			s.refuse(r, l, err.Error()+"; choose another address")
		}
	}
	return release, r.err()
}

// clusterHasListener reports whether any node has opened a listener.
func (a *Agent) clusterHasListener(name spec.ListenerName) bool {
	for entry := range a.store.View().Under("gateway/nodes/") {
		var facts cluster.NodeFacts
		if entry.Key == kv.Key("gateway/nodes/"+entry.Own.Owner) && json.Unmarshal(entry.Value, &facts) == nil && facts.Addresses[string(name)] != "" {
			return true
		}
	}
	return false
}

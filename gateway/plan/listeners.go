package plan

import (
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// ListenerPrefix is the prefix of the keys of listeners.
const ListenerPrefix = "gateway/listeners/"

// Listener is a named listener, or the settings of a default one.
type Listener struct {
	// Address is empty for a default listener, and for settings whose listener this node doesn't have.
	Address spec.ListenerURL
	// Stored is set if Address comes from the store, so that the node must allow it.
	Stored bool
	// Spec has the settings. It is nil if they are invalid; the listener then serves no route.
	Spec *spec.Listener
}

// validateListener returns the result for the key of a listener, or nil if neither the store nor the static file has it.
func (p *planner) validateListener(key string) *Result {
	v := &Result{}
	static := p.Static.NamedListeners[IDOf(key)]
	switch current := p.versionEdit.Get(key); {
	case current != nil:
		use := p.validateKey(key, v, func(d *Version) spec.Faults { return p.listenerFaults(key, d.Value.(*spec.Listener)) })
		if use != nil {
			v.Sum = digestOf("listener %s %s", key, use.JSON)
		}
	case static != nil:
		settings := *static
		settings.Address = "" // not in the digest, because nodes with the same configuration have different addresses
		v.Faults = p.listenerFaults(key, static)
		v.Sum = digestOf("listener %s %s", key, spec.Encode(&settings))
	default:
		return nil
	}
	return v
}

// listenerFaults returns the faults that depend on secrets, certificates or rate limits.
func (p *planner) listenerFaults(key string, l *spec.Listener) (faults spec.Faults) {
	if c := l.ClientCertificates; c != nil {
		faults = p.authorityFaults(key, "clientCertificates.ca", c.CA)
	}
	for host, settings := range xslices.ByKey(l.Hosts) {
		if c := settings.ClientCertificates; c != nil {
			faults = append(faults, p.authorityFaults(key, "hosts."+string(host)+".clientCertificates.ca", c.CA)...)
		}
	}
	if l.Edge != nil {
		for _, f := range p.edgeFaults(l.Edge) {
			f.Key = key
			f.Field = "edge." + f.Field
			faults = append(faults, f)
		}
	}
	return faults
}

// listenerKeys returns the keys of the listeners that were validated so far.
func (p *planner) listenerKeys() (keys []string) {
	for key := range p.resultEdit.Under(ListenerPrefix) {
		keys = append(keys, key)
	}
	return keys
}

// readListeners returns the listeners by name, or nil if there are none. The store's settings replace the file's settings. For the
// address, the order is the reverse: Environment.Listeners has precedence, then the file, and then the store.
func (p *planner) readListeners() (all map[spec.ListenerName]Listener) {
	set := func(name spec.ListenerName, l Listener) {
		if all == nil {
			all = map[spec.ListenerName]Listener{}
		}
		all[name] = l
	}
	for name, address := range p.Listeners {
		set(name, Listener{Address: address, Spec: &spec.Listener{}})
	}
	for key, v := range p.resultEdit.Under(ListenerPrefix) {
		name := spec.ListenerName(IDOf(key))
		static := p.Static.NamedListeners[IDOf(key)]
		l := Listener{Address: p.Listeners[name]}
		if l.Address == "" && static != nil {
			l.Address = static.Address
		}
		switch {
		case v.Good != nil:
			l.Spec = v.Good.Value.(*spec.Listener)
			if l.Address == "" {
				l.Address = l.Spec.Address
				l.Stored = l.Spec.Address != ""
			}
		case len(v.Faults) == 0:
			l.Spec = static
		}
		set(name, l)
	}
	return all
}

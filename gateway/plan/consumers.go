package plan

import (
	"grapevine/gateway/spec"
)

// ConsumerPrefix is the prefix of the keys of consumers.
const ConsumerPrefix = "gateway/consumers/"

// validateConsumer decides whether a consumer can be used. An operator's consumer replaces one of the file. If a value is
// faulty, no earlier version is used, because an earlier version could contain a revoked API key.
func (p *planner) validateConsumer(key string) *Result {
	current, static := p.versionEdit.Get(key), p.Static.Consumers[IDOf(key)]
	switch {
	case current == nil && static == nil:
		return nil
	case current == nil:
		return &Result{Sum: digestOf("consumer %s %s", key, spec.Encode(static))}
	case len(current.Faults) > 0:
		return &Result{Quarantined: true, Faults: current.Faults}
	}
	return &Result{Good: current, Sum: digestOf("consumer %s %s", key, current.JSON)}
}

// Consumers returns the consumers by name.
func (p *Plan) Consumers() map[string]*spec.Consumer {
	all := map[string]*spec.Consumer{}
	for key, v := range p.Results.Under(ConsumerPrefix) {
		if c := p.ConsumerOf(key, v); c != nil {
			all[IDOf(key)] = c
		}
	}
	return all
}

// ConsumerOf returns the consumer of one of the plan's results. It returns nil if v is nil or the value is invalid.
func (p *Plan) ConsumerOf(key string, v *Result) *spec.Consumer {
	switch {
	case v == nil || v.Quarantined:
		return nil
	case v.Good != nil:
		return v.Good.Value.(*spec.Consumer)
	}
	return p.Static.Consumers[IDOf(key)]
}
